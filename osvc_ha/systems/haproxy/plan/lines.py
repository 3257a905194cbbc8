"""Lines and words that the checks of listeners and of Redis groups share. Pure."""

from __future__ import annotations

from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import STARTUP

# In every backend whose servers elect who is used, and in no other.
CUT = " on-marked-down shutdown-sessions"


def with_auth(recipe: str, auth: str) -> str:
    """A recipe with a mark where ``text_of`` puts the credentials, or without that line when there are none."""
    return recipe.replace("    @AUTH@\n", f"    @AUTH {auth}@\n" if auth else "").replace("@STARTUP@", f"@AUTH {STARTUP}{auth}@")


def every(config: Config, after_failure: int) -> str:
    """The pace for servers that elect who is used."""
    return f"inter {config.check_interval + config.slack}ms fastinter {max(1, after_failure)}ms downinter {config.check_interval}ms"


def default_server(words: str) -> str:
    """A line for all servers of a backend."""
    return f"    default-server {words.strip()}\n"
