"""Values that people write, read by one rule wherever they stand: labels, keywords, settings, replies of servers. Pure.

Every reader takes the text and returns the value in one spelling, or raises Unfit with the end of the sentence
``<keyword>=<text> ...``.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any, NamedTuple

from .errors import ConfigError, Unfit

TRUE = frozenset({"true", "yes", "on", "1"})
FALSE = frozenset({"false", "no", "off", "0"})
# An underscore is in no host name of RFC 952, and in many that resolve: containers, SRV owners, Windows.
LABEL = re.compile(r"(?!-)[a-z0-9_-]{1,63}(?<!-)\Z")
LONGEST_NAME = 253


def is_whole(text: str) -> bool:
    """Can int() read it? That refuses thousands of digits, and some digits that are not ASCII."""
    return len(text) < 20 and text.isascii() and text.isdigit()


def truth(text: str) -> bool:
    """Parse true, yes, on, 1 or false, no, off, 0, in any case."""
    word = text.strip().lower()
    if word not in TRUE and word not in FALSE:
        raise Unfit("is neither true nor false")
    return word in TRUE


def host(text: str, wildcard: bool = False) -> str:
    """Return a host name in lower case without its final dot, or an IP address in its shortest spelling, without brackets.

    wildcard: ``*.`` may stand in front of a name.
    """
    word = text.strip()
    # DNS ends what a record points to with a dot, an address as well.
    word = word[:-1] if word.endswith(".") else word
    try:
        return address(word)
    except ConfigError:
        pass
    name = word.lower()
    labels = (name[2:] if wildcard and name.startswith("*.") else name).split(".")
    # The last label of a name is never a number: 10.0.0.256 is an address with a mistake in it.
    if len(name) > LONGEST_NAME or labels[-1].isdigit() or not all(LABEL.match(label) for label in labels):
        raise Unfit("is neither a host name (letters, digits, dashes and dots) nor an IP address")
    return name


def domain_of(written: str) -> str:
    """Return a domain, as people write it."""
    found = host(written)
    if is_address(found):
        raise Unfit("is an address; name the domain that the services' names end with")
    return found


def address(text: str) -> str:
    """Return an IP address in its shortest spelling, without brackets; an IPv4 address inside an IPv6 one is that IPv4 address."""
    word = text.strip()
    try:
        found: IPv4Address | IPv6Address = ip_address(word[1:-1] if word.startswith("[") and word.endswith("]") else word)
    except ValueError as error:
        raise Unfit("is not an IP address") from error
    return str(getattr(found, "ipv4_mapped", None) or found)


def network(text: str) -> str:
    """Return an IP network, ``10.0.0.0/8``, or one address, in its shortest spelling."""
    word, slash, mask = text.strip().partition("/")
    try:
        first = address(word)
        found = str(ip_network(f"{first}/{mask}", strict=False)) if slash else first
    except (ConfigError, ValueError) as error:
        raise Unfit("is neither an IP address nor a network, such as 10.0.0.0/8") from error
    if slash and not found.startswith(f"{first}/"):
        # A slip in the address or in the mask: one of the two would let in more than was meant.
        raise Unfit(f"has an address behind its mask; write {found} for all of them, or {first}")
    return found


def is_address(text: str) -> bool:
    """Is it an IPv4 or IPv6 address, in any spelling, and no name?"""
    try:
        address(text)
    except ConfigError:
        return False
    return True


def same_host(first: str, other: str) -> bool:
    """Are these two spellings of one name or address? What is neither equals only itself."""
    return _spelled(first) == _spelled(other)


def _spelled(text: str) -> str:
    try:
        return host(text)
    except ConfigError:
        return text


def endpoint(text: str, port: int = 0) -> tuple[str, int]:
    """Parse ``host:port``, an IPv6 address in brackets when a port follows.

    port: the one that is meant when none is written; 0: it has to be.
    """
    word = text.strip()
    if word.count(":") > 1 and not word.startswith("["):
        name = word
        number = ""
    elif word.startswith("["):
        name, _, number = word.partition("]")
        name = f"{name}]"
        number = number[1:] if number.startswith(":") else number
    else:
        name, _, number = word.partition(":")
    if not number and not port:
        raise Unfit("has no port; write host:port, an IPv6 address in brackets")
    if number and not (is_whole(number) and 1 <= int(number) <= 65535):
        raise Unfit("has no port from 1 to 65535 after the last colon")
    return host(name), int(number or port)


def joined(name: str, port: int) -> str:
    """Return ``host:port`` as servers and URIs want it: an IPv6 address in brackets."""
    return f"[{name}]:{port}" if ":" in name else f"{name}:{port}"


def hba_range(who: str) -> str:
    """Spell an address as pg_hba.conf takes it: an address has to be a range, of one."""
    return f"{address(who)}/{128 if ':' in address(who) else 32}" if is_address(who) else who


def at(document: object, path: str, absent: object = None) -> Any:
    """Return the value at a dotted path of a JSON or YAML document."""
    for key in path.split("."):
        document = document.get(key, absent) if isinstance(document, dict) else absent
    return document


class Tls(NamedTuple):
    """The PEM files of one side of a TLS connection. Each system's keywords map to this.

    ca: signs the other side's certificate; "" for the system's CAs. cert, key: this side's, maybe in one file; "" for none.
    """

    ca: str = ""
    cert: str = ""
    key: str = ""


def bytes_of(size: str) -> int:
    """Convert a size such as 10G."""
    return int(size[:-1]) << 10 * "BKMGT".index(size[-1])
