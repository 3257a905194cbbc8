"""The one client of the container engine. Nothing else builds an engine's command line, or imports Docker's SDK."""
