"""``@frozen`` gives what ``@dataclass(frozen=True)`` gives."""

from dataclasses import FrozenInstanceError, dataclass, field, replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.planner.frozen import frozen


def classes(decorate):
    """Classes with no field, one field, fields that are hidden or not compared, and inherited fields."""

    @decorate
    class Empty:
        pass

    @decorate
    class Host:
        name: object

    @decorate
    class Login(Host):
        password: object = field(repr=False)
        seen: object = field(compare=False)

    @decorate
    class Replica(Login):
        pass

    return (lambda *values: Empty(), lambda *values: Host(values[0]), Login, Replica)


OURS, PYTHONS = classes(frozen), classes(dataclass(frozen=True))
MADE = st.tuples(st.integers(0, len(OURS) - 1), st.tuples(*[st.sampled_from([0, "n1", ("n1",)])] * 3))


@given(MADE, MADE)
def test_equality_hash_and_text_are_those_of_a_dataclass(first, second):
    """So a password stays out of a log line, and a time stamp alone is no change."""

    def results(makers):
        one, other = (makers[kind](*values) for kind, values in (first, second))
        return one == other, one != other, one == first[1], hash(one), repr(one)

    assert results(OURS) == results(PYTHONS)


def test_a_field_cannot_be_changed():
    """``replace`` makes a changed copy."""
    login = OURS[2]("n1", "secret", 0)
    with pytest.raises(FrozenInstanceError):
        login.name = "n2"
    assert (login.name, replace(login, name="n2").name) == ("n1", "n2")


def test_a_method_of_the_class_is_kept():
    """A class may write its own text."""

    @frozen
    class Key:
        secret: str

        def __repr__(self):
            return "Key(hidden)"

    assert repr(Key("secret")) == "Key(hidden)"
