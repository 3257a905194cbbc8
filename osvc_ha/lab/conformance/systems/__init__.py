"""How each of our systems is tried. A file has the name of its system, and its ``SUBJECTS``."""
