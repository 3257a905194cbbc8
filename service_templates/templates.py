"""One source of a service template -> the file for each agent, and the table of values on its page.

A source (service_templates/sources) is the template as both agents have it. What differs, and what is in a system's table of
keywords, is written with these words:

    type = @redis                     the driver of our system
    keywords = user={env.account}     all its keywords, each as {env.<keyword>}, but for those that are named here; -mode leaves one out,
                                      ``only`` in front leaves out all others
    post_unprovision = @redis port    our command for that trigger, with these keywords. In a section of ours it is for agent 3 alone: the
                                      drivers of 2.1 do it themselves
    port = @                          in [env]: the keyword's own default
    @others redis                     in [env]: the keywords that have no line there
    #: The image.                     what the page says of the next value, in place of the comment; a keyword's own text stands before it
    @3                                first line of a paragraph that is for this agent alone
    @vacate                           a shell's command that stops the service's containers, the newest first
    @login, @write_login              the resource that makes the service's password; its command, for containers, which start before it
    @backup, @backup files            the tasks that take and verify backups, in a repository or as files; in [env]: their values
    @drivers, @agent                  for 2.1: the resource that says when a driver is missing, and the value that it needs
    #   om … deploy … --wait          how it is used with agent 3; for 2.1 the two commands that do the same
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.agents import v3
from osvc_ha.cluster.schedules import ALL_WEEKS
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Keyword

ROOT = Path(__file__).resolve().parents[1]
TREES = ("2.1", "3")
STUBS = ROOT / "osvc_ha/site_opensvc/drivers/resource"
HEAD = "| value | default | what it is |\n|---|---|---|\n"
HERE = "/usr/share/osvc-ha/service_templates"
SERVICE = "{namespace}/{kind}/{name}"
VALUE = re.compile(r"([\w.]+) =(?: (.*))?\Z")
REFERENCE = re.compile(r'"?\{env\.(\w+)\}"?\Z')
WORD = re.compile(r'(?:[^ "]|"[^"]*")+')
SYNC = "# Needs ssh and rsync between the nodes, and has nothing to carry.\n[sync#i0]\ndisable = true"
DEPLOY = re.compile(r"^(#   om \S+) deploy (.+) --wait$", re.MULTILINE)
AGENT = (
    "#: Where the agent is installed; on agent 2.1 only.",
    "# Where the agent is: its own OSVC_ROOT_PATH.",
    "agent = /usr/share/opensvc",
)
SCHEDULE = re.compile(r"^status_schedule = @\d+m$", re.MULTILINE)
VACATE = "for engine in docker podman; do $engine ps -qf label=com.opensvc.path={path} 2>/dev/null | xargs -rn1 $engine stop || exit; done"
BACKUP = f"""\
[task#backup]
type = host
command = {PROGRAM} backup {SERVICE} --here%s
schedule = {{env.backup_schedule}}

[task#verify]
type = host
command = {PROGRAM} backup {SERVICE} --here --verify --scratch {{env.verify_dir}}
schedule = {{env.verify_schedule}}"""
IN_FILES = ' --to {env.backup_dir} --keep {env.backup_keep} "--command={env.backup_command}"'
BACKUP_VALUES = """\
# When a backup is taken, such as 02:00-04:00. @0: never.
backup_schedule = @0
# Hours without a backup after which the status warns. Empty: 48 with a daily schedule, 192 with another.
backup_max_age =
# When the last backup is restored into a scratch server, such as 05:00-06:00 sun. @0: never.
verify_schedule = @0
# Where it is restored. It needs room for all data.
verify_dir = /var/tmp"""
FILES_VALUES = """\
# Where backups are saved. A purge leaves them.
backup_dir = /var/backups/osvc_ha
# How many of the last backups stay, and for how many days and weeks the newest one does.
backup_keep = 7
# A program that copies a backup off the node. It gets the plain file as its last argument.
backup_command ="""
# Before the member at each start, and after it when the service is unprovisioned. No resource that an agent provisions: agent 3 would then
# start every instance, stop it and start it again. It has no status of its own.
LOGIN = f"""\
# The login of the service: made before the first start, kept by the agent, in files of mode 0600 on each node.
[app#0login]
type = forking
start = @write_login
stop = false
check = /bin/sh -c 'exit 3'
retcodes = 3:n/a
post_unprovision = {PROGRAM} password {SERVICE} --forget"""
# Agent 3 takes no limit for a task alone. A backup ends itself after 24 hours.
LONG_ACTIONS = """
# The agent ends any action after this time, also a backup. Its own is one hour.
timeout = 25h"""


def template(source: str, tree: str) -> str:
    """The text of the template in one of the trees."""
    write_login = f"{PROGRAM} password {SERVICE} --write"
    if "\nallow_no_password =" in source:
        write_login += " --open {env.allow_no_password}"
    source = source.replace("@login", LOGIN).replace("@write_login", write_login)
    known = _Systems(source)
    found = []
    for paragraph in source.rstrip("\n").split("\n\n"):
        first, _, rest = paragraph.partition("\n")
        if first in (f"@{one}" for one in TREES if one != tree) or (first == "@drivers" and tree != "2.1"):
            continue
        if first == "@drivers":
            paragraph = _drivers(source)
        elif first.startswith("@backup"):
            paragraph = BACKUP % (IN_FILES if first == "@backup files" else "")
        elif first == "[DEFAULT]" and tree == "3" and "\n@backup" in source:
            paragraph += LONG_ACTIONS
        elif first == f"@{tree}":
            paragraph = rest
        if paragraph.startswith("[env]"):
            found += [SYNC] if tree == "2.1" else []
            paragraph = "\n".join(line for line in known.values(paragraph, tree) if not line.startswith("#:"))
        found.append("\n".join(known.lines(paragraph, tree)))
    text = "\n\n".join(found).replace("@vacate", VACATE).replace("@here/", f"{HERE}/{tree}/") + "\n"
    return SCHEDULE.sub(rf"\g<0>{ALL_WEEKS}", text) if tree == "3" else DEPLOY.sub(r"\1 create \2\n\1 provision", text)


def rows(source: str) -> str:
    """The rows of the table of values, as the page has them. A keyword is explained once, on the page of its system."""
    known = _Systems(source)
    found = ""
    words = ""
    comment = ""
    for line in known.values(source.partition("\n[env]\n")[2], "2.1"):
        value = VALUE.match(line)
        if line.startswith("#: "):
            words = f"{words} {line[3:]}"
        elif line.startswith("# "):
            comment = line[2:]
        elif value and not value.group(1).startswith("osvc."):
            keyword = known.keyword(value.group(1))
            text = (f"[{keyword.name}](../systems/{known.owner(keyword)}.md#keywords)." if keyword else "") + words or comment
            found += f"| `{value.group(1)}` | {f'`{value.group(2)}` ' if value.group(2) else ''}| {text.strip()} |\n"
            words = ""
    return found


class _Systems:
    """The systems of a template, and the value that each of their keywords has there."""

    def __init__(self, source: str) -> None:
        self._given: dict[str, dict[str, str]] = {}
        for paragraph in source.split("\n\n"):
            system, given = _declared(paragraph)
            if system:
                self._given[system] = given

    def keyword(self, value: str) -> Keyword | None:
        """What a value of [env] is given to."""
        for system, given in self._given.items():
            for keyword in load_system(system).keywords:
                found = REFERENCE.match(given.get(keyword.name, ""))
                if found and found.group(1) == value:
                    return keyword
        return None

    def owner(self, keyword: Keyword) -> str:
        """The system that has this keyword."""
        return next(system for system in self._given if any(own is keyword for own in load_system(system).keywords))

    def values(self, env: str, tree: str) -> Iterator[str]:
        """The lines of [env], with the defaults of the keywords."""
        for line in env.split("\n"):
            if line == "@agent":
                yield from AGENT if tree == "2.1" else ()
            elif line.startswith("@backup"):
                yield from BACKUP_VALUES.split("\n")
                yield from FILES_VALUES.split("\n") if line == "@backup files" else ()
            elif line.startswith("@others "):
                yield from self._others(line.split()[1], env)
            elif line.endswith(" = @"):
                keyword = self.keyword(line[:-4])
                if keyword is None or keyword.derived:
                    raise SystemExit(f"[env] {line}: no keyword has a default for it; write the value")
                yield f"{line[:-4]} = {keyword.default}".rstrip()
            else:
                yield line

    def _others(self, system: str, env: str) -> Iterator[str]:
        there = {line.partition(" =")[0] for line in env.split("\n")}
        for keyword in load_system(system).keywords:
            value = REFERENCE.match(self._given[system].get(keyword.name, ""))
            if value and value.group(1) not in there:
                yield f"# {keyword.text}"
                yield f"{value.group(1)} = {'' if keyword.derived else keyword.default}".rstrip()

    def lines(self, paragraph: str, tree: str) -> Iterator[str]:
        """A section for one of the agents."""
        system, given = _declared(paragraph)
        for line in paragraph.split("\n"):
            key, _, value = line.partition(" = ")
            command = re.search(r"@(\w+)((?: \S+)*)\Z", value) if key.endswith(("provision", "_start", "_stop")) else None
            if command and system and tree == "2.1":
                continue
            if command:
                yield f"{key} = {value[: command.start()]}{self._command(key, command.group(1), command.group(2).split())}"
            elif system and line.startswith("["):
                # Agent 3 runs drivers of ours in the group app alone.
                yield re.sub(r"^\[\w+", "[app", line) if tree == "3" else line
            elif system and key == "type":
                yield f"type = {'forking' if tree == '3' else f'ha{system}'}"
            elif system and key.strip(" =") == "keywords":
                made = _call(system, given) if tree == "3" else _section(given)
                yield from (line for line in made if f"\n{line.partition('=')[0]}=" not in paragraph)
            else:
                yield line

    def _command(self, trigger: str, system: str, words: list[str]) -> str:
        verb = trigger.rpartition("_")[2]
        sets = ""
        for word in words:
            name, equals, value = word.partition("=")
            pair = f"{name}={value if equals else self._given[system][name]}"
            sets += f' --set "{pair}"' if _has_spaces(system, name, pair) else f" --set {pair}"
        return f"{PROGRAM} resource {system} {verb} --path {SERVICE}{sets}"


def _declared(paragraph: str) -> tuple[str, dict[str, str]]:
    """The system of a section, and keyword -> value, the fixed ones first. "" for a section that is none of ours."""
    system, words = (re.search(pattern, paragraph, re.MULTILINE) for pattern in (r"^type = @(\w+)$", r"^keywords = ?(.*)$"))
    return (system.group(1), _values(system.group(1), WORD.findall(words.group(1)))) if system and words else ("", {})


def _values(system: str, words: list[str]) -> dict[str, str]:
    only = "only" in words
    given = dict(word.partition("=")[::2] for word in words if word != "only")
    names = [one.name for one in load_system(system).keywords if one.name != "path" and f"-{one.name}" not in given]
    found = {name: given.get(name) or f"{{env.{name}}}" for name in (given if only else names)}
    return dict(sorted(found.items(), key=lambda pair: "{" in pair[1]))


def _section(given: dict[str, str]) -> Iterator[str]:
    return (f"{name} = {value.strip(chr(34))}" for name, value in given.items())


def _call(system: str, given: dict[str, str]) -> Iterator[str]:
    """How agent 3 calls us."""
    words = []
    for name, value in given.items():
        word = f"{v3.PREFIX}{name.upper()}={value}"
        words.append(f'"{word}"' if _has_spaces(system, name, value) and '"' not in value else word)
    for key, value in v3.section(system, PROGRAM).items():
        if key == "retcodes":
            yield f"environment = {' '.join(words)}"
        if key != "type":
            yield f"{key} = {value}"


def _has_spaces(system: str, name: str, value: str) -> bool:
    return "{" in value and any(one.name == name and one.type in ("words", "command") for one in load_system(system).keywords)


def _drivers(source: str) -> str:
    """The resource that says when a driver is missing."""
    parts = [part for part in source.split("\n\n") if not part.startswith("@3\n")]
    names = dict.fromkeys(f"ha{_declared(part)[0]}" for part in parts if _declared(part)[0])
    stubs: dict[str, tuple[str, ...]] = {}
    for name in names:
        # A system without a driver file of its own is an app.
        group = next((file.parent.name for file in STUBS.glob(f"*/{name}.py")), "app")
        stubs[group] = (*stubs.get(group, ()), name)
    files = "".join(f" -a -r {{env.agent}}/site_opensvc/drivers/resource/{group}/{one}.py" for group in stubs for one in stubs[group])
    imports = "; ".join(f"from site_opensvc.drivers.resource.{group} import {', '.join(stubs[group])}" for group in stubs)
    return f"""\
# The agent drops a resource whose driver is missing or broken, without a word. This says so: docs/drivers.md.
[app#0drivers]
type = forking
check = /bin/sh -c 'test -r {{env.agent}}/osvc_ha/agents/v2.py{files} && exit 3; \
echo "the drivers of osvc_ha are not on {{nodename}}: run osvc-ha install there" >&2; exit 1'
start = /bin/sh -c 'cd {{env.agent}} && bin/opensvc -Bc "import sys; sys.tracebacklimit = 0; import opensvc; {imports}" && exit; \
echo "the drivers of osvc_ha cannot be imported on {{nodename}}: run osvc-ha install there, then osvc-ha doctor" >&2; exit 1'
stop = false
retcodes = 3:n/a 1:down
status_log = true"""
