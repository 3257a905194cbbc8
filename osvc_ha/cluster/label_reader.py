"""The listeners that one source of labels describes, and its mistakes. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import lru_cache
from types import MappingProxyType
from typing import Any

from osvc_ha.cluster.alphabets import LONGEST_NAME, NAME, is_of, shown
from osvc_ha.cluster.checks import DEFAULT, Check
from osvc_ha.cluster.label_options import NO_NAMES, OPTIONS, PREFIX, SHARED
from osvc_ha.cluster.label_sources import LEAST_NEAR, Labelled, is_near, unquoted
from osvc_ha.cluster.listeners import Listener, Placement, Problem
from osvc_ha.planner.errors import ConfigError

Placed = tuple[tuple[str, Placement], ...]
ENABLE = f"{PREFIX}enable"
ASKED_TOGETHER = "haproxy's check_interval is for a whole Redis group and its Sentinels"

# Options that not every type of check goes with: when, and why not.
FITTING: Mapping[str, tuple[Callable[[Check], bool], str]] = MappingProxyType(
    {
        "send_proxy": (lambda check: check.proxy, "its protocol has no PROXY header"),
        "check_tls": (lambda check: check.tls, "HAProxy cannot make that check over TLS"),
        "target_host": (lambda check: not check.elected_by, "that check chooses among the service's nodes"),
        "check_host": (lambda check: check.takes_path, "only http:/path asks for a name"),
        "check_interval": (lambda check: not check.has_sentinels, ASKED_TOGETHER),
        "check_fall": (lambda check: not check.has_sentinels, ASKED_TOGETHER),
    }
)
# Options that a Listener has by the same name, as they were read.
AS_SAID = frozenset(OPTIONS) - {"enable", "target_port", "check", "check_port", "check_cert", "group"}


class Reader:
    """Reads one source: values by listener and option, and the problems found on the way."""

    def __init__(self, source: Labelled, problems: list[Problem]) -> None:
        self.source = source
        self.problems = problems
        # None is a value with a mistake: the listener that uses it stays closed.
        self.values: dict[str, dict[str, Any]] = {}
        self.shared: dict[str, Any] = {}
        self.said: dict[tuple[str, str], str] = {}

    def enabled(self) -> bool:
        """Has it opted in? Labels without ``enable`` get a warning; with ``enable=false`` they do not."""
        text = self.source.labels.get(ENABLE)
        if text is not None:
            return self.value(ENABLE, "enable", text) is True
        slip = next((label for label in sorted(self.source.labels) if is_near(label.lower().partition("@")[0], ENABLE)), "")
        if slip:
            self.refuse(slip, f"{shown(slip)} is ignored; write {ENABLE}")
        elif ENABLE not in self.source.misspelt.values():
            why = f"{ENABLE} is not set, so the other labels do nothing; set it to true, or to false to end this warning"
            self.refuse(ENABLE, why, closes=False)
        return False

    def read(self) -> None:
        """Sort every label into ``values`` and ``shared``."""
        for label in sorted(self.source.labels):
            if label == ENABLE:
                continue
            name, _, option = label[len(PREFIX) :].rpartition(".")
            text = self.source.labels[label]
            if not name and option in SHARED:
                self.shared[option] = self.value(label, option, text)
                continue
            name = name or self.source.listener
            wrong = self.misnamed(label, option)
            twice = self.said.setdefault((name, option), label)
            if wrong or twice != label:
                self.refuse(label, f"{shown(label)} {wrong or f'repeats {twice}; keep one of them'}", name)
                self.values.setdefault(name, {})[option] = None
            else:
                self.values.setdefault(name, {})[option] = self.value(label, option, text, name)

    def read_misspelt(self, enabled: bool) -> None:
        """Report misspelt labels. Each closes the listener that it was meant for: without the label that might be another listener."""
        for label, right in sorted(self.source.misspelt.items()):
            name, _, option = right[len(PREFIX) :].rpartition(".")
            whole = not name and (option in SHARED or right == ENABLE)
            closes = right not in self.source.labels and (enabled or right == ENABLE)
            self.refuse(label, self.source.correction(label), "" if whole else name or self.source.listener, closes)
            if closes and enabled:
                (self.shared if whole else self.values.setdefault(name or self.source.listener, {}))[option] = None

    def close_near(self) -> None:
        """``osvc.l4.raed.check`` beside ``osvc.l4.read.port``: one of them is misspelt, so the listener stays closed."""
        for name, values in self.values.items():
            for other, others in self.values.items() if "port" not in values and len(name) >= LEAST_NEAR else ():
                if other != name and "port" in others and is_near(name, other):
                    why = f"{PREFIX}{name}.port is missing; is {shown(name)} a misspelling of {shown(other)}? Write both alike"
                    self.refuse(f"{PREFIX}{name}.port", why, other)
                    others["port"] = values["port"] = None

    def misnamed(self, label: str, option: str) -> str:
        """Return the mistake in a label's own name, empty when there is none."""
        name = label[len(PREFIX) :].rpartition(".")[0]
        if "@" in label:
            return "is for one node only, but all nodes have the same listeners; write it without @"
        if option not in OPTIONS:
            return f"is not an option ({', '.join(OPTIONS)})"
        if name and (not is_of(NAME, name, LONGEST_NAME) or name in NO_NAMES):
            return f"has no valid listener name: letters, digits, dash, underscore, at most {LONGEST_NAME}, and not the name of an option"
        return ""

    def value(self, label: str, option: str, text: str, listener: str = "") -> Any:
        """Return the parsed value. None, and a problem, when it has a mistake."""
        try:
            if not text.isprintable():
                raise ConfigError("contains a control character; remove it")
            return OPTIONS[option](unquoted(text))
        except ConfigError as error:
            # Somebody may have written the password itself here: it must not reach a log.
            said = label if option == "auth" else f"{label}={shown(text.strip(' '))}"
            self.refuse(label, f"{said} {error}", listener)
            return None

    def refuse(self, label: str, why: str, listener: str = "", closes: bool = True) -> None:
        """Note a problem, of one listener or of all."""
        key = f"{self.source.path}:{listener}" if listener else ""
        self.problems.append(Problem(shown(self.source.path), shown(label), f"{self.source.who}: {why}", key, closes))


def is_closed(source: Labelled) -> bool:
    """Did somebody close this source on purpose, by ``enable = false`` or by removing the label? A misspelt label does not count."""
    problems: list[Problem] = []
    opened = Reader(source, problems).enabled() or ENABLE in source.misspelt.values()
    return not opened and not any(problem.closes for problem in problems)


def listeners_of(source: Labelled, placed: Placed, problems: list[Problem]) -> list[Listener]:
    """Return the listeners of one source, the unnamed one first; problems are appended."""
    listeners, wrong = _remembered(source, placed)
    problems.extend(wrong)
    return list(listeners)


@lru_cache(maxsize=2048)
def _remembered(source: Labelled, placed: Placed) -> tuple[tuple[Listener, ...], tuple[Problem, ...]]:
    """From one check of a follower to the next, few labels change."""
    problems: list[Problem] = []
    listeners = _read(source, placed, problems)
    return tuple(listeners), tuple(problems)


def _read(source: Labelled, placed: Placed, problems: list[Problem]) -> list[Listener]:
    reader = Reader(source, problems)
    enabled = reader.enabled()
    if ENABLE not in source.labels or enabled:
        reader.read_misspelt(enabled)
    if not enabled:
        return []
    reader.read()
    reader.close_near()
    if not reader.values:
        reader.refuse(ENABLE, f"{PREFIX}port is missing; set it, or {ENABLE}=false")
    listeners = []
    for name in sorted(reader.values, key=lambda listener: (listener != source.listener, listener)):
        listener = _listener(reader, name, placed)
        if listener is not None:
            listeners.append(listener)
    # check_tls=false says that the certificate is for later, as in the template of a service that may speak TLS.
    if reader.shared.get("check_cert") and listeners and not any("check_tls" in values for values in reader.values.values()):
        label = f"{PREFIX}check_cert"
        reader.refuse(label, f"{label} is for checks over TLS, and no listener has {PREFIX}check_tls=true; set that, or remove {label}")
    return listeners


def _listener(reader: Reader, name: str, placed: Placed) -> Listener | None:
    source = reader.source
    values = {**reader.shared, **reader.values[name]}
    if None in values.values() or values.get("enable") is False:
        return None
    prefix = PREFIX if name == source.listener else f"{PREFIX}{name}."
    if "port" not in values:
        reader.refuse(f"{prefix}port", f"{prefix}port is missing", name)
        return None
    check, http_path = values.get("check", (DEFAULT, ""))
    wrong = next((option for option, (fits, _) in FITTING.items() if values.get(option) and not fits(check)), "")
    if wrong:
        said = f"{prefix}{wrong}={str(values[wrong]).lower()}"
        reader.refuse(f"{prefix}{wrong}", f"{said} does not work with the {check.name} check: {FITTING[wrong][1]}", name)
        return None
    if reader.values[name].get("check_cert") and not values.get("check_tls"):
        label = f"{prefix}check_cert"
        reader.refuse(label, f"{label} is for checks over TLS; set {prefix}check_tls=true, or remove {label}", name)
        return None
    if check.needs_login and not values.get("auth"):
        reader.refuse(f"{prefix}check", f"{prefix}check={check.name} logs in; set {PREFIX}auth to a file with `user:password`", name)
        return None
    target = values.get("target_port", values["port"])
    return Listener(
        path=source.path,
        name=name,
        target_port=target,
        check=check,
        nodes=placed,
        http_path=http_path,
        check_port=values.get("check_port", check.port or target),
        check_cert=values.get("check_cert", "") if values.get("check_tls") else "",
        group=values.get("group", source.group),
        source=source.source,
        **{option: values[option] for option in AS_SAID if option in values},
    )
