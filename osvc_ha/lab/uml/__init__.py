"""Nodes with their own kernel (User-Mode Linux) and real DRBD 8.4. They need no root rights and do not touch this machine's kernel."""
