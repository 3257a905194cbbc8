"""Asks several nodes at once, so that their time-outs do not add up."""

from __future__ import annotations

from collections.abc import Callable, Iterable
lazy from concurrent.futures import ThreadPoolExecutor
lazy from contextvars import copy_context


def of_each[KeyT, ResultT](ask: Callable[[KeyT], ResultT], nodes: Iterable[KeyT], at_once: int = 0) -> dict[KeyT, ResultT]:
    """Return each node's answer, in the given order. ``ask`` needs a deadline of its own. at_once: not all of them."""
    asked = tuple(nodes)
    with ThreadPoolExecutor(at_once or len(asked) or 1) as pool:
        answers = [pool.submit(copy_context().run, ask, node) for node in asked]
        return {node: answer.result() for node, answer in zip(asked, answers)}


def run_together(*steps: Callable[[], object]) -> None:
    """Do these steps at once. An error is raised when all of them have ended."""
    of_each(lambda step: step(), steps)
