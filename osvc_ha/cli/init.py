"""osvc-ha init, add-node, remove-node and replace-node: the cluster's servers, from a laptop or from one of them."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import click

from osvc_ha.admin.setup.course import Course, list_losses, visit_servers
from osvc_ha.admin.setup.domains import Domain, read_domain
from osvc_ha.admin.setup.plan import Wish, describe_plan
from osvc_ha.admin.setup.servers import Server
from osvc_ha.admin.setup.sessions import LocalSession, Person, Session, open_session
from osvc_ha.admin.setup.wheel import find_version
from osvc_ha.cli.alerts import read_urls
from osvc_ha.cluster.mesh import PORT, Mesh
from osvc_ha.host import Host
from osvc_ha.machine.peers import Unreached
from osvc_ha.node.alerts.sending import check_url
from osvc_ha.planner.errors import ConfigError, NotConverged
from osvc_ha.plugins.terminal import shape

QUESTION = "Where should messages about failures go? An Apprise URL, such as ntfys://ntfy.sh/TOPIC. Enter for nowhere"


def take_usual_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that all four commands have."""
    patience = shape.within(600, "The time limit for each step, such as the wait for a locked apt.", click.IntRange(1))
    return shape.confirmed(patience(shape.output(function)))


@click.command()
@click.argument("servers", metavar="[USER@]HOST[:PORT]...", nargs=-1)
@click.option("--messages-to", metavar="FILE", help="Send messages to the Apprise URLs in this file. Default: ask, on a terminal.")
@click.option("--domain", help="Lead the projects' names in this DNS zone to the nodes that serve.")
@click.option("--dns-key", metavar="FILE", help="Has Cloudflare's API token for it, or the TSIG key of --dns-server. Default: ask.")
@click.option("--dns-server", metavar="HOST[:PORT]", help="Your own Knot, BIND or PowerDNS, in place of Cloudflare.")
@click.option("--port", type=click.IntRange(1, 65535), help=f"The mesh's UDP port. Default: {PORT}.")
@click.option("--vpn", metavar="INTERFACE", help="Use your own VPN, such as tailscale0, in place of the mesh.")
@take_usual_options
@click.pass_obj
def init(hosts: Sequence[str], /, servers: Sequence[str], messages_to: str | None, port: int | None, vpn: str | None, **usual: Any) -> None:
    """Make a cluster of three or more servers with Debian 12 or 13, or Ubuntu 24.04.

    \b
    osvc-ha init root@a root@b root@c
    osvc-ha init root@a root@b root@c --domain example.com --yes

    It installs the agent, osvc_ha and Docker, connects the servers by WireGuard, and moves a small service between them as a proof.
    Containers that run there keep running. Repeat it to repair the cluster, or to give it this machine's version of osvc_ha.
    """
    if port and vpn:
        raise ConfigError("--port is the mesh's, and --vpn takes the mesh's place; give one of them")
    urls = read_urls("--messages-to", messages_to, Host()) if messages_to else ()
    domain = read_domain(usual.pop("domain"), usual.pop("dns_server"), usual.pop("dns_key"), _find_person(), usual["yes"])
    sessions = [open_session(server, _find_person()) for server in dict.fromkeys(servers)] or _reach_cluster(hosts)
    _change_cluster(sessions, Wish(find_version(), port=port, vpn=vpn), urls, domain=domain, **usual)


@click.command("add-node")
@click.argument("server", metavar="[USER@]HOST[:PORT]")
@take_usual_options
@click.pass_obj
def add_node(hosts: Sequence[str], /, server: str, **usual: Any) -> None:
    """Set a server up as `init` does, and give it every project, store, folder and certificate.

    \b
    osvc-ha --host root@a add-node root@d --yes
    """
    _change_cluster([*_reach_cluster(hosts), open_session(server, _find_person())], Wish(find_version(), adds=True), None, **usual)


@click.command("remove-node")
@click.argument("nodes", metavar="NODE...", nargs=-1, required=True)
@take_usual_options
@click.pass_obj
def remove_node(hosts: Sequence[str], /, nodes: Sequence[str], **usual: Any) -> None:
    """Take a node out of the cluster. One that runs first hands its services over. Its data stays on its disk.

    \b
    osvc-ha --host root@a remove-node d --yes
    """
    _change_cluster(_reach_cluster(hosts), Wish(find_version(), leaving=tuple(map(str.lower, nodes))), None, **usual)


@click.command("replace-node")
@click.argument("node")
@click.argument("server", metavar="[USER@]HOST[:PORT]")
@take_usual_options
@click.pass_obj
def replace_node(hosts: Sequence[str], /, node: str, server: str, **usual: Any) -> None:
    """Let a new server take the place of NODE, which may be dead. It may have the same host name.

    \b
    osvc-ha --host root@a replace-node c root@d --yes
    """
    sessions = [*_reach_cluster([host for host in hosts if host != server]), open_session(server, _find_person())]
    _change_cluster(sessions, Wish(find_version(), leaving=(node.lower(),), adds=True, successor=server), None, **usual)


def _find_person() -> Person | None:
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        return None
    return Person(lambda question: click.confirm(question, err=True), lambda question: click.prompt(question, hide_input=True, err=True))


def _reach_cluster(hosts: Sequence[str]) -> list[Session]:
    """Return the hosts that answer. Without any, this machine has to be a node."""
    if not hosts:
        if os.geteuid() != 0 or not Path("/etc/opensvc/cluster.conf").exists():
            raise ConfigError("no server is named, and this is no root of a node; name the servers, or the cluster's nodes by --host")
        return [LocalSession()]
    sessions = []
    errors = []
    for host in hosts:
        try:
            sessions.append(open_session(host, _find_person()))
        except Unreached as error:
            errors.append(str(error))
    if not sessions:
        raise Unreached(f"no node answers. {'. '.join(errors)}")
    return sessions


def _change_cluster(
    sessions: Sequence[Session], wish: Wish, urls: Sequence[str] | None, yes: bool, seconds: int, form: str, domain: Domain | None = None
) -> None:
    """urls: of the messages; None for a command that does not ask for them."""
    # Each step may be cut short, and threads that wait for a server would outlast an exception.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    visit = visit_servers(sessions, wish, seconds)
    plan = visit.plan
    changes = describe_plan(plan)
    if domain:
        changes.append(f"the projects' names in {domain.name} follow the nodes, by {domain.server or 'Cloudflare'}")
    document = {"nodes": list(plan.staying), "changes": changes, "done": yes}
    if not yes:
        losses = list_losses(visit) if plan.first.version == wish.version else []
        lines = [*changes, *losses, shape.UNCONFIRMED] if changes else ["nothing is missing; --yes checks and repairs the rest"]
        return shape.show(form, {**document, "messages": losses}, lines)
    for line in changes:
        click.echo(line, err=True)
    # Before the long steps, so that nobody has to wait for the question.
    if urls == () and not plan.first.is_joined:
        urls = _ask_for_url()
    course = Course(visit, shape.progress())
    mesh = course.run()
    told, failures = ([], []) if urls is None else _set_up_messages(urls, course.first)
    if domain:
        course.set_up_domain(domain)
    faults = [*course.faults, *failures]
    lines = [*course.remarks, *told, *faults, _describe_cluster(mesh, bool(faults))]
    shape.show(form, {**document, "messages": lines}, lines)
    if faults:
        raise click.exceptions.Exit(NotConverged.exit_code)


def _ask_for_url() -> tuple[str, ...]:
    while _find_person() and (url := click.prompt(QUESTION, "", hide_input=True, show_default=False, err=True).strip()):
        error = check_url(url, Host())
        if not error:
            return (url,)
        click.echo(error, err=True)
    return ()


def _set_up_messages(urls: Sequence[str], first: Server) -> tuple[list[str], list[str]]:
    """Return where the messages go, and what has failed."""
    done = first.run("alerts", *(("--to", "-", "--test", "--yes") if urls else ()), given="\n".join(urls))
    lines = [line for line in done.out.splitlines() if line.startswith(("messages ", "test of "))]
    return lines, [f"! {done.words}"] if done.code else []


def _describe_cluster(mesh: Mesh, has_faults: bool) -> str:
    nodes = ", ".join(f"{name} ({member.address})" for name, member in sorted(mesh.members.items()))
    way = mesh.vpn or f"WireGuard on UDP port {mesh.port}"
    return f"the cluster {'runs, with the faults above' if has_faults else 'is ready'}: {nodes}, connected by {way}"
