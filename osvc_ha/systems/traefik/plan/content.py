"""What goes into the file: the routes that the labels ask for, as far as this node's Traefik can serve them. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.systems.traefik.state import UP, Actual, Desired, Known, Refusal, Route, Version, View, contents_of, mentioned_in

from .guards import decide, of_other_routers, of_routes, of_strange_nodes, verdict_of


class Content(NamedTuple):
    """Holds the content of the generated file.

    known: what the file remembers of Traefik's API. notes: the routes that are dropped, closed, or kept in spite of a mistake.
    """

    routes: tuple[Route, ...]
    refusals: tuple[Refusal, ...]
    known: Known
    notes: tuple[str, ...]


def content(actual: Actual, desired: Desired, version: Version) -> Content:
    """Return the content of the file. While the API does not answer, what it said last still holds."""
    kept = tuple(_kept(actual, desired))
    stays = (f"{path}: its last good routes stay until this is fixed" for path in dict.fromkeys(route.path for route in kept))
    asked, doubles = _without_doubles((*desired.routes, *kept))
    view = actual.view
    known = contents_of(actual.text).known if desired.api else Known()
    routes, neutral = _judged(asked, desired, view, known)
    known = Known(view.entry_points if view else known.entry_points, neutral, known.refusals)
    sources = tuple(sorted({actual.sources.get(node, desired.own) for node in desired.addresses}))
    decided = decide(routes, desired, known, sources, version)
    ours = tuple(of_routes(decided.routes, decided.passable))
    strange, distrusted = of_strange_nodes(decided.passable, desired)
    unforeseen: list[str] = []
    if view is not None:
        others, unforeseen = of_other_routers(view, ours, decided.routes, desired)
        known = known._replace(refusals=tuple(others))
    notes = (*stays, *doubles, *decided.notes, *distrusted, *unforeseen, *(_not_served(view, decided.routes, desired) if view else ()))
    return Content(decided.routes, (*ours, *strange, *known.refusals), known, tuple(dict.fromkeys(notes)))


def _kept(actual: Actual, desired: Desired) -> Iterator[Route]:
    """Yield the last good routes of the services with a mistake in their labels."""
    asked = {(route.path, route.name) for route in desired.routes}
    for route in contents_of(actual.text).routes if desired.wrong else ():
        if route.path in desired.wrong and (route.path, route.name) not in asked:
            yield replace(route, nodes=desired.wrong[route.path], here=desired.here.get(route.path, ""))


def _without_doubles(routes: Iterable[Route]) -> tuple[list[Route], list[str]]:
    """Return one service for each rule: the first by path. Traefik would choose one of two by chance, and anew at each reload."""
    first: dict[tuple[str, tuple[str, ...]], str] = {}
    found = []
    problems = []
    for route in sorted(routes, key=lambda route: (route.path, route.name)):
        taken = first.setdefault((route.rule.replace(" ", ""), route.entry_points), route.path)
        if taken == route.path:
            found.append(route)
        else:
            problems.append(f"{route.path}: {taken} has the same rule, {route.rule}, and comes first; choose another")
    return found, problems


def _judged(routes: Sequence[Route], desired: Desired, view: View | None, known: Known) -> tuple[list[Route], tuple[str, ...]]:
    """Return the routes with the guards among the middlewares that their own labels do not define, and the names of the other ones."""
    table = {**desired.middlewares, **view.middlewares} if view else desired.middlewares
    guards: dict[str, str] = {}
    for name in {name for route in routes for name in route.foreign}:
        verdict = verdict_of((name,), table, desired.neutral if view else (*desired.neutral, *known.neutral))
        guards[name] = verdict.guard or (f"the allow list {shown(name)} reads the client's address" if verdict.allow else "")
    found = []
    for route in routes:
        guard = "" if route.guard else next(filter(None, map(guards.get, route.foreign)), "")
        found.append(replace(route, guard=guard) if guard else route)
    return found, tuple(sorted(name for name, guard in guards.items() if not guard))


def _not_served(view: View, routes: Sequence[Route], desired: Desired) -> Iterator[str]:
    """Yield the routers of the containers here that Traefik does not build, and those whose connections another router keeps here."""
    passing = [route for route in routes if route.passed and not route.here]
    ended = {
        (name, at): router.name
        for router in view.routers
        if passing and router.tls
        for name in mentioned_in(router.rule)
        for at in router.entry_points
    }
    for route in passing:
        at = route.via.name if route.via else desired.settings.entry_point
        for name in route.passed:
            if (name, at) in ended:
                yield (
                    f"{route.path}: the router {route.name} is not offered through this node: {shown(ended[name, at])} has {name}, too, "
                    "so its connections end here; give it a name of its own"
                )
    for route in routes:
        words = view.refused.get(f"{route.name}@docker") if route.here == UP else None
        if words:
            yield f"{route.path}: Traefik refuses the router {route.name} of its container here: {words}"
