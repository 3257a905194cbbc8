"""Redis, MongoDB and PostgreSQL without an agent."""
