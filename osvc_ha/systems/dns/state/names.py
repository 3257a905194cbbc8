"""Names, record values and server addresses, each checked and brought into one form. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address

from osvc_ha.cluster.addresses import is_address
from osvc_ha.cluster.alphabets import shown
from osvc_ha.planner.errors import ConfigError, Unfit

# Names of records: validity, length, and which is below which.
#
# Every name from outside goes through ``absolute``. It uses Python's IDNA 2003 codec, which turns ß into ss; IDNA 2008 keeps it.
# Write the A-label (xn--…) where that matters: it is used unchanged.

LONGEST_LABEL = 63
LONGEST_NAME = 253
_CHARACTERS = frozenset("abcdefghijklmnopqrstuvwxyz0123456789-_")


def absolute(name: str, domain: str) -> str:
    """Convert ``redis`` -> ``redis.<domain>``; ``@`` -> the domain. A name that ends with a dot or with the domain is already absolute.

    ConfigError for an invalid name. Its text continues a sentence that begins with the name.
    """
    given = name.strip()
    if given == "@":
        return domain
    ascii_name = canonical_name(given)
    found = ascii_name if given.endswith(".") or is_below(ascii_name, domain) else f"{ascii_name}.{domain}"
    if len(found) > LONGEST_NAME:
        raise ConfigError(f"{shown(found)} has {len(found)} characters, more than the maximum of {LONGEST_NAME}; shorten it")
    return found


def canonical_name(name: str) -> str:
    """Lower case, A-labels, no last dot. ConfigError names the invalid label."""
    bare = name[:-1] if name.endswith(".") else name
    labels = [_label(label, name) for label in bare.replace("。", ".").split(".")]
    if "*" in labels[1:]:
        raise ConfigError(f"{shown(name)}: a * is only allowed as the first label")
    found = ".".join(labels)
    if len(found) > LONGEST_NAME:
        raise ConfigError(f"{shown(name)} has {len(found)} characters, more than the maximum of {LONGEST_NAME}; shorten it")
    return found


def _label(label: str, name: str) -> str:
    if label == "*":
        return label
    if not label:
        raise ConfigError(f"{shown(name)} has an empty label; remove the double dot")
    try:
        found = label.lower() if label.isascii() else label.encode("idna").decode("ascii").lower()
    except UnicodeError as error:
        raise ConfigError(f"{shown(label)} is not a valid internationalised label: {error}") from error
    if len(found) > LONGEST_LABEL:
        raise ConfigError(f"the label {shown(found)} has {len(found)} characters, more than the maximum of {LONGEST_LABEL}; shorten it")
    if not _CHARACTERS.issuperset(found) or found.startswith("-") or found.endswith("-"):
        raise ConfigError(f"{shown(label)} is not a valid label: use letters, digits, dashes and underscores, and no dash at the ends")
    return found


def is_below(name: str, domain: str) -> bool:
    """Is the name the domain itself, or below it?"""
    return name == domain or name.endswith(f".{domain}")


def parents(name: str, domain: str) -> Iterator[str]:
    """Yield the names above it up to and including the domain, nearest first. None for a name outside the domain."""
    while name != domain and is_below(name, domain):
        name = name.partition(".")[2]
        yield name


def is_wildcard(name: str) -> bool:
    """Does it begin with ``*.``?"""
    return name.startswith("*.")


# Brings record values into one form, so that they can be compared with ``==``.
#
# Servers change the spelling: upper case, a last dot, ``2001:DB8:0::1``, a TXT in pieces. Without this, each difference would cause
# an endless update (kubernetes-sigs/external-dns#1463).

LONGEST_STRING = 255
_STRINGS = re.compile(r'"((?:[^"\\]|\\.)*)"|([^\s"]+)')
_ESCAPE = re.compile(r"\\(\d{3}|.)")


def canonical(type_: str, value: str) -> str:
    """Return the value in its one form. ConfigError for an invalid address or SRV; values of other types are only stripped."""
    text = value.strip()
    try:
        if type_ == "A":
            return str(IPv4Address(text))
        if type_ == "AAAA":
            return str(IPv6Address(text))
    except ValueError as error:
        raise ConfigError(f"{type_} {text!r}: {error}") from error
    if type_ in ("CNAME", "NS", "PTR", "DNAME"):
        return _host(text)
    if type_ == "SRV":
        return _srv(text)
    if type_ == "TXT":
        return txt(txt_text(text))
    return text


def _host(text: str) -> str:
    return text.lower().rstrip(".") or "."


def _srv(text: str) -> str:
    """``priority weight port target``."""
    parts = text.split()
    if len(parts) != 4 or not all(part.isascii() and part.isdecimal() and int(part) <= 65535 for part in parts[:3]):
        raise ConfigError(f"SRV {text!r} is not <priority> <weight> <port> <target>")
    return " ".join([*(str(int(part)) for part in parts[:3]), _host(parts[3])])


def txt_text(value: str) -> str:
    """Return the text of a TXT value: its strings joined. A value without quotes is the text itself."""
    text = value.strip()
    if not text.startswith('"'):
        return text
    return "".join(_plain(match.group(1) if match.group(1) is not None else match.group(2)) for match in _STRINGS.finditer(text))


def _plain(text: str) -> str:
    return _ESCAPE.sub(lambda found: chr(int(found.group(1))) if found.group(1).isdecimal() else found.group(1), text)


def txt(text: str) -> str:
    """Return a text as a TXT value: quoted strings of at most 255 characters."""
    pieces: list[str] = [text[at : at + LONGEST_STRING] for at in range(0, len(text), LONGEST_STRING)] or [""]
    return " ".join('"' + piece.replace("\\", "\\\\").replace('"', '\\"') + '"' for piece in pieces)


# The keyword ``server``: one or several addresses of a primary.

Server = tuple[str, int]
PORT = 53


def parse_servers(text: str) -> tuple[Server, ...]:
    """Parse ``ns1.example.com, 192.0.2.1:5353, [2001:db8::1]:53, 2001:db8::1`` as (host, port) pairs. The default port is 53."""
    found = tuple(_server(word) for word in text.replace(",", " ").split())
    if not found:
        raise Unfit("contains no server; write <host>:<port>, with an IPv6 address in brackets")
    return found


def _server(word: str) -> Server:
    host, colon, number = word.rpartition(":")
    if is_address(_bare(word)):
        return str(ip_address(_bare(word))), PORT
    if not colon:
        return word, PORT
    bare = _bare(host)
    number_fits = number.isascii() and number.isdecimal() and 0 < int(number) < 65536
    if not number_fits or not bare or (":" in bare) is (bare == host):
        raise ConfigError(f"{word!r} is not <host>:<port>; examples are 192.0.2.1:53 and [2001:db8::1]:53")
    return bare, int(number)


def _bare(host: str) -> str:
    return host[1:-1] if host.startswith("[") and host.endswith("]") else host
