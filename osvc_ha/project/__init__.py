"""Owns Compose projects: translates them, applies them to the cluster, and backs them up."""
