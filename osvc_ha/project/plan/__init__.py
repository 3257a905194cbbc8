"""What a project is, and the steps that lead there. Pure."""
