"""What a call of the container engine can end with. A call that outlives its deadline raises TimedOut."""

from __future__ import annotations

from osvc_ha.planner.errors import ApplyError


class EngineError(ApplyError):
    """The engine has not done what it was asked. words: its own reason, for a caller that writes the sentence."""

    words = ""


class Absent(EngineError):
    """The engine has no such container, image, network or volume."""


class Unreachable(EngineError):
    """The engine does not run."""


class Refused(EngineError):
    """The engine has answered with any other error."""


def make_error(kind: type[EngineError], engine: str, what: str, words: str) -> EngineError:
    """Return an error with its message. what: a verb and its object."""
    remedy = "; check that it runs" if kind is Unreachable else ""
    error = kind(f"{engine} cannot {what}: {words}{remedy}")
    error.words = words
    return error
