"""The command line. tree.py has the commands, and docs/cli.md the exit codes and all JSON output."""

import atexit
import gc
import sys

from osvc_ha.machine.output import filter_streams

# More objects than the imports of one system make.
OBJECTS = 100_000


def main() -> None:
    """Run the program."""
    filter_streams()
    # A process that ends need not search its imported code for garbage.
    atexit.register(gc.freeze)
    words = sys.argv[1:]
    if words[:1] == ["resource"]:
        # Nearly all objects of a driver are imported code, in which the collector finds nothing to free.
        gc.set_threshold(OBJECTS)
        if words[3:] == ["--driver"]:
            from osvc_ha.cli import driver

            sys.exit(driver.serve_agent_2(words[1], words[2]))
        if words[2:] == ["status"] and words[1].isalnum():
            # An agent runs this some sixty times while a node boots, and click would be a fifth of its cost.
            from osvc_ha.cli import driver

            sys.exit(driver.run(words[1], "status"))
    from osvc_ha.cli import tree

    tree.run(words)
