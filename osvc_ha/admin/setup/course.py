"""The order of the steps. Each step finds out what is left to do, so a repeated command goes on where another one has ended."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from osvc_ha.admin.operations.folders import advise_delay
from osvc_ha.admin.setup import checkups, domains, mesh_steps, node_steps, proof, trust
from osvc_ha.admin.setup.addresses import Network, choose_mesh, drop_member, set_stage
from osvc_ha.admin.setup.newcomers import list_missing
from osvc_ha.admin.setup.plan import Plan, Wish, list_unnamed, make_plan, merge_warnings
from osvc_ha.admin.setup.servers import Server, survey_server
from osvc_ha.admin.setup.sessions import HopSession, Session
from osvc_ha.admin.setup.software import AGENT_PACKAGE, Needs
from osvc_ha.admin.setup.survey import Survey
from osvc_ha.agents.membership import AGENT
from osvc_ha.cluster.mesh import Mesh, Stage
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Unreached
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, NotConverged, UnsafePlan

# WireGuard repeats a lost handshake after 5 s.
LINK_SECONDS = 12.0
# Shorter than the heartbeats' time-out, so that a cluster that serves is back in the open before it splits.
CARRYING_SECONDS = 3.0
# A status takes CPU from the copies that it waits for.
STATUS_SECONDS = 5.0


class Visit(NamedTuple):
    """Holds a plan, and the servers that it is about, by their nodes' names."""

    plan: Plan
    servers: Mapping[str, Server]


def visit_servers(sessions: Sequence[Session], wish: Wish, seconds: float) -> Visit:
    """Survey these servers, and through them the other nodes of their cluster. Nothing is changed."""
    surveys = of_each(survey_server, sessions)
    unnamed = list_unnamed(list(surveys.values()), wish)
    ways = [session for session, survey in surveys.items() if survey.is_joined and survey.name not in wish.leaving]
    if unnamed and not ways:
        raise ConfigError(
            f"{' '.join(wish.leaving)}: leaves, and is the only way to the other nodes; run this on another one, or name that by --host"
        )
    silent = {}

    def survey_node(hop: Session) -> Survey | None:
        try:
            return survey_server(hop)
        except Unreached as error:
            silent[hop.destination] = str(error)
            return None

    named = {(survey.name, survey.machine_id) for survey in surveys.values()}
    for hop, survey in of_each(survey_node, (HopSession(name, ways[0]) for name in unnamed)).items():
        # A server whose join was cut short is named, and in the cluster's config too.
        if survey and (survey.name, survey.machine_id) not in named:
            surveys[hop] = survey
    plan = make_plan(list(surveys.values()), silent, wish)
    return Visit(plan, {survey.name: Server(survey.name, session, seconds) for session, survey in surveys.items()})


def list_losses(visit: Visit) -> list[str]:
    """Return a line for each node that takes data with it. UnsafePlan if one must not leave. The first node needs our version."""
    plan = visit.plan
    first = visit.servers[plan.first.name]
    lines = []
    for name, survey in plan.leaving.items():
        bound = first.ask(node_steps.check_departure, name, survey is not None)
        if bound:
            lines.append(f"! {', '.join(bound)} had data on {name}; see `osvc-ha status`, and restore what does not run")
    return lines


class Course:
    """Carries a plan out. say: shows progress. remarks: what a person has to know afterwards. faults: what would spoil a failover."""

    def __init__(self, visit: Visit, say: Callable[[str], None]) -> None:
        self._visit = visit
        self._plan = plan = visit.plan
        self._say = say
        self._servers = visit.servers
        self._staying = list(plan.staying)
        # A node that hands over needs the mesh until it has left.
        self._surveys = {**plan.staying, **{name: survey for name, survey in plan.leaving.items() if survey}}
        self._networks: dict[str, Network] = {}
        self._checkups: dict[str, checkups.Checkup] = {}
        self.first = visit.servers[plan.first.name]
        self._seconds = self.first.seconds
        self.remarks: list[str] = []
        self.faults: list[str] = []

    def run(self) -> Mesh:
        """Do all steps, and return the mesh."""
        plan = self._plan
        self._provide_software()
        self._refuse_other_agent()
        self._on_each(lambda server: server.ask(node_steps.start_services, self._seconds), self._list_joined())
        self.remarks += list_losses(self._visit)
        for name in plan.leaving.keys() - self._surveys.keys():
            self._drop_node(name)
        mesh = self._make_mesh()
        self._form_cluster()
        newcomers = self._settle_nodes(mesh)
        if newcomers and plan.first.is_joined:
            self._await_serving(newcomers)
        self._on_each(lambda server: server.ask(node_steps.end_welcome), newcomers)
        for name in plan.leaving.keys() & self._surveys.keys():
            mesh = self._retire_node(name, mesh)
        if newcomers or plan.leaving or not self._checkups:
            self._checkups = self._on_each(lambda server: server.ask(checkups.check_node, False), self._staying)
        self.faults += merge_warnings((name, fault) for name, checkup in self._checkups.items() for fault in checkup.faults)
        lacks = [f"! {name} cannot have a mirror: {checkup.lack}" for name, checkup in self._checkups.items() if checkup.lack]
        self.remarks += [*lacks, f"an import refuses until that is fixed. Or, {advise_delay(AGENT)}"] if lacks else []
        self._prove_agent()
        return mesh

    def set_up_domain(self, domain: domains.Domain) -> None:
        """Make the service that writes its names, or give that a new key. A key that does not work replaces none."""
        self._say(f"{domain.name}: trying the key, and starting the service that writes its names")
        try:
            self.first.ask(domains.try_key, domain)
        except HaError as error:
            self.faults.append(f"! {domain.name}: its names do not follow the nodes by this key: {error}")
            return
        self._on_each(lambda server: server.ask(domains.store_key, domain), self._staying)
        self.first.ask(domains.create_writer, domain, self._seconds)
        self.remarks.append(f"{domain.path} leads the projects' names in {domain.name} to the nodes that serve")

    def _on_each[ResultT](self, step: Callable[[Server], ResultT], names: Iterable[str]) -> dict[str, ResultT]:
        return of_each(lambda name: step(self._servers[name]), names)

    def _list_joined(self) -> list[str]:
        return [name for name in self._staying if self._surveys[name].is_joined]

    def _provide_software(self) -> None:
        """Nodes that serve go one after the other, so that a fault of the new version meets only one."""
        lacking = {name: needs for name in self._surveys if (needs := self._plan.find_needs(name)) != Needs()}
        agent_version = self._plan.first.packages.get(AGENT_PACKAGE, "")

        def provide(server: Server) -> None:
            self._say(f"{server.name}: installing its software")
            server.provide(lacking[server.name], agent_version)

        for name in (name for name in lacking if self._surveys[name].is_joined):
            server = self._servers[name]
            provide(server)
            server.ask(node_steps.start_services, self._seconds)
            self._install(server)
        self._on_each(provide, (name for name in lacking if not self._surveys[name].is_joined))

    def _refuse_other_agent(self) -> None:
        """A release and a release candidate do not read each other's heartbeats."""
        names = (self.first.name, *self._plan.joining) if self._plan.joining else ()
        versions = self._on_each(lambda server: server.ask(proof.read_agent_version), names)
        if len({"rc" in version for version in versions.values()}) > 1:
            found = ", ".join(f"{name} has {version}" for name, version in versions.items())
            raise UnsafePlan(f"the agents do not fit together: {found}; give them one version, and repeat this command")

    def _install(self, server: Server) -> None:
        done = server.run("install")
        if done.code:
            raise ApplyError(f"{server.name}: osvc-ha install: {done.words}")

    def _make_mesh(self) -> Mesh:
        self._networks = self._on_each(lambda one: one.ask(mesh_steps.read_network, self._surveys[one.name].is_joined), self._surveys)
        mesh = choose_mesh(self._plan, self._networks, {name: self._servers[name].session.address for name in self._networks})
        if mesh != self._plan.mesh:
            self._say(f"connecting {', '.join(mesh.members)} by {mesh.vpn or 'WireGuard'}")
        self._spread_mesh(mesh, LINK_SECONDS)
        if mesh.stage is Stage.TRYING:
            mesh = set_stage(mesh, Stage.CARRYING)
            try:
                self._spread_mesh(mesh, CARRYING_SECONDS if self._plan.first.is_joined else LINK_SECONDS)
            except HaError:
                self._on_each(lambda server: server.ask(mesh_steps.take_mesh, set_stage(mesh, Stage.TRYING)), mesh.members)
                raise
        if mesh.stage is Stage.CARRYING:
            mesh = set_stage(mesh, Stage.CLOSED)
            self._spread_mesh(mesh, LINK_SECONDS)
        self._trust_nodes(mesh)
        return mesh

    def _spread_mesh(self, mesh: Mesh, seconds: float) -> None:
        self._on_each(lambda server: server.ask(mesh_steps.take_mesh, mesh), mesh.members)
        ports = {name: network.ssh_port for name, network in self._networks.items()}
        found = self._on_each(lambda server: server.ask(mesh_steps.try_links, ports, seconds), mesh.members)
        faults = {
            frozenset((name, peer)): f"{name} does not reach {peer}: {why}" for name in reversed(found) for peer, why in found[name].items()
        }
        if faults:
            raise ApplyError(f"{'. '.join(sorted(faults.values()))}. Then repeat this command")

    def _trust_nodes(self, mesh: Mesh) -> None:
        logins = {
            name: trust.Login(member.address, self._networks[name].ssh_port, self._networks[name].ssh_key, self._surveys[name].host_keys)
            for name, member in mesh.members.items()
        }
        gone = [name for name in (*mesh.former, *self._plan.leaving) if name not in mesh.members]
        self._on_each(lambda server: server.ask(trust.trust_nodes, logins, gone), mesh.members)

    def _form_cluster(self) -> None:
        plan = self._plan
        members = self._list_joined()
        # Only now, when its ports are closed. An agent makes its directories at its first start, and the join needs them.
        self._on_each(lambda server: server.ask(node_steps.start_services, self._seconds), plan.joining)
        if not plan.first.is_joined:
            self._say(f"{self.first.name}: starting the cluster")
            self.first.ask(node_steps.found_cluster, self._staying, self._seconds)
            members = [self.first.name]
        elif plan.joining:
            self.first.ask(node_steps.renew_certificate, list(self._surveys))
        for name in plan.joining:
            self._say(f"{name}: joining the cluster")
            self._join_node(self._servers[name], members)
            members.append(name)
            self.first.ask(node_steps.await_nodes, members, self._seconds)
        self._on_each(lambda server: server.ask(node_steps.await_nodes, self._staying, self._seconds), self._staying)

    def _join_node(self, server: Server, members: Sequence[str]) -> None:
        """In a cluster that was made by hand, the certificate may name only one node."""
        for through in members:
            try:
                return server.ask(node_steps.join_cluster, through, self._servers[through].ask(node_steps.make_join_token), self._seconds)
            except ApplyError as error:
                if "x509" not in str(error) or through == members[-1]:
                    raise

    def _settle_nodes(self, mesh: Mesh) -> list[str]:
        """Return the nodes that are new."""
        self._say("checking the settings of each node")
        before = self._plan.mesh.members if self._plan.mesh else {}

        def label(server: Server) -> bool:
            member = mesh.members[server.name]
            public = member.endpoint or self._networks[server.name].outward
            is_same = public == member.address and ip_address(public).is_global
            is_new = server.ask(node_steps.label_node, member, before.get(server.name, member).endpoint, "" if is_same else public)
            # The first install changes the cluster's config, which two nodes must not write at once.
            if server is self.first:
                self._install(server)
            return is_new

        newcomers = [name for name, is_new in self._on_each(label, self._staying).items() if is_new]
        self._on_each(self._install, self._staying[1:])
        self._fix_settings()
        for name in newcomers:
            self._servers[name].ask(node_steps.welcome_node, self._seconds)
        return newcomers

    def _fix_settings(self) -> None:
        found = self._on_each(lambda server: server.ask(checkups.check_node, True), self._staying)
        if all(checkup.is_settled for checkup in found.values()):
            self._checkups = found
            self.remarks += merge_warnings((name, error) for name, checkup in found.items() for error in checkup.errors)
            return
        fixes = self.first.read_document("fixes", "doctor", "--fix", "--yes")["fixes"]
        self.remarks += merge_warnings((fix["node"], f"{fix['check']}: {fix['error']}") for fix in fixes if fix["error"])

    def _await_serving(self, newcomers: Sequence[str]) -> None:
        self._say(f"{', '.join(newcomers)}: getting the projects and their data")
        missing: list[str] = []

        def has_everything() -> bool:
            self._on_each(lambda server: server.ask(node_steps.release_new_instances, self._seconds), newcomers)
            try:
                missing[:] = list_missing(self.first.read_document("reasons", "status"), newcomers)
            except ApplyError as error:
                missing[:] = [str(error)]
            return not missing

        if not Host().wait(has_everything, self._seconds, STATUS_SECONDS):
            raise NotConverged(f"after {self._seconds:g} s: {'. '.join(missing)}. The nodes go on; see `osvc-ha status`, and repeat this")

    def _drop_node(self, name: str) -> None:
        self._say(f"{name}: leaving the cluster")
        self.first.ask(node_steps.drop_node, name, self._seconds)
        self._on_each(lambda server: server.ask(node_steps.await_departure, name, self._seconds), self._list_joined())

    def _retire_node(self, name: str, mesh: Mesh) -> Mesh:
        """Return the mesh without a node that has handed over."""
        server = self._servers[name]
        if name in self._plan.first.members:
            self._say(f"{name}: handing its services over")
            server.ask(node_steps.drain_node, self._seconds)
        server.ask(node_steps.retire_node)
        self._drop_node(name)
        with suppress(Unreached):
            server.ask(node_steps.forget_cluster)
        mesh = drop_member(mesh, name)
        self._spread_mesh(mesh, LINK_SECONDS)
        self._trust_nodes(mesh)
        return mesh

    def _prove_agent(self) -> None:
        subject = "".join(f"{name}: {checkup.agent}\n" for name, checkup in sorted(self._checkups.items()))
        if subject != self._checkups[self.first.name].proven:
            self._say("proof: moving a service between all nodes")
            self.first.ask(proof.run_proof)
            self._on_each(lambda server: server.ask(proof.note_proven, subject), self._staying)
