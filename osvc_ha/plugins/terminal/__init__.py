"""What all commands share, those of the systems too: their options, their output, and the way to other nodes."""
