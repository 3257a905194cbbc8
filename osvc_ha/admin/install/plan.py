"""Decides what to create and remove on a node. Pure.

A file or link that osvc-ha did not create is reported and left unchanged. The hook section is in the cluster's config. It is written only
if it differs, and removed with the last node that has osvc_ha, which the nodes' labels show.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path, PurePath

from osvc_ha.admin.install.state import BROKEN, EVENTS, HOOK, LABEL, REJOIN, Actual, Desired, Found, Places, rejoin_section
from osvc_ha.planner.types import Plan, Step

ABSENT = Found("absent")


def list_wanted_links(places: Places) -> dict[str, str]:
    """Map the path of every link that a node needs to its target."""
    links = {places.stable / "bin" / "osvc-ha": places.program}
    links.update({places.stable / name: places.share / name for name in places.files})
    if places.command is not None:
        links[places.command] = places.stable / "bin" / "osvc-ha"
    if places.agent_root is not None and places.site is not None:
        links[places.agent_root / "osvc_ha"] = places.package
        links.update({places.site / name: places.package / file for name, file in places.drivers.items()})
    # A distribution package may install the files in the final place, where no link is needed.
    return {str(path): str(target) for path, target in links.items() if path != target}


def desired(places: Places, agent: str, version: str) -> Desired:
    """Return everything installed. agent: 2.1, 3, or "" for none."""
    links = list_wanted_links(places)
    # Hooks without a suffix are programs. The others are modules that these import.
    programs = tuple(str(places.share / name) for name in places.files if name.startswith("hooks/") and "." not in PurePath(name).name)
    return Desired(links, tuple(links), programs, str(places.hook), EVENTS.get(agent, ""), version if agent else "")


def desired_gone(places: Places) -> Desired:
    """Return everything removed."""
    return Desired({}, tuple(list_wanted_links(places)), gone=True)


def is_ours(path: str, found: Found, places: Places) -> bool:
    """Was this created by an install of any version?"""
    if found.kind != "link":
        return False
    if PurePath(path).is_relative_to(places.stable):
        return True
    target = PurePath(found.target)
    if target.is_relative_to(places.stable):
        return True
    return target.name == "osvc_ha" or "/osvc_ha/site_opensvc/" in found.target


def plan(actual: Actual, wanted: Desired, places: Places) -> Plan:
    """Return the steps in order. Files come first, so that the agent is never pointed to a missing one."""
    links = (*_plan_links(actual, wanted, places), *_plan_executables(actual, wanted), *_plan_unlinks(actual, wanted, places))
    reported = tuple(_plan_agent_config(actual, wanted))
    return (*reported, *links) if wanted.gone else (*links, *reported, *_recheck_services(actual))


def describe_foreign_files(actual: Actual, wanted: Desired, places: Places) -> tuple[str, ...]:
    """Return a sentence for each foreign file that is in the way, or that an uninstall leaves."""
    reported = []
    for path in wanted.kept:
        found = actual.entries.get(path, ABSENT)
        if found.kind == "absent" or is_ours(path, found, places):
            continue
        what = f"a link to {found.target}" if found.kind == "link" else f"a {found.kind}"
        way = "" if wanted.gone else "; move it away, then install again"
        reported.append(f"{path}: {what} that osvc-ha did not create; it is left unchanged{way}")
    return tuple(reported)


def list_notes(actual: Actual, wanted: Desired) -> tuple[str, ...]:
    """Return the information for the operator beside the steps."""
    agent = actual.agent
    if actual.silence:
        return (f"the agent's settings and the node label are unchanged, because it does not answer: {actual.silence}",)
    if agent is None:
        return ("this node has no OpenSVC agent, so there is no hook section and no node label; run this again after its installation",)
    if not wanted.gone or not agent.hook:
        return ()
    if agent.others is None:
        return (f"[{HOOK}] stays, because the agent does not say which other nodes have osvc_ha; run this again when its daemon answers",)
    if agent.others:
        return (f"[{HOOK}] stays in the cluster's config, because {', '.join(agent.others)} still have osvc_ha",)
    return ()


def _plan_links(actual: Actual, wanted: Desired, places: Places) -> Iterator[Step]:
    for path, target in sorted(wanted.links.items()):
        found = actual.entries.get(path, ABSENT)
        if found.kind == "absent":
            yield Step("link", path, f"missing; its target is {target}", (("target", target),))
        elif is_ours(path, found, places) and found.target != target:
            yield Step("link", path, f"points to {found.target}, not to {target}", (("target", target),))


def _plan_executables(actual: Actual, wanted: Desired) -> Iterator[Step]:
    for path in wanted.programs:
        if path in actual.dull:
            yield Step("executable", path, "this hook is not executable, so the agent could not run it")


def _plan_unlinks(actual: Actual, wanted: Desired, places: Places) -> Iterator[Step]:
    for path, found in sorted(actual.entries.items()):
        if path not in wanted.links and is_ours(path, found, places):
            yield Step("unlink", path, "created by osvc-ha install" if wanted.gone else "no longer part of osvc_ha")


def _recheck_services(actual: Actual) -> Iterator[Step]:
    if actual.agent is None:
        return
    for path in actual.agent.driverless:
        yield Step("recheck", path, "the agent has checked it without our drivers, so `provision` would succeed and start nothing")


def _plan_agent_config(actual: Actual, wanted: Desired) -> Iterator[Step]:
    agent = actual.agent
    if agent is None:
        return
    rejoin = rejoin_section(agent.version, Path(wanted.command).parent)
    if wanted.events and any(agent.rejoin.get(key) != value for key, value in rejoin):
        yield Step(
            "hook-rejoin", f"[{REJOIN}]", "missing or outdated in the cluster's config; it acts when the node process is dead", rejoin
        )
    if wanted.gone and agent.rejoin and agent.others == ():
        yield Step("unhook", f"[{REJOIN}]", "no other node has osvc_ha")
    if wanted.events:
        section = {"events": wanted.events, "command": wanted.command}
        for key, value in section.items():
            if agent.hook.get(key) != value:
                said = f"{key} is {agent.hook[key]!r}" if key in agent.hook else "missing"
                why = f"{said} in the cluster's config; the daemons use it to wake the followers"
                yield Step("hook", f"[{HOOK}]", why, tuple(section.items()))
                break
    elif agent.hook and agent.others == ():
        yield Step("unhook", f"[{HOOK}]", "no other node has osvc_ha")
    broken = [name for name, error in actual.drivers.items() if error]
    label = BROKEN if wanted.label and broken else wanted.label
    if agent.label == label:
        return
    if not label:
        yield Step("unlabel", f"labels.{LABEL}", "osvc_ha is removed from this node")
        return
    why = f"the agent here cannot import {', '.join(broken)}" if broken else f"version {label} is installed here"
    yield Step("label", f"labels.{LABEL}", f"tells the other nodes that {why}", (("value", label),))


# Summarises an install in a few sentences, with the number of links per directory.

DONE = {"link": "linked", "unlink": "removed"}
TOLD: dict[str, str] = {
    "hook": "wrote {on} in the cluster's config; with it the agents wake the followers",
    "hook-rejoin": "wrote {on} in the cluster's config; it acts when the node process is dead",
    "unhook": "removed {on} from the cluster's config",
    "label": "set {on}={value}, which tells the other nodes the version here",
    "unlabel": "removed {on}",
    "executable": "made {on} executable",
    "recheck": "had the agent check {on} again, now with our drivers",
    "migrate": "migrated {on}",
    "restart": "restarted {on}",
    "end": "ended {on}",
    "enable": "enabled {on}, which closes the servers' ports at a boot",
    "disable": "removed {on}",
    "set-node": "set {on}={value} in this node's config",
    "set-cluster": "set {on}={value} in the cluster's config",
    "sysctl": "set {on}={value}, so that this machine reboots after a panic",
    "load": "loaded the module {on}, the kernel's watchdog",
    "drop-in": "wrote {on}, which starts the guard before the agent",
    "remove": "removed {on}",
    "release": "unfroze {on}, which osvc_ha had frozen",
    "start": "started {on}",
    "close": "closed {on} to all but the nodes",
}


def summarise_steps(steps: Plan, places: Places) -> tuple[str, ...]:
    """Return one sentence per kind of step, in the order of the steps."""
    counted = Counter(_describe_step(step, places) for step in steps)
    return tuple(words.format(count=count, s="" if count == 1 else "s") for words, count in counted.items())


def _describe_step(step: Step, places: Places) -> str:
    """Return the sentence for a step, in which the number of links is still to be filled in."""
    if step.do in TOLD:
        return TOLD[step.do].format(on=step.on, value=dict(step.args).get("value", ""))
    ours = PurePath(step.on).is_relative_to(places.stable) or PurePath(step.on) == places.command
    what = "program, hooks, templates and manual" if ours else "drivers for agent 2.1"
    where = places.stable if ours else places.agent_root
    preposition = "in" if step.do == "link" else "from"
    return f"{DONE[step.do]} {what} {preposition} {where} ({{count}} link{{s}})"
