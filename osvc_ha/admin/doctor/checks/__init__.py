"""One small pure function per check: Facts -> Finding. The docstring names the reason and its source."""
