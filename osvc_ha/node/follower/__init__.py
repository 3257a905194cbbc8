"""The long-lived process that checks again whenever something changes, and reports what it found.

A system's plan decides what is right; nothing is decided here.
"""
