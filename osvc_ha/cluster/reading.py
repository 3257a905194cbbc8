"""Reading JSON of other programs. An error names a required field that is missing; unknown fields are ignored. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from osvc_ha.cluster.types import Instance, Sections, full_path
from osvc_ha.planner.errors import ObserveError

# Of OpenSVC's objects, only these have instances that are up or down.
ACTORS = frozenset({"svc", "vol"})
# Bytes of a snapshot or status file. This is enough for 100,000 services on three nodes.
LARGEST = 100_000_000
# Bytes of memory that parsing may take, and what it takes for each object or list and for each further value.
HEAVIEST = 600_000_000
PER_CONTAINER = 200
PER_VALUE = 70

Known = dict[tuple[Any, ...], Instance]


def refuse_large(size: int, what: str) -> None:
    """Raise ObserveError for more than LARGEST bytes: parsing takes up to twelve times as much memory."""
    if size > LARGEST:
        raise ObserveError(f"{what}: {size // 1_000_000} MB are too many, the limit is {LARGEST // 1_000_000} MB; is it a snapshot?")


def refuse_heavy(text: str, what: str) -> None:
    """Raise ObserveError for JSON with so many small values that parsing it would take most of a gigabyte."""
    if (text.count("{") + text.count("[")) * PER_CONTAINER + text.count(",") * PER_VALUE > HEAVIEST:
        raise ObserveError(f"{what}: has so many values that they need more than {HEAVIEST // 1_000_000} MB of memory; is it a snapshot?")


def parse_json(text: str | bytes, what: str) -> dict[str, Any]:
    """Return a JSON object from text or bytes. ObserveError with ``what`` it is and the mistake."""
    if not text.strip():
        raise ObserveError(f"{what}: empty; was the writer interrupted?")
    try:
        document = json.loads(text.decode("utf-8") if isinstance(text, bytes) else text)
    except UnicodeDecodeError as error:
        raise ObserveError(f"{what}: byte {error.start} is not UTF-8") from error
    except json.JSONDecodeError as error:
        cut = error.pos >= len(text.rstrip()) or error.msg.startswith("Unterminated string")
        where = "truncated" if cut else "not JSON"
        raise ObserveError(f"{what}: {where} at line {error.lineno}, column {error.colno}: {error.msg}") from error
    except RecursionError as error:
        raise ObserveError(f"{what}: nested too deeply for a status") from error
    except ValueError as error:
        # Python converts no number of more than 4300 digits.
        raise ObserveError(f"{what}: contains a number with thousands of digits") from error
    if not isinstance(document, dict):
        raise ObserveError(f"{what}: a JSON object is expected, not {kind_of(document)}")
    return document


def kind_of(value: object) -> str:
    """Return JSON's name for a value's type."""
    words = {dict: "an object", list: "a list", str: "a string", bool: "a boolean", int: "a number", float: "a number", type(None): "null"}
    return words.get(type(value), type(value).__name__)


def section(document: Mapping[str, Any], where: str, key: str) -> Mapping[str, Any]:
    """Return the JSON object at ``key``. ObserveError when it is missing or of another type. where: the path of ``document``."""
    if key not in document:
        raise ObserveError(f"{_at(where, key)} is missing")
    value = document[key]
    if not isinstance(value, Mapping):
        raise ObserveError(f"{_at(where, key)} should be an object, not {kind_of(value)}")
    return value


def some(document: Mapping[str, Any], where: str, key: str) -> Mapping[str, Any]:
    """Read a section like ``section``, where absent and null mean empty."""
    return {} if document.get(key) is None else section(document, where, key)


def choose_name(document: Mapping[str, Any], plural: str) -> str:
    """Return the key of a map in an agent's status. Agent 3 names it in the singular since its release, and its candidates did not."""
    singular = plural.removesuffix("s")
    return singular if singular in document else plural


def text_at(document: Mapping[str, Any], where: str, key: str) -> str:
    """Return the string at ``key``; ObserveError when it is missing or of another type."""
    if key not in document:
        raise ObserveError(f"{_at(where, key)} is missing")
    value = document[key]
    if not isinstance(value, str):
        raise ObserveError(f"{_at(where, key)} should be a string, not {kind_of(value)}")
    return value


def names_at(document: Mapping[str, Any], where: str, key: str) -> tuple[str, ...]:
    """Return the list of strings at ``key``; ObserveError when it is missing or of another type."""
    if key not in document:
        raise ObserveError(f"{_at(where, key)} is missing")
    value = document[key]
    if not isinstance(value, list) or not all(isinstance(name, str) for name in value):
        raise ObserveError(f"{_at(where, key)} should be a list of names")
    return tuple(value)


def strings(values: Mapping[str, Any]) -> dict[str, str]:
    """Return a section or label set as strings; null is empty. Both agents answer some values as numbers or booleans."""
    return {str(key): value if type(value) is str else _text(value) for key, value in values.items()}


def _text(value: object) -> str:
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def sections_by_path(configs: Mapping[str, Sections]) -> dict[str, dict[str, dict[str, str]]]:
    """Return the object configs under full paths, every value a string; a section that is not an object is left out."""
    return {
        full_path(path): {name: strings(keys) for name, keys in sections.items() if isinstance(keys, Mapping)}
        for path, sections in configs.items()
    }


def actor_path(path: str) -> str:
    """Return the full path of a service or volume, empty for any other object, such as the cluster's own config."""
    full = full_path(path)
    return full if path != "cluster" and full.split("/")[1] in ACTORS else ""


def preferred(scope: Iterable[str], config: Sections, cluster_nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Return the scope in the order of the object's own ``nodes``, the placement preference.

    Agent 2.1 reports the scope sorted by name (monitor.py, update_services_config), and so without the preference. Nodes that the
    config names in another way (a selector, drpnodes) follow in the agent's order.
    """
    reported = tuple(scope)
    written = config.get("DEFAULT", {}).get("nodes", "").replace("{env.nodes}", config.get("env", {}).get("nodes", ""))
    wanted = written.replace("{clusternodes}", " ".join(cluster_nodes)).split()
    members = set(reported)
    return tuple(dict.fromkeys([*(name for name in wanted if name in members), *reported]))


def is_provisioned(value: object) -> bool | None:
    """Return the agents' values: true, "true" and "n/a" (nothing to provision) are True, "mixed" and "part provisioned" None."""
    if isinstance(value, str):
        return None if value.startswith(("mix", "part")) else not value.startswith("false")
    return value is not False


def read_order(monitor: Mapping[str, Any]) -> str:
    """Return the order for the whole service that an instance's monitor holds, such as "purged"; "" without one."""
    order = str(monitor.get("global_expect") or "")
    return "" if order in ("init", "none") else order


def instance_of(
    known: Known,
    where: str,
    node: str,
    avail: Any,
    overall: Any,
    frozen: bool,
    provisioned: Any,
    state: Any,
    order: str,
    stopped: bool = False,
) -> Instance:
    """Return one report as an Instance.

    Equal ones share it: a thousand services on ten nodes have ten thousand reports, nearly all equal.
    """
    key = (node, avail, overall, frozen, provisioned, state, order, stopped)
    try:
        found = known.get(key)
    except TypeError as error:
        raise ObserveError(f"{where}: avail, overall, provisioned and the monitor's state should be plain values") from error
    if found is None:
        if not isinstance(avail, str):
            raise ObserveError(f"{_at(where, 'avail')} should be a string, not {kind_of(avail)}")
        removing = order in ("purged", "unprovisioned")
        found = Instance(node, avail, str(overall or ""), frozen, is_provisioned(provisioned), str(state or ""), removing, order, stopped)
        known[key] = found
    return found


def _at(where: str, key: str) -> str:
    return f"{where}{key}" if where.endswith(" ") else f"{where}.{key}"
