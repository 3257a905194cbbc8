"""The containers of a project reach each other by name, on whichever nodes they run."""

from osvc_ha.planner.types import Execution, Failover, Follows, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, guard, notes, plan, risks

SYSTEM = System(
    name="network",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(programs=(ProgramKeyword("nft", "nft", "nftables"), ProgramKeyword("dnsmasq", "dnsmasq", "dnsmasq-base"))),
    execution=Execution(stepwise=True, stops_alone=True, checked_in_node=True, run_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, risks=risks),
    failover=Failover(servers=lambda actual: tuple(actual.servers.values()) if actual.started else ()),
)
