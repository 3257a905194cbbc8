"""The command line. tree.py has the commands, and docs/cli.md the exit codes and all JSON output."""

import os
import sys

# More objects than the imports of one system make.
OBJECTS = 100_000


def main() -> None:
    """Run the program."""
    words = sys.argv[1:]
    # Agent 3 names the resource to a check, and the service to a trigger. The drivers of agent 2.1 have asked the node process already.
    is_for_agent = "OPENSVC_RID" in os.environ or "OPENSVC_SVCPATH" in os.environ
    if words[:1] in (["resource"], ["prepare"]) and is_for_agent and "--driver" not in words:
        from osvc_ha.agents.jobs.calls import call_node, print_line

        code = call_node(words, "", print_line)
        if code is not None:
            # Python's orderly end would be a tenth of this command's cost, and all output is written.
            os._exit(code)
    _run_here(words)


def _run_here(words: list[str]) -> None:
    import atexit
    import gc

    from osvc_ha.machine.output import filter_streams

    filter_streams()
    # A process that ends need not search its imported code for garbage.
    atexit.register(gc.freeze)
    if words[:1] == ["answer"]:
        # Another node asks. This needs no click, and imports only the module of the function.
        from osvc_ha.machine.peers import answer_request

        return answer_request()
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

    return tree.run(words)
