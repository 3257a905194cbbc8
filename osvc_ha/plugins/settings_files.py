"""Reads the YAML file that a store's keyword names."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

lazy import yaml

from osvc_ha.host import Host
from osvc_ha.planner import yaml_checks
from osvc_ha.planner.errors import ConfigError, Unfit


def read_sections(keyword: str, file: str, form: str, host: Host) -> dict[str, Any]:
    """Return the file as JSON would hold it. form: the server's own file, for a refusal. ConfigError for a mistake."""
    who = f"{keyword}={file}"
    text = host.read(Path(file))
    if text is None:
        raise ConfigError(f"{who}: no such file; put it on every node")
    try:
        yaml_checks.refuse_unfit(text, lambda whole: yaml.compose(whole, yaml.SafeLoader))
        found = json.loads(json.dumps(yaml.safe_load(text) or {}, default=str))
    except Unfit as error:
        raise ConfigError(f"{who}: {error}") from None
    except (yaml.YAMLError, ValueError, TypeError, LookupError, AttributeError, RecursionError) as error:
        # YAML's own message quotes the line, which may hold a password.
        mark = getattr(error, "problem_mark", None)
        raise ConfigError(f"{who}: is no valid YAML; fix {f'line {mark.line + 1}' if mark else 'it'}") from None
    if not isinstance(found, dict):
        raise ConfigError(f"{who}: has no sections; write it as a part of {form}")
    return found
