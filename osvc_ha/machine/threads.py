"""Threads that work for whoever has made them. The node process tells by the context whose log a line belongs to."""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Callable
from functools import partial
from typing import Any


class Thread(threading.Thread):
    """Runs in a copy of its maker's context."""

    def __init__(self, target: Callable[..., object] | None = None, **options: Any) -> None:
        super().__init__(target=target, **options)
        # In place of the method, so that a subclass may have its own.
        self.run = partial(contextvars.copy_context().run, self.run)  # type: ignore[method-assign]
