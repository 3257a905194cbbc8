"""What Knot and BIND refuse becomes one sentence each, with the way out, and is never worked around."""

from __future__ import annotations

import time
from types import SimpleNamespace

import dns.message
import pytest

from osvc_ha.planner.errors import ApplyError, ObserveError
from tests.support.dns import dns_servers
from tests.support.dns.dns_servers import KEY
from tests.support.dns.dns_stage import create, provider, server, shown, sort

__all__ = ["server", "sort"]
POLICIES = {"knot": "    update-type: [A, TXT]\n", "bind": f"update-policy {{ grant {KEY} zonesub A TXT; }};"}


def both_refuse(ours, pattern):
    """A look and a write alike."""
    with pytest.raises(ObserveError, match=pattern):
        ours.listing()
    with pytest.raises(ApplyError, match=pattern):
        ours.write([create("n1", "A", "203.0.113.1")])


@pytest.mark.parametrize("algorithm", ["hmac-sha256", "hmac-sha512"])
def test_both_common_algorithms_sign(sort, algorithm):
    """A key of either kind writes and reads."""
    with dns_servers.dns_server(sort, keys={KEY: dns_servers.fresh_key(algorithm)}) as server:
        ours = provider(server)
        ours.write([create("n1", "A", "203.0.113.1")])
        assert shown(ours.listing()) == ["n1 A 203.0.113.1"]


def test_a_wrong_secret_is_named_as_such(server):
    """BADSIG: the key is known, its secret is another."""
    server.keys[KEY] = dns_servers.fresh_key()
    both_refuse(provider(server), r"has a different secret for the TSIG key osvc-ha \(hmac-sha256\): copy the key")


def test_an_unknown_key_is_named_as_such(server):
    """BADKEY: no such name, or another algorithm under that name."""
    server.keys["stranger"] = dns_servers.fresh_key()
    both_refuse(
        provider(server, tsig_key_file=str(server.key_file("stranger"))), r"does not know the TSIG key stranger \(hmac-sha256\).*\[BADKEY\]"
    )
    server.keys[KEY] = ("hmac-sha512", server.keys[KEY][1])
    both_refuse(provider(server), r"does not know the TSIG key osvc-ha \(hmac-sha512\)")


@pytest.mark.parametrize("seconds", [-3600, 3600])
def test_clocks_that_differ_are_both_named(server, monkeypatch, seconds):
    """BADTIME: how far apart they are, what each of them says, and how to set them."""
    monkeypatch.setattr(dns.message, "time", SimpleNamespace(time=lambda: time.time() + seconds))
    here = time.strftime("%Y-%m-%d %H:", time.gmtime(time.time() + seconds))
    there = time.strftime("%Y-%m-%d %H:", time.gmtime())
    both_refuse(
        provider(server), rf"clocks differ by 3(599|600|601) s \(300 s are allowed\): {here}.* here, {there}.* there; synchronise them"
    )


def test_unsigned_requests_are_refused_with_the_way_out(server):
    """No key at all: the sentence names every record once, and says what to allow."""
    ours = provider(server, tsig_key_file="")
    assert "allows no zone transfer for unsigned requests" in ours.listing().notes[0]
    with pytest.raises(ApplyError, match=r"^A n1\.example\.com, A n2\.example\.com: .*allow.* unsigned requests") as caught:
        ours.write([create("n1", "A", "203.0.113.1"), create("n2", "A", "203.0.113.2")])
    assert str(caught.value).count("unsigned requests") == 1


def test_a_zone_that_was_removed_is_said(server):
    """The server lives and knows nothing of the zone any more."""
    ours = provider(server)
    ours.write([create("n1", "A", "203.0.113.1")])
    ours.listing()
    server.zones = ("example.org",)
    server.restart()
    both_refuse(ours, r"is not the primary of the zone.*zone's name on that server")


def test_a_name_outside_of_the_zone_is_never_sent(server):
    """One stray name must not have the whole message refused (NOTZONE)."""
    ours = provider(server)
    stray = create("n1", "A", "203.0.113.1")
    stray = type(stray)(stray.do, type(stray.record)("n1.example.org", "A", "203.0.113.1", 60))
    with pytest.raises(ApplyError, match=r"A n1\.example\.org: is not in the zone example\.com"):
        ours.write([stray, create("n1", "A", "203.0.113.1"), create("a._osvc-ha", "A", "203.0.113.1")])
    assert shown(ours.listing()) == ["n1 A 203.0.113.1"]


def test_c5_what_the_server_lets_nobody_write_does_not_stop_the_rest(sort):
    """A policy that allows some types only: the others are named with the server's word."""
    with dns_servers.dns_server(sort, policy=POLICIES[sort]) as server:
        ours = provider(server)
        with pytest.raises(ApplyError, match=r"AAAA n1\.example\.com: .*(REFUSED|NOTAUTH|BADKEY)") as caught:
            ours.write([create("n1", "AAAA", "2001:db8::1"), create("n2", "A", "203.0.113.2"), create("n3", "A", "203.0.113.3")])
        assert "n2" not in str(caught.value)
        assert shown(ours.listing()) == ["n2 A 203.0.113.2", "n3 A 203.0.113.3"]
