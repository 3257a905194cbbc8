"""Says what stops, and what is lost, when one node or one link fails. gather.py reads; all other files are pure."""
