"""Keeps a function's answer about one reading of the cluster. Pure: a Cluster never changes, and comparing two would cost too much."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, TypeVar, cast

from osvc_ha.cluster.types import Cluster

F = TypeVar("F", bound=Callable[..., Any])


def keep_last_answer(function: F) -> F:
    """Call a function again only for another Cluster object, which is its first argument, or for other values. Any thread may call."""
    last: tuple[Cluster, tuple[object, ...], object] | None = None

    @wraps(function)
    def answer(cluster: Cluster, *values: object) -> object:
        nonlocal last
        known = last
        if known is None or known[0] is not cluster or known[1] != values:
            known = last = cluster, values, function(cluster, *values)
        return known[2]

    return cast(F, answer)
