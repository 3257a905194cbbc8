"""The tree of commands. A command's module is imported only when it is called, so that hooks stay fast."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Callable, Sequence

import click

import osvc_ha
from osvc_ha.machine.output import clean
from osvc_ha.planner.errors import KINDS, ApplyError, HaError
from osvc_ha.planner.registry import find_systems

TASKS = {
    "See what is going on": {
        "status": "Show whether each service is serving, and if not, why.",
        "logs": "Show what the containers of a project or a service have printed, on all nodes.",
        "audit": "Show what stops, and what is lost, when one node or one link fails.",
        "timeline": "Tell the last failover of a service, from the logs of all nodes.",
        "labels": "List the services that opted in to L4 load balancing, with their labels' errors.",
        "url": "Show the URLs of a store, or of an application and its bindings.",
        "password": "Show the generated password of a service. Requires root.",
        "snapshot": "Write the cluster's state to a file that the other commands can read.",
    },
    "Maintain a service": {
        "create": "Create Redis, MongoDB, PostgreSQL, the ingress, Traefik or DNS, with what it needs.",
        "import": "Turn a Compose project into services, move its data in, or replicate a folder.",
        "exec": "Run a command in a container, on whichever node it runs.",
        "run": "Run a command in a new container like one of a project's, and remove that afterwards.",
        "update": "Deploy the changed Compose files or a new image, and take it back if it does not become healthy.",
        "rollback": "Return a project or a service to the version before its last update.",
        "unreplicate": "Turn a folder by snapshots into a plain directory on one node.",
        "switchover": "Move the leader of a service to another node.",
        "stop": "Stop a project, some of its containers, or a service, until it is started again.",
        "start": "Start what was stopped, with what it depends on.",
        "restart": "Restart a project, some of its containers, or the instances of a service one at a time.",
        "upgrade": "Bring a service to the version that is installed now.",
        "rotate-password": "Change the password of a service while it serves.",
        "backup": "Take a backup of a project or a store, list its backups, or verify that the newest one restores.",
        "remove": "Take a project or a service off all nodes. Its data stays.",
        "leave": "Put the current data of a project back where its Compose file expects it, and start it there.",
    },
    "Repair a service": {
        "retry": "Let the agents try a failed start again.",
        "restore": "Replace a project, or the data of a store, with a backup.",
        "recover": "Go on with the survivors of a service that has lost its majority for good.",
    },
    "Set up the cluster": {
        "init": "Make a cluster of bare servers, connected by WireGuard. Repeat it to repair or upgrade that cluster.",
        "add-node": "Set a new server up, and give it every project and store.",
        "remove-node": "Take a node out of the cluster, dead or alive.",
        "replace-node": "Let a new server take the place of a node.",
        "install": "Install hooks, templates and drivers for OpenSVC on this node, or remove them.",
        "doctor": "Find problems on this node and in the cluster that would break a failover, with the command that fixes each.",
        "alerts": "Choose where the cluster sends a message when something fails, and send a test.",
        "completion": "Print the completion script for bash, zsh or fish.",
        "man": "Print the manual page.",
    },
    "Try failures": {
        "demo": "Run Redis, MongoDB, PostgreSQL and a web service on three local nodes, inject faults, and measure.",
        "drill": "Make one fault in a running service under load, and measure what its clients see.",
        "conformance": "Test a driver on this machine: repeated starts, programs that hang, drivers killed half way.",
    },
    "Run one system on this node": {
        "plan": "Show the steps that a start, stop or follow would take, with reasons. Changes nothing.",
        "apply": "Take the steps that plan shows.",
        "resource": "Run a resource for OpenSVC, or by hand: start, stop, status, info, provision, unprovision, check.",
        "watch": "Follow placement changes until stopped.",
        "node": "Run the node process: all followers, watchers and checks of this node. The first resource that needs it starts it.",
    },
}
# These have commands of their own, in their folder.
SYSTEMS = {name: f"`osvc-ha {name} --help` lists them." for name in find_systems("commands")}
COMMANDS = {name: text for commands in (*TASKS.values(), SYSTEMS) for name, text in commands.items()}
# Only programs call these.
HANDLERS = ("thaw", "hold", "receive", "prepare", "catch-up", "close-ports", "start-mesh")
# Module and name of the commands that are not `command` in the file of their name.
PLACES = {
    **{verb: ("cli.verbs", verb.replace("-", "_")) for verb in ("switchover", "rotate-password")},
    **{verb: ("cli.running", verb) for verb in ("stop", "start", "restart")},
    **{verb: ("cli.actions", verb) for verb in ("restore", "upgrade")},
    **{name: (f"systems.{name}.commands", "command") for name in SYSTEMS},
    **{name: ("cli.plan", name) for name in ("plan", "apply")},
    **{name: ("cli.shell", name) for name in ("man", "completion")},
    **{verb: ("cli.init", verb.replace("-", "_")) for verb in ("init", "add-node", "remove-node", "replace-node")},
    "start-mesh": ("cli.start_mesh", "command"),
    "import": ("cli.importing", "command"),
    "exec": ("cli.executing", "command"),
    "rollback": ("cli.update", "rollback"),
    "hold": ("cli.thaw", "hold"),
    "catch-up": ("cli.catch_up", "command"),
    "close-ports": ("cli.close_ports", "command"),
    "demo": ("lab.cli", "command"),
    "conformance": ("lab.conformance.cli", "command"),
}

EPILOG = """\b
Start here, without a cluster:
  osvc-ha demo
Preview the changes on a node, or with a colleague's snapshot:
  osvc-ha plan haproxy
  osvc-ha plan haproxy --snapshot bug.json --node n2
--dry-run shows a change, --yes makes it, --within limits its time, --via reaches other nodes.
Exit codes: 0 done or nothing to do, 2 wrong input or configuration, 3 the state is unknown,
4 refused as unsafe, 5 a step failed, 6 steps done but not converged.
Messages name pages as docs/...; they are in /usr/share/osvc-ha/docs after `osvc-ha install`."""

USAGE = 2
STOPPED = 130


class Lazy(click.Group):
    """A group that imports a command's module when the command is called."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the commands in the order in which to learn them."""
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import the command's module."""
        if cmd_name not in (*COMMANDS, *HANDLERS):
            return None
        module, name = PLACES.get(cmd_name, (f"cli.{cmd_name}", "command"))
        command: click.Command = getattr(importlib.import_module(f"osvc_ha.{module}"), name)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands from the table above, so that --help imports none of them."""
        for task, commands in {**TASKS, "Commands that only one system has": SYSTEMS}.items():
            with formatter.section(task):
                formatter.write_dl([(name.ljust(max(map(len, COMMANDS))), text) for name, text in commands.items()])


def _show_version(ctx: click.Context, _: click.Parameter, asked: bool) -> None:
    """click's own option reads the version for every command, and in a source tree that takes a call of git."""
    if asked and not ctx.resilient_parsing:
        click.echo(f"osvc-ha, version {osvc_ha.__version__}")
        ctx.exit()


def _refuse_host(_: click.Context, __: click.Parameter, hosts: str | None) -> None:
    """cli/__init__.py has taken the first --host. With a second one, the command must not run on this machine."""
    if hosts is not None:
        raise click.UsageError("--host is given once, as the first word; put commas between its hosts")


@click.group(cls=Lazy, epilog=EPILOG, context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110})
@click.option("--version", is_flag=True, is_eager=True, expose_value=False, callback=_show_version, help="Show the version and exit.")
@click.option(
    "--host",
    metavar="HOST,...",
    expose_value=False,
    callback=_refuse_host,
    help="Run the command by ssh, on one of these nodes that answers (docs/remote.md). Default: OSVC_HA_HOST.",
)
def group() -> None:
    """Keep Redis, HAProxy and other stateful services in line with OpenSVC's placement."""


def run(words: Sequence[str], instead: Callable[[], int | None] | None = None, hosts: Sequence[str] = ()) -> None:
    """Run a command, and exit. An error is one line (or one JSON object) and an exit code, never a traceback.

    instead: runs a command line that is not parsed here, and returns its exit code. hosts: for a command that reaches them itself.
    """
    try:
        code = instead() if instead else group(words, prog_name="osvc-ha", standalone_mode=False, obj=hosts)
        # A handler that the kernel starts has no standard streams.
        if sys.stdout is not None:
            sys.stdout.flush()
        sys.exit(code if isinstance(code, int) else 0)
    except HaError as error:
        _fail(words, _kind(error), str(error), error.exit_code, error.found)
    except click.ClickException as error:
        if type(error).__name__ == "NoArgsIsHelpError":
            # click 8.2 and later raise this error with the help as its message; older versions print the help.
            error.show()
            sys.exit(USAGE)
        _fail(words, "usage", f"{error.format_message()}{_try(error)}", USAGE)
    except ModuleNotFoundError as error:
        if (error.name or "").startswith("osvc_ha"):
            raise
        from osvc_ha.machine.extras import missing

        _fail(words, "config", missing(error), USAGE)
    except PermissionError as error:
        _fail(words, "config", f"{error.filename or 'this'}: {error.strerror}; try as root, by sudo", USAGE)
    except click.Abort, KeyboardInterrupt:
        _fail(words, "stopped", "stopped", STOPPED)
    except BrokenPipeError:
        # The reader has closed the pipe (`| head`). Python must not fail again when it flushes its buffers at the end.
        # click exits with 1, without a message, when this happens during a command.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(0)
    except OSError as error:
        # For example a missing system program, or a full disk.
        _fail(words, "apply", f"{error.filename or 'this machine'}: {error.strerror or error}", ApplyError.exit_code)


def _kind(error: HaError) -> str:
    return next((kind for family, kind in KINDS.items() if isinstance(error, family)), "error")


def _try(error: click.ClickException) -> str:
    ctx = getattr(error, "ctx", None)
    return f" (`{ctx.command_path} --help` shows how)" if ctx is not None else ""


def _fail(words: Sequence[str], kind: str, message: str, code: int, found: dict[str, object] | None = None) -> None:
    from osvc_ha.cluster.agent_words import without_secrets

    line = " ".join(without_secrets(clean(message)).split())
    if _wants_json(words):
        import json

        click.echo(json.dumps({**(found or {}), "error": {"kind": kind, "message": line}}, indent=2, sort_keys=True))
    else:
        click.echo(f"osvc-ha: {line}", err=True)
    sys.exit(code)


def _wants_json(words: Sequence[str]) -> bool:
    """Look for --format json in the raw arguments: they may contain the mistake that prevented parsing."""
    return "--format=json" in words or ("--format", "json") in zip(words, words[1:])
