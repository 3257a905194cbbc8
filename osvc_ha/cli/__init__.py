"""The command line. tree.py has the commands, and docs/cli.md the exit codes and all JSON output."""

import os
import sys

from osvc_ha import PROGRAM

# More objects than the imports of one system make.
OBJECTS = 100_000
HOSTS = "OSVC_HA_HOST"
# These commands keep their connections to the other nodes.
ASKING_OFTEN = ("import", "update", "rollback", "restore", "remove", "leave", "backup", "catch-up")


def main() -> None:
    """Run the program."""
    words = sys.argv[1:]
    # Agent 3 names the resource to a check, and the service to a trigger. The drivers of agent 2.1 have asked the node process already.
    is_for_agent = "OPENSVC_RID" in os.environ or "OPENSVC_SVCPATH" in os.environ
    # No program that this one starts may follow the variable again.
    hosts = os.environ.pop(HOSTS, "")
    # Agents, hooks and other nodes call the program by that path, and mean this node.
    if is_for_agent or sys.argv[0] == PROGRAM:
        hosts = ""
    if hosts or (words and words[0].partition("=")[0] == "--host"):
        return _run_anywhere(words, hosts)
    if words[:1] in (["resource"], ["prepare"]) and is_for_agent and "--driver" not in words:
        from osvc_ha.agents.jobs.calls import call_node, print_line

        code = call_node(words, "", print_line)
        if code is not None:
            # Python's orderly end would be a tenth of this command's cost, and all output is written.
            os._exit(code)
    return _run_here(words)


def _run_anywhere(words: list[str], variable: str) -> None:
    """Run a command on one of the hosts that the option or the variable names, unless it belongs here."""
    from osvc_ha.cli import remote_words, tree

    def dispatch() -> int | None:
        hosts, command = remote_words.split_hosts(words, variable)
        if not hosts:
            _run_here(command)
            return None
        if command[0] in remote_words.OF_SERVERS:
            from osvc_ha.machine.output import filter_streams

            filter_streams()
            tree.run(command, hosts=hosts)
        from osvc_ha.cli import remote

        return remote.run_on_node(hosts, command)

    tree.run(words, dispatch)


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

    if words[:1] == ["sent"]:
        from osvc_ha.cli import sent

        return tree.run(words, lambda: sent.serve_sender(words))
    if words and words[0] in ASKING_OFTEN:
        from osvc_ha.machine.channels import POOL

        with POOL.keeping():
            return tree.run(words)
    return tree.run(words)
