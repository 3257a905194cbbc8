"""``@frozen``: a frozen dataclass that is quicker to define.

An agent starts a new process for each status and each action, and ``dataclass`` compiles six methods for each class in it. That is
much of the time of importing a driver. Here ``==``, ``hash`` and ``repr`` are ordinary functions, which give the same results.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Type, TypeVar

if TYPE_CHECKING:
    from typing_extensions import dataclass_transform
else:

    def dataclass_transform(**options: object) -> Callable[[T], T]:
        """Only mypy reads it, and the agent's Python may not have it."""
        return lambda function: function


T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(cls: Type[T]) -> Type[T]:
    """Like ``@dataclass(frozen=True)``, with a field's ``compare`` and ``repr``."""
    made: Any = dataclass(frozen=True, eq=False, repr=False)(cls)
    compared = _values([one.name for one in fields(made) if one.compare])
    shown = [one.name for one in fields(made) if one.repr]

    def __eq__(self: T, other: object) -> Any:
        return compared(self) == compared(other) if other.__class__ is self.__class__ else NotImplemented

    def __hash__(self: T) -> int:
        return hash(compared(self))

    def __repr__(self: T) -> str:
        return f"{type(self).__qualname__}({', '.join(f'{name}={getattr(self, name)!r}' for name in shown)})"

    for method in (__eq__, __hash__, __repr__):
        if method.__name__ not in vars(cls):
            setattr(cls, method.__name__, method)
    return cls


def _values(names: list[str]) -> Callable[[object], object]:
    # attrgetter is faster, but gives a tuple only for several names.
    return attrgetter(*names) if len(names) > 1 else lambda one: tuple(getattr(one, name) for name in names)
