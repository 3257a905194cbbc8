"""Reads the files that keywords name: the password, the settings, and the certificates."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.certificates import ca_trouble, is_signed_with_ed25519, refuse_unfit
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import one_line, read_password, trouble
from osvc_ha.planner.errors import ConfigError, HaError, Unfit
from osvc_ha.planner.secrecy import in_document
from osvc_ha.planner.values import at
from osvc_ha.plugins.settings_files import read_sections
from osvc_ha.systems.patroni.config import DATA, ETCD_CA, ETCD_CERT, IMAGE, TLS_CA, TLS_CERT, YML, Config
from osvc_ha.systems.patroni.state import Given
from osvc_ha.systems.patroni.state.parameters import MAPS, RULES
from osvc_ha.systems.patroni.state.rendering import MARK

SECTIONS = ("bootstrap", "citus", "ctl", "log", "postgresql", "restapi", "tags", "watchdog")
VALUES = ("namespace", "thread_pool_size", "thread_stack_size")
BELOW = ("bootstrap.dcs", "bootstrap.dcs.postgresql", "bootstrap.dcs.postgresql.parameters", "postgresql.parameters")
# What the plans rest on -> the keyword for it.
RESERVED = {
    "postgresql.data_dir": "directory",
    "postgresql.bin_dir": "programs",
    "postgresql.connect_address": "port",
    "restapi.connect_address": "rest_port",
    "bootstrap.dcs.synchronous_mode": "synchronous",
    **{f"bootstrap.dcs.{name}": name for name in ("ttl", "loop_wait", "retry_timeout")},
}
ABSENT = object()


def read_given(config: Config, host: Host, address: str = "") -> Given:
    """Read the settings and secrets.

    After a mistake in them, the settings are those that Patroni runs with: a stop has to find the cluster all the same.
    address: what a new certificate is checked for.
    """
    root = ""
    try:
        root = config.etcd_root and one_line(_text("etcd_root", config.etcd_root, host))
        found = trouble("password_file", config.password_file, host)
        if found:
            raise ConfigError(found)
        etcd = ((ETCD_CA, "etcd_ca", config.etcd_ca), (ETCD_CERT, "etcd_cert", config.etcd_cert)) if config.etcd_ca else ()
        named = (*etcd, (TLS_CA, "tls_ca", config.tls_ca), (TLS_CERT, "tls_cert", config.tls_cert))
        copies = {name: _text(keyword, file, host) for name, keyword, file in named if file}
        if address and config.launch:
            _refuse_unfit(config, copies, address, host)
        _refuse_other_owner(config)
        password = read_password(config.password_file, host)
    except HaError as error:
        return Given(settings=in_force(config, host), trouble=str(error), etcd_root=root)
    try:
        return Given(password, _settings(config, host), copies, etcd_root=root)
    except HaError as error:
        return Given(settings=in_force(config, host), trouble=str(error), only_settings=True, etcd_root=root)


def _refuse_other_owner(config: Config) -> None:
    """Members with an image have other roles and another uid than those from packages, so data cannot change between the two."""
    data = config.file(DATA)
    if not os.path.isdir(data):
        return
    if not config.image and os.path.exists(config.file(IMAGE)):
        raise ConfigError(f"{data} was served by an image; name it again in the keyword image")
    if config.image and (owner := str(data.stat().st_uid)) != config.user:
        back = f"set the keyword uid to {owner}" if os.path.exists(config.file(IMAGE)) else "remove the keyword image"
        raise ConfigError(f"{data} belongs to uid {owner}, and image={config.image} would run as {config.user}; {back}")


def _refuse_unfit(config: Config, copies: dict[str, str], address: str, host: Host) -> None:
    """Only files that differ from Patroni's copies are checked, because that is slow."""
    new = {name for name, text in copies.items() if host.read(config.file(name), lossy=True) != f"{MARK}{text}\n"}
    for name, keyword, file in ((ETCD_CA, "etcd_ca", config.etcd_ca), (TLS_CA, "tls_ca", config.tls_ca)):
        if name in new and (found := ca_trouble(keyword, file)):
            raise ConfigError(found)
    try:
        if TLS_CERT in new:
            text = copies[TLS_CERT]
            refuse_unfit(text, "", address, config.tls_ca)
            # SCRAM binds a login to the certificate by a hash, and Ed25519 names none.
            if is_signed_with_ed25519(text):
                raise Unfit("is signed with Ed25519, with which libpq cannot log in; get one from a CA with an RSA or ECDSA key")
    except Unfit as error:
        raise ConfigError(f"tls_cert={config.tls_cert}: {error}") from error


def in_force(config: Config, host: Host) -> dict[str, Any]:
    """Return our patroni.yml; {} when there is none."""
    with suppress(ValueError, TypeError):
        return _noted(dict(json.loads((host.read(config.file(YML), lossy=True) or "").removeprefix(MARK))))
    return {}


def _noted(document: dict[str, Any]) -> dict[str, Any]:
    note(*(secret for _, secret in in_document(document)))
    return document


def _text(keyword: str, file: str, host: Host) -> str:
    text = host.read(Path(file))
    if text is None:
        way = "start etcd on this node first, or copy it from one of etcd's nodes" if "etcd" in keyword else "put it on every node"
        if keyword == "etcd_root":
            way += "; for an etcd with logins=false, empty etcd_root, and name its member.pem in etcd_cert"
        raise ConfigError(f"{keyword}={file}: no such file; {way}")
    return text


def _settings(config: Config, host: Host) -> dict[str, Any]:
    if not config.settings:
        return {}
    who = f"settings={config.settings}"
    found = read_sections("settings", config.settings, "patroni.yml", host)
    for key in found.keys() - {*SECTIONS, *VALUES}:
        raise ConfigError(f"{who}: {key!r} cannot be set here; known are {', '.join((*SECTIONS, *VALUES))}")
    for path in (*SECTIONS, *BELOW):
        if at(found, path, ABSENT) is not ABSENT and not isinstance(at(found, path, ABSENT), dict):
            raise ConfigError(f"{who}: {path} is no section; indent its keys below it, or remove it")
    for path in (*RULES, MAPS, "postgresql.pg_hba"):
        lines = at(found, path) or []
        if not isinstance(lines, list) or not all(isinstance(line, str) for line in lines):
            raise ConfigError(f"{who}: {path} is no list of lines; begin each with a dash")
    for path, keyword in RESERVED.items():
        if at(found, path, ABSENT) is not ABSENT:
            raise ConfigError(f"{who}: {path} cannot be set here; use the keyword {keyword}")
    return _noted(found)
