"""What a person runs on a service or on a node."""
