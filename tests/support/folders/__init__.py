"""Replicated folders and shared volumes without an agent."""
