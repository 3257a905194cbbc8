"""What people do to a whole service, on all its nodes. A system offers its part as records (plugins/operations.py)."""
