"""The options of labels: for listeners (``osvc.l4.``) and for DNS names (``osvc.dns.``), with a parser for each.

A parser takes the text and returns the value. Otherwise it raises ConfigError with the end of the sentence
``service prod/svc/redis: osvc.l4.port=70000 ...``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any

from osvc_ha.cluster.addresses import is_unspecified
from osvc_ha.cluster.alphabets import FILE_PATH, GROUP, LONGEST_NAME, NODE, URL_PATH, is_of, shown
from osvc_ha.cluster.checks import CHECKS, Check
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import address, host, is_address, is_whole, network, truth

PREFIX = "osvc.l4."
MOST_CONNECTIONS = 1_000_000
BALANCES = ("roundrobin", "static-rr", "leastconn", "first", "source", "random")


def port(text: str) -> int:
    """Parse 1 to 65535, in plain digits."""
    number = int(text) if is_whole(text) else 0
    if not 1 <= number <= 65535:
        raise ConfigError("is not a port (1-65535)")
    return number


def check(text: str) -> tuple[Check, str]:
    """Return the check and, for ``http:/path``, the path."""
    name, colon, path = text.partition(":")
    found = CHECKS.get(name)
    if found is None or found.takes_path != bool(colon):
        raise ConfigError(f"is not a check ({', '.join(row.choice for row in CHECKS.values())})")
    if colon and (not path.startswith("/") or not is_of(URL_PATH, path)):
        raise ConfigError(f"is not {found.choice}, a path as it stands in a URL, special characters as %XX")
    return found, path


def balance(text: str) -> str:
    """Parse one of those algorithms of HAProxy that take no argument."""
    if text not in BALANCES:
        raise ConfigError(f"is not a balance algorithm ({', '.join(BALANCES)})")
    return text


def number(least: int, most: int, what: str) -> Callable[[str], int]:
    """Reads a whole number of something."""

    def read(text: str) -> int:
        if not (is_whole(text) and least <= int(text) <= most):
            raise ConfigError(f"is not a number of {what} ({least}-{most})")
        return int(text)

    return read


def name(text: str) -> str:
    """Return a host name that a check asks for."""
    if is_address(text):
        raise ConfigError("is an address; write the name that clients use")
    return host(text)


def sni(text: str) -> str:
    """Return a host name, or ``*.`` and a host name."""
    try:
        name = host(text, wildcard=True)
    except ConfigError:
        name = ""
    if not name or is_address(name):
        raise ConfigError("is not a host name (letters, digits, dots, dashes; *. in front for all below)")
    return name


def group(text: str) -> str:
    """Return a Sentinel master name."""
    if not is_of(GROUP, text, LONGEST_NAME):
        raise ConfigError(f"is not a Sentinel group name (letters, digits, dot, dash, underscore; up to {LONGEST_NAME})")
    return text


def auth(text: str) -> str:
    """Return the absolute path of a credentials file, or "" for no login. A label never holds the credentials themselves."""
    # `--env` can empty a template's label, but cannot remove it.
    if text and not (text.startswith("/") and is_of(FILE_PATH, text)):
        raise ConfigError("is not the absolute path of a credentials file")
    return text


def certificate(text: str) -> str:
    """Return the absolute path of a PEM file that holds a certificate and its key."""
    if not text.startswith("/") or not is_of(FILE_PATH, text):
        raise ConfigError("is not the absolute path of a PEM file with a certificate and its key")
    return text


def words(text: str, read: Callable[[str], str]) -> tuple[str, ...]:
    """Parse several values, with commas or spaces between them, each once."""
    found = []
    for word in text.replace(",", " ").split():
        try:
            found.append(read(word))
        except ConfigError as error:
            raise ConfigError(f"has {shown(word)}, which {error}") from error
    if not found:
        raise ConfigError("is empty; name one, or remove the label")
    return tuple(dict.fromkeys(found))


def networks(text: str) -> tuple[str, ...]:
    """Parse IP networks and addresses."""
    return words(text, network)


def places(text: str) -> tuple[str, ...]:
    """Return where to listen: IP addresses, and names of node labels that hold one."""
    return words(text, _parse_place)


def _parse_place(word: str) -> str:
    if is_address(word):
        if is_unspecified(word):
            raise ConfigError("is every address; name the right ones, or remove the label")
        return address(word)
    # The last part of a name is never a number: 10.0.0.256 is an address with a mistake in it.
    if not is_of(NODE, word) or word.rpartition(".")[2].isdigit():
        raise ConfigError("is neither an IP address nor the name of a node label")
    return word


OPTIONS: Mapping[str, Callable[[str], Any]] = MappingProxyType(
    {
        "enable": truth,
        "port": port,
        "target_port": port,
        "target_host": host,
        "check": check,
        "check_port": port,
        "check_tls": truth,
        "check_cert": certificate,
        "sni": sni,
        "sni_default": truth,
        "allow": networks,
        "bind": places,
        "accept_proxy": networks,
        "idle_timeout": number(1, 2_000_000, "seconds"),
        "check_host": name,
        "check_interval": number(10, 60_000, "milliseconds"),
        "check_fall": number(1, 100, "failures"),
        "balance": balance,
        "maxconn": number(1, MOST_CONNECTIONS, "connections"),
        "group": group,
        "sentinel_port": port,
        "auth": auth,
        "send_proxy": truth,
    }
)
# No listener has the name of an option, but for these: they came later, when somebody might already have called a listener so.
LATER = {"sni_default", "allow", "bind", "accept_proxy", "idle_timeout", "check_host", "check_interval", "check_fall", "target_host"}
NO_NAMES = frozenset(OPTIONS) - LATER
# These describe the whole service: without a listener's name they are for all its listeners.
SHARED = frozenset({"group", "sentinel_port", "auth", "check_cert"})

DNS_PREFIX = "osvc.dns."
INSTANCE = "instance"
INGRESS = "ingress"
SHORTEST_TTL = 5
LONGEST_TTL = 86400


def parse_names(text: str) -> tuple[str, ...]:
    """Parse DNS names, with commas or spaces between them."""
    return words(text, str)


def target(text: str) -> str:
    """Return what the names lead to."""
    if text not in (INSTANCE, INGRESS):
        raise ConfigError(f"is neither {INSTANCE} nor {INGRESS}")
    return text


def ttl(text: str) -> int:
    """Parse 5 to 86400 seconds."""
    if not is_whole(text) or not SHORTEST_TTL <= int(text) <= LONGEST_TTL:
        raise ConfigError(f"is not a whole number of seconds ({SHORTEST_TTL}-{LONGEST_TTL})")
    return int(text)


DNS_OPTIONS: Mapping[str, Callable[[str], Any]] = MappingProxyType({"name": parse_names, "target": target, "ttl": ttl, "proxied": truth})
