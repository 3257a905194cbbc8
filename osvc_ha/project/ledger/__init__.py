"""Keeps the revisions of each project on all nodes. plan/votes.py has the rules."""
