"""Traefik's rules, as far as osvc_ha has to understand them. Pure.

A rule goes into a larger one: ``(<rule>) && !<from another node>``. So it must not be able to leave its parentheses, or a request could go
round between the nodes. Traefik parses rules as expressions of Go, where comments, too, could hide a parenthesis.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from osvc_ha.cluster.alphabets import NODE, is_of, shown
from osvc_ha.planner.errors import Unfit

LONGEST = 16_384
BY_RULE = "its rule reads the client's address"
_TOKEN = re.compile(r"`[^`]*`|\"(?:[^\"\\]|\\.)*\"|[A-Za-z0-9_&|!, ]+|[()]")
_HOST = re.compile(r"(?<![A-Za-z0-9_!])Host\(([^()]*)\)")
_NAME = re.compile(r"[`\"]([^`\"]+)[`\"]")
_TEXT = r"`[^`]*`|\"(?:[^\"\\]|\\.)*\""
# A text, or a matcher with its name and its arguments. Traefik takes the name in lower and in upper case, too.
_CALLS = re.compile(rf"{_TEXT}|(?<!\w)(\w+)\s*\(((?:{_TEXT}|[\s,])*)\)")
_STRUCTURE = re.compile(rf"{_TEXT}|&&|\|\||[()]")
_ADDRESS_HEADER = re.compile(r"\s*.(x-forwarded-for|x-real-ip)\W")
_ANY_HOST: frozenset[str] = frozenset()
# A rule with more levels of parentheses counts as one for any host.
DEEPEST = 8


def refuse_broken(rule: str) -> None:
    """Raise Unfit, with the end of a sentence, for a rule that could mean something else inside of parentheses, or in a file of YAML."""
    if len(rule) > LONGEST:
        raise Unfit(f"has {len(rule)} characters; {LONGEST} are the most")
    if not rule.isprintable():
        raise Unfit("has a line end or another control character; write it on one line")
    depth = at = 0
    while at < len(rule):
        token = _TOKEN.match(rule, at)
        if token is None:
            quote = rule[at] in '`"'
            raise Unfit(f"has a {rule[at]} that is not closed" if quote else f"has {shown(rule[at:])} outside of backticks")
        depth += {"(": 1, ")": -1}.get(token.group(), 0)
        if depth < 0:
            break
        at = token.end()
    if depth:
        raise Unfit("has a parenthesis without its other half")


def hosts_in(rule: str) -> tuple[str, ...]:
    """Return the names in ``Host(`a`)``, or ``Host(`a`, `b`)`` of Traefik 2, in lower case."""
    return tuple(name.lower() for names in _HOST.findall(rule) for name in _NAME.findall(names))


def mentioned_in(rule: str) -> frozenset[str]:
    """Return every name for which Traefik ends TLS itself because of this rule."""
    return frozenset(name for call in _CALLS.finditer(rule) for name in _hosts_of(call))


def names_of(rule: str, depth: int = 0) -> frozenset[str]:
    """Return the only hosts that a rule can match; none when it can match others, too."""
    alternatives = [[_names_of_term(term.strip(), depth) for term in _split(part, "&&")] for part in _split(rule, "||")]
    found = [next(filter(None, terms), _ANY_HOST) for terms in alternatives]
    return _ANY_HOST.union(*found) if all(found) else _ANY_HOST


def reads_address(rule: str) -> bool:
    """Does it match on the client's address, or on a header that each proxy fills with it?"""
    calls = ((call[1].lower(), call[2].lower()) for call in _CALLS.finditer(rule) if call[1])
    return any(name == "clientip" or (name.startswith("header") and _ADDRESS_HEADER.match(words)) for name, words in calls)


def any_of(matcher: str, values: Iterable[str]) -> str:
    """Return a rule that matches each of the values, in the syntax of every version."""
    return " || ".join(f"{matcher}(`{value}`)" for value in values)


def by_pattern(rule: str, of_version_2: bool) -> str:
    """Return the same rule with HostRegexp in place of Host.

    Traefik passes no connection on whose server name is in a Host of any router.
    """

    def replaced(call: re.Match[str]) -> str:
        names = "|".join(".*".join(map(re.escape, name.rstrip(".").split("*"))) for name in _hosts_of(call))
        if not names:
            return call[0]
        return f"HostRegexp(`{{name:(?i:{names})\\.?(?::.*)?}}`)" if of_version_2 else f"HostRegexp(`^(?i:{names})\\.?$`)"

    return _CALLS.sub(replaced, rule)


def _hosts_of(call: re.Match[str]) -> list[str]:
    return _NAME.findall(call[2].lower()) if (call[1] or "").lower() in ("host", "hostheader") else []


def _names_of_term(term: str, depth: int) -> frozenset[str]:
    if term.startswith("(") and term.endswith(")") and depth < DEEPEST:
        return names_of(term[1:-1], depth + 1)
    call = _CALLS.fullmatch(term)
    names = _hosts_of(call) if call else []
    return frozenset(names) if all(is_of(NODE, name) for name in names) else _ANY_HOST


def _split(rule: str, operator: str) -> Iterator[str]:
    """At that operator, outside of parentheses and texts."""
    depth = start = 0
    for token in _STRUCTURE.finditer(rule):
        depth += {"(": 1, ")": -1}.get(token[0], 0)
        if not depth and token[0] == operator:
            yield rule[start : token.start()]
            start = token.end()
    yield rule[start:]
