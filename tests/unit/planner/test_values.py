"""Values that people write: every spelling of one value is read as that value, and what is none is refused."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import address, endpoint, host, joined, network, same_host, truth


@pytest.mark.parametrize(("text", "value"), [("true", True), (" Yes ", True), ("ON", True), ("1", True), ("False", False), ("no", False)])
def test_a_switch_in_every_usual_spelling(text: str, value: bool) -> None:
    """OpenSVC, YAML and people each have their own."""
    assert truth(text) is value


@pytest.mark.parametrize("text", ["", "tru", "2", "enabled"])
def test_what_is_no_switch_is_refused(text: str) -> None:
    """A misspelt false is not false."""
    with pytest.raises(ConfigError, match="^is neither true nor false$"):
        truth(text)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("DB.Example.COM.", "db.example.com"),
        ("my_container", "my_container"),
        ("10.0.0.1", "10.0.0.1"),
        ("[2001:DB8:0:0::1]", "2001:db8::1"),
        ("::ffff:10.0.0.1", "10.0.0.1"),
    ],
)
def test_a_host_has_one_spelling(text: str, value: str) -> None:
    """Servers answer with another one than was written."""
    assert host(text) == value
    assert same_host(text, value)


@pytest.mark.parametrize("text", ["", ".", "a..b", "-a", "a-", "a b", "10.0.0.256", "a" * 64, "*.a", "ä.example"])
def test_what_is_no_host_is_refused(text: str) -> None:
    """Also what only looks like an address."""
    with pytest.raises(ConfigError, match="^is neither a host name"):
        host(text)


def test_a_star_only_where_it_means_something() -> None:
    """In front of a name, where the caller takes it."""
    assert host("*.Example.com.", wildcard=True) == "*.example.com"
    with pytest.raises(ConfigError):
        host("a.*.com", wildcard=True)


@pytest.mark.parametrize(
    ("text", "port", "found"),
    [
        ("n1:6379", 0, ("n1", 6379)),
        ("n1", 53, ("n1", 53)),
        ("[::1]:53", 0, ("::1", 53)),
        ("[::1]", 53, ("::1", 53)),
        ("2001:db8::1", 53, ("2001:db8::1", 53)),
    ],
)
def test_an_endpoint(text: str, port: int, found: tuple[str, int]) -> None:
    """With its port, or with the usual one."""
    assert endpoint(text, port) == found


@pytest.mark.parametrize("text", ["n1", "n1:", "n1:0", "n1:65536", "n1:x", "::1", ":53"])
def test_what_is_no_endpoint_is_refused(text: str) -> None:
    """No port, and no other was meant."""
    with pytest.raises(ConfigError):
        endpoint(text)


@given(st.ip_addresses(), st.integers(1, 65535))
def test_an_endpoint_is_read_as_it_is_written(found: object, port: int) -> None:
    """Any address, either family."""
    name = address(str(found).partition("%")[0])
    assert endpoint(joined(name, port)) == (name, port)


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("10.0.0.0/8", "10.0.0.0/8"),
        ("10.0.0.0/255.0.0.0", "10.0.0.0/8"),
        ("10.0.0.7/32", "10.0.0.7/32"),
        ("2001:DB8:0::/48", "2001:db8::/48"),
        ("10.0.0.7", "10.0.0.7"),
        ("0.0.0.0/0", "0.0.0.0/0"),
    ],
)
def test_a_network_has_one_spelling(text: str, found: str) -> None:
    """With the length of its mask; one address is itself."""
    assert network(text) == found


@pytest.mark.parametrize("text", ["", "/", "10.0.0.0/", "10.0.0.0/33", "10/8", "lan", "10.0.0.0/8/8", "::/129"])
def test_what_is_no_network_is_refused(text: str) -> None:
    """Also half of one."""
    with pytest.raises(ConfigError, match="^is neither an IP address nor a network"):
        network(text)


def test_an_address_with_a_wider_mask_is_not_guessed() -> None:
    """10.0.0.7/8 is one client or sixteen million."""
    with pytest.raises(ConfigError, match=r"write 10\.0\.0\.0/8 for all of them, or 10\.0\.0\.7$"):
        network("10.0.0.7/8")
