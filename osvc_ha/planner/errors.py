"""The errors of osvc_ha. The class says what to do next; the message names the thing, the value and the way out.

``exit_code`` is what a command ends with (docs/cli.md).
"""

from __future__ import annotations


class HaError(Exception):
    """The base of all of them. found: the command's results until then, which ``--format json`` prints beside the error."""

    exit_code = 1
    found: dict[str, object] | None = None


class ConfigError(HaError):
    """A keyword, label, option or file is wrong. Nothing was changed."""

    exit_code = 2


class Unfit(ConfigError):
    """A value that a keyword or label cannot have: the end of the sentence ``<keyword>=<value> ...``, which the reader completes."""


class ObserveError(HaError):
    """The state could not be read. The status is then undef, never down."""

    exit_code = 3


class UnsafePlan(HaError):
    """The plan is dangerous and was refused. Nothing was changed."""

    exit_code = 4


class ApplyError(HaError):
    """A step failed. The message contains what the failing program printed."""

    exit_code = 5


class TimedOut(ApplyError):
    """A program has not ended in time, and was killed."""


class NotConverged(HaError):
    """All steps succeeded, but something is still to do."""

    exit_code = 6


# An error's `kind` in JSON.
KINDS = {ConfigError: "config", ObserveError: "observe", UnsafePlan: "unsafe", ApplyError: "apply", NotConverged: "not-converged"}
