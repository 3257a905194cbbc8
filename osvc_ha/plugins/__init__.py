"""The records that the optional parts of a system fill, and what those parts work with. Commands know a system only by them."""
