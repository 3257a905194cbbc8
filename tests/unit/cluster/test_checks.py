"""The table of check types, against the labels that name them. The lists in docs/ are generated from it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from osvc_ha.cluster.checks import CHECKS, Check
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.types import Cluster


def env(check: Check, **more: str) -> dict[str, str]:
    """Labels that ask for a listener with this check."""
    asked = {"enable": "true", "port": "1234", "target_port": "1235", "check": check.choice, **more}
    return {f"osvc.l4.{option}": value for option, value in asked.items()}


@pytest.mark.parametrize("check", CHECKS.values(), ids=lambda check: check.name)
def test_every_type_can_be_asked_for(make_cluster: Callable[..., Cluster], check: Check) -> None:
    """The label takes each row's name, and the listener asks at the row's own port, else at the service's."""
    (listener,) = discover(make_cluster({"prod/svc/a": {"env": {**env(check), "osvc.l4.auth": "/login"}}})).listeners
    assert (listener.check, listener.http_path) == (check, "/path" if check.takes_path else "")
    assert listener.check_port == (check.port or 1235)


@pytest.mark.parametrize("check", CHECKS.values(), ids=lambda check: check.name)
@pytest.mark.parametrize(
    ("option", "why"),
    [
        ("send_proxy", "its protocol has no PROXY header"),
        ("check_tls", "HAProxy cannot make that check over TLS"),
    ],
)
def test_h16_what_a_protocol_cannot_do_is_refused(make_cluster: Callable[..., Cluster], check: Check, option: str, why: str) -> None:
    """A PROXY header or TLS that the server would not understand closes the listener, with a reason."""
    found = discover(make_cluster({"prod/svc/a": {"env": env(check, **{option: "true"})}}))
    if check.proxy if option == "send_proxy" else check.tls:
        assert len(found.listeners) == 1 and found.problems == ()
    else:
        assert found.listeners == ()
        message = f"service prod/svc/a: osvc.l4.{option}=true does not work with the {check.name} check: {why}"
        assert [one.message for one in found.problems] == [message]


@pytest.mark.parametrize(
    ("check", "host", "why"),
    [("repmgr", "", "set osvc.l4.auth"), ("patroni", "db.example.com", "among the service's nodes"), ("tcp", "a b", "target_host=")],
)
def test_a_listener_that_could_not_check_its_servers_stays_closed(make_cluster, check, host, why) -> None:
    """Without the login that its check needs, or with a server outside that does not fit."""
    labels = {**env(CHECKS[check]), **({"osvc.l4.target_host": host} if host else {})}
    found = discover(make_cluster({"prod/svc/a": {"env": labels}}))
    assert not found.listeners and why in found.problems[0].message
