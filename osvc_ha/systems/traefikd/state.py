"""Traefik as it is and as it should be, and the texts of its files. Pure.

The files are JSON below a comment, which is YAML, too.
"""

from __future__ import annotations

import base64
import hashlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osvc_ha.cluster.challenges import find_entry_points
from osvc_ha.cluster.conventions import TRAEFIK_DYNAMIC, TRAEFIK_LOGIN_FILE, TRAEFIK_LOGIN_LINE, TRAEFIK_NODES, TRAEFIK_TLS
from osvc_ha.planner.types import Verb
from osvc_ha.planner.values import joined

from .config import Config

MARK = "# osvc_ha writes this whole file, so changes are lost.\n"
SETTINGS = "traefik.yml"
ENVIRONMENT = "environment"
CERTIFICATE = TRAEFIK_TLS
API = f"{TRAEFIK_DYNAMIC}/{TRAEFIK_LOGIN_FILE}"
ISSUED = f"{TRAEFIK_DYNAMIC}/osvc_ha_issued.yml"
CHALLENGES = f"{TRAEFIK_DYNAMIC}/osvc_ha_challenges.yml"
WRITTEN = (SETTINGS, ENVIRONMENT, CERTIFICATE, API, ISSUED, CHALLENGES)
# At the end of the settings, before the resolvers that osvc_ha runs in Traefik's place. Traefik takes that line for a comment.
SHARED = "# osvc_ha runs these: "
# The highest that Traefik lets a router have on every architecture. A redirection's is higher, unless it is set.
HIGHEST_PRIORITY = 2**31 - 1001
LOG = "traefik.log"
STORE = "acme.json"
RESOLVER = "acme"
LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"
CHALLENGE_PATH = re.compile(r"/\.well-known/acme-challenge/[\w-]+", re.ASCII)
RETRY = re.compile(r"osvc-ordered-\d+-(\d{1,6})")
ADDRESS = re.compile(r"entrypoints\.([^.]+)\.address\Z", re.IGNORECASE)
# The name of the OpenSVC service, else that of the Compose service, else the container's.
NAME = '{{ or (index .Labels "com.opensvc.name") (index .Labels "com.docker.compose.service") (normalize .Name) }}'


class Given(NamedTuple):
    """What the operator's files hold, as the text of our copy; or why it cannot be used."""

    text: str = MARK
    trouble: str = ""


class Ordering(NamedTuple):
    """Says how osvc_ha orders for a resolver. entry_point, port: for the challenges. root: the file of a private CA's."""

    entry_point: str
    port: int
    email: str = ""
    key_type: str = ""
    root: str = ""
    eab_kid: str = ""
    eab_hmac: str = ""


class Resolver(NamedTuple):
    """Describes an ACME resolver. server: the URL of its CA. storage: its file. ordering: None where Traefik runs it."""

    name: str
    server: str
    storage: str
    ordering: Ordering | None = None


class AcmeStorage(NamedTuple):
    """Describes what a resolver has stored. origin: the CA that it is from. settled: a start has prepared it for the resolver's CA.

    has_staging: it has certificates of Let's Encrypt's staging CA, and the resolver has the real one. names: of its certificates.
    """

    resolver: Resolver
    origin: str
    settled: bool
    has_staging: bool
    names: tuple[str, ...]


@dataclass(frozen=True)
class Actual:
    """One look at Traefik and its files.

    pid: 0 when it does not run. answers: does that process answer at its API? files: name -> text, of those in WRITTEN that are there.
    given: name -> what it should be by the operator's files. engine: is the container engine's socket there?
    unissued: seconds since a certificate was last ordered; None when ACME has issued one, or is not used. now: seconds since the epoch.
    stores: those of the running Traefik, or of its next start. refused: its version, if the engine refuses its API.
    is_served: Traefik has the certificates that osvc_ha has stored. refusals: the names of each order that has failed here -> why.
    """

    pid: int = 0
    answers: bool = False
    files: Mapping[str, str] = field(default_factory=dict, repr=False)
    given: Mapping[str, Given] = field(default_factory=dict, repr=False)
    engine: bool = True
    unissued: float | None = None
    now: float = 0.0
    stores: tuple[AcmeStorage, ...] = ()
    refused: str | None = None
    is_served: bool = True
    refusals: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Desired:
    """Describes Traefik as it should be. settings: the text of the static configuration. rank: this node's place among all, by name."""

    verb: Verb
    config: Config
    settings: str = ""
    rank: int = 0


def is_ours(text: str) -> bool:
    """Did osvc_ha write it? An empty file counts, because a full disk leaves one."""
    return not text.strip() or text.startswith(MARK)


def settings_text(config: Config, local: str, addresses: Sequence[str]) -> str:
    """Return Traefik's static configuration on one node. addresses: those of all nodes."""
    names = (config.domain, f"{local.partition('.')[0]}.{config.domain}")
    secure = f"entryPoints.{config.entry_point}"
    flat: dict[str, Any] = {
        "global.checkNewVersion": False,
        "global.sendAnonymousUsage": False,
        "api": {},
        "entryPoints.traefik.address": config.api,
        f"{secure}.address": joined(config.bind, config.port),
        f"{secure}.http.tls": {},
        # The address of a container that has just ended answers nothing, and the default lets a client wait for 30 s.
        "serversTransport.forwardingTimeouts.dialTimeout": "2s",
        # The default of 2 s would delay each placement change by as much.
        "providers.providersThrottleDuration": "100ms",
        "providers.file.directory": str(config.file(TRAEFIK_DYNAMIC)),
    }
    for name in _entry_points(config):
        flat[f"entryPoints.{name}.forwardedHeaders.trustedIPs"] = [*addresses, *(config.trusted if name == config.entry_point else ())]
        flat[f"entryPoints.{name}.proxyProtocol.trustedIPs"] = list(addresses)
        flat[f"entryPoints.{name}.transport.respondingTimeouts.readTimeout"] = f"{config.read_timeout}s"
    if config.http_port:
        flat["entryPoints.web.address"] = joined(config.bind, config.http_port)
        flat["entryPoints.web.http.redirections.entryPoint.to"] = config.entry_point
    if config.engine:
        flat["providers.docker"] = {
            "endpoint": f"unix://{config.engine}",
            "exposedByDefault": False,
            "defaultRule": " || ".join(f"Host(`{NAME}.{name}`)" for name in names),
            "network": config.engine_network,
        }
    if config.acme_provider:
        # One order for all names. The node's own makes it differ from the other nodes' orders: a CA limits equal ones.
        flat[f"{secure}.http.tls"] = {"certResolver": RESOLVER, "domains": [{"main": f"*.{names[0]}", "sans": [f"*.{names[1]}"]}]}
        flat[f"certificatesResolvers.{RESOLVER}.acme"] = {
            "email": config.acme_email,
            "storage": str(config.file(STORE)),
            "dnsChallenge": {"provider": config.acme_provider},
            **({"caServer": config.acme_server} if config.acme_server else {}),
        }
    return _part_resolvers([*flat.items(), *((name, _expand(name, value, addresses)) for name, value in config.options)])


def _part_resolvers(pairs: list[tuple[str, Any]]) -> str:
    """Return the text of these settings, with the resolvers that osvc_ha runs in a comment."""
    settings = {name: value for name, value in pairs if isinstance(value, str)}
    entry_points = {name: entry for name, entry in find_entry_points(settings).items() if entry}
    starts = tuple(f"certificatesresolvers.{name}." for name in entry_points)
    own = [pair for pair in pairs if not pair[0].lower().startswith(starts)]
    shared = [pair for pair in pairs if pair[0].lower().startswith(starts)]
    lower = {name.lower(): value for name, value in settings.items()}
    for name, entry in entry_points.items():
        port = lower[f"entrypoints.{entry.lower()}.address"].removesuffix("/tcp").rpartition(":")[2]
        shared += [(f"certificatesResolvers.{name}.{key}", value) for key, value in (("entry", entry), ("port", port))]
        redirection = f"entryPoints.{entry}.http.redirections.entryPoint"
        if f"{redirection}.to".lower() in lower and f"{redirection}.priority".lower() not in lower:
            own.append((f"{redirection}.priority", HIGHEST_PRIORITY - 1))
    text = _text(_listed(_nested(own)))
    return f"{text}{SHARED}{json.dumps(_nested(shared))}\n" if shared else text


def _expand(name: str, value: str, addresses: Sequence[str]) -> Any:
    if name.lower().endswith(".trustedips") and TRAEFIK_NODES in value.split(","):
        return [network for word in value.split(",") for network in (addresses if word == TRAEFIK_NODES else (word,))]
    return value


def _entry_points(config: Config) -> list[str]:
    """Those at which other nodes hand over clients: ours for HTTPS, and each for TCP that the options add."""
    added = (found[1] for name, value in config.options if (found := ADDRESS.match(name)) and not value.endswith("/udp"))
    return [config.entry_point, *(name for name in added if name.lower() not in (config.entry_point.lower(), "web", "traefik"))]


def certificate_text(certificate: str, key: str) -> str:
    """Return the dynamic configuration with a copy of both.

    Traefik would read named files at each reload, also in the middle of a renewal.
    """
    pair = {"certFile": certificate, "keyFile": key}
    return _text({"tls": {"certificates": [pair], "stores": {"default": {"defaultCertificate": pair}}}})


def render_certificates(pairs: Sequence[tuple[str, str]]) -> str:
    """Return the dynamic configuration with these certificates and their keys."""
    return _text({"tls": {"certificates": [{"certFile": chain, "keyFile": key} for chain, key in pairs]}})


def render_challenge_router(entry_point: str, paths: Sequence[str], url: str) -> str:
    """Return the dynamic configuration that passes the challenges of one order to a URL. A path that is no challenge is left out."""
    rule = " || ".join(f"Path(`{path}`)" for path in paths if CHALLENGE_PATH.fullmatch(path))
    router = {"entryPoints": [entry_point], "rule": rule, "priority": HIGHEST_PRIORITY, "service": "osvc-challenges"}
    return _text(
        {"http": {"routers": {"osvc-challenges": router}, "services": {"osvc-challenges": {"loadBalancer": {"servers": [{"url": url}]}}}}}
    )


def render_api_router(login: str) -> str:
    """Return the dynamic configuration that serves the API and the dashboard to one ``user:password``.

    The password is random, so a slow hash would only slow each status check.
    """
    user, _, password = login.partition(":")
    digest = base64.b64encode(hashlib.sha1(password.encode(), usedforsecurity=False).digest()).decode()
    router = {"entryPoints": ["traefik"], "rule": "PathPrefix(`/`)", "service": "api@internal", "middlewares": ["osvc-api"]}
    middleware = {"basicAuth": {"users": [f"{user}:{{SHA}}{digest}"]}}
    text = _text({"http": {"routers": {"osvc-api": router}, "middlewares": {"osvc-api": middleware}}})
    return f"{text}{TRAEFIK_LOGIN_LINE}{login}\n"


def order_text(now: float, retries: int = 1) -> str:
    """Return a dynamic configuration that differs from the last one, and changes nothing."""
    return _text({"http": {"middlewares": {f"osvc-ordered-{now:.0f}-{retries}": {"compress": {}}}}})


def count_retries(text: str) -> int:
    """Return the number of retries in an ``order_text``; 0 for any other text."""
    return int(found[1]) if (found := RETRY.search(text)) else 0


def name_log(config: Config) -> str:
    """Return where a person finds Traefik's errors."""
    return str(config.file(LOG)) if config.launch else "the container's log"


def parse_document(text: str) -> dict[str, Any]:
    """Parse one of our files, or ACME's store. A damaged one counts as empty."""
    try:
        document = json.loads(text.removeprefix(MARK))
    except ValueError, RecursionError:
        return {}
    return document if isinstance(document, dict) else {}


def parse_resolvers(settings: str) -> Iterator[Resolver]:
    """Yield the ACME resolvers of a static configuration, with Traefik's defaults."""
    for text in settings.split(SHARED, 1):
        resolvers = _lower_keys(parse_document(text)).get("certificatesresolvers")
        for name, resolver in resolvers.items() if isinstance(resolvers, dict) else ():
            if acme := _lower_keys(_lower_keys(resolver).get("acme")):
                ordering = _parse_ordering(resolver, acme) if str(resolver.get("port")).isdecimal() else None
                yield Resolver(name, str(acme.get("caserver") or LETS_ENCRYPT), str(acme.get("storage") or STORE), ordering)


def _parse_ordering(resolver: Mapping[str, Any], acme: Mapping[str, Any]) -> Ordering:
    binding = _lower_keys(acme.get("eab"))
    root = str(acme.get("cacertificates", "")).partition(",")[0]
    texts = (acme.get("email", ""), acme.get("keytype", ""), root, binding.get("kid", ""), binding.get("hmacencoded", ""))
    return Ordering(str(resolver.get("entry")), int(resolver["port"]), *map(str, texts))


def _lower_keys(section: Any) -> dict[str, Any]:
    return {key.lower(): value for key, value in section.items()} if isinstance(section, dict) else {}


def _nested(pairs: Sequence[tuple[str, Any]]) -> dict[str, Any]:
    """``a.b=c`` -> {a: {b: c}}. Traefik reads names in any case, so a later one replaces an earlier one in any case."""
    root: dict[str, Any] = {}
    for name, value in pairs:
        parent = {"": root}
        key = ""
        for part in name.split("."):
            if not isinstance(parent.get(key), dict):
                parent[key] = {}
            parent = parent[key]
            key = next((known for known in parent if known.lower() == part.lower()), part)
        parent[key] = value
    return root


def _listed(value: Any) -> Any:
    """``{"a[0]": x, "a[1]": y}`` -> {a: [x, y]}, at every level."""
    if not isinstance(value, dict):
        return value
    found: dict[str, Any] = {}
    for key, member in value.items():
        if key.endswith("]"):
            name = next((known for known in found if known.lower() == key.partition("[")[0].lower()), key.partition("[")[0])
            earlier = found[name] if isinstance(found.get(name), list) else []
            found[name] = [*earlier, _listed(member)]
        else:
            found[key] = _listed(member)
    return found


def _text(document: Mapping[str, Any]) -> str:
    return f"{MARK}{json.dumps(document, indent=2)}\n"
