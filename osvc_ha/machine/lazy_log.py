"""A logger for the modules of a status check. Such a check seldom logs, and importing ``logging`` is a twentieth of its cost."""

from __future__ import annotations

from collections.abc import Callable
lazy import logging


class LazyLog:
    """Stands for ``logging.getLogger(name)``, and imports ``logging`` at its first use."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __getattr__(self, level: str) -> Callable[..., None]:
        method: Callable[..., None] = getattr(logging.getLogger(self.name), level)
        return method
