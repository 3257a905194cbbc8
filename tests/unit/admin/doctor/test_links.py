"""The doctor compares the links with the agent's timers and with the MTU."""

import pytest

from osvc_ha.admin.doctor.facts import Links
from osvc_ha.cluster.links import Link
from osvc_ha.cluster.timers import Heartbeat
from osvc_ha.plugins.findings import Verdict


def links(round_trip, **too_large):
    return Links((Link("n2", round_trip, 20, 0),), too_large)


@pytest.mark.parametrize(("found", "words"), [(links(30.0, n2=1500), "1500 bytes do not reach n2"), (links(300.0), "250 ms")])
def test_a_bad_link_is_a_warning(spoilt, finding, found, words):
    """It names the node and the figure."""
    said = finding("links", spoilt(links=found))
    assert said.verdict is Verdict.WARN and words in said.found


def test_short_timers_suit_near_nodes_only(spoilt, finding):
    """The fix leaves room for one lost packet."""
    short = {"heartbeats": {"hb#1": Heartbeat(timeout=3.0, interval=1.0)}}
    assert finding("links", spoilt(short, links=links(0.3))).verdict is finding("links", spoilt(links=links(200.0))).verdict is Verdict.OK
    assert finding("links", spoilt(short, links=links(200.0))).fix.endswith("'hb#1.timeout=4s'")
