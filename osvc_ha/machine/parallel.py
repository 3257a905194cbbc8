"""Asks several nodes at once, so that their time-outs do not add up."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Dict, TypeVar

KeyT = TypeVar("KeyT")
ResultT = TypeVar("ResultT")


def of_each(ask: Callable[[KeyT], ResultT], nodes: Iterable[KeyT], at_once: int = 0) -> Dict[KeyT, ResultT]:
    """Return each node's answer, in the given order. ``ask`` needs a deadline of its own. at_once: not all of them."""
    # Not at the top: the status of a system on one node does not need it.
    from concurrent.futures import ThreadPoolExecutor
    from contextvars import copy_context

    asked = tuple(nodes)
    with ThreadPoolExecutor(at_once or len(asked) or 1) as pool:
        answers = [pool.submit(copy_context().run, ask, node) for node in asked]
        return {node: answer.result() for node, answer in zip(asked, answers)}


def run_together(*steps: Callable[[], object]) -> None:
    """Do these steps at once. An error is raised when all of them have ended."""
    of_each(lambda step: step(), steps)
