"""Compose projects and applications."""
