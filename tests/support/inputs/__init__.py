"""Generated and planted input, and the sources of the releases."""
