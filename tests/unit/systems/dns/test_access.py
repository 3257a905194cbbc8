"""What `init --domain` does at Cloudflare, and which records its service writes."""

import pytest

from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.dns.client.access import choose_records, name_provider, try_writing


def try_token(lab):
    try_writing({**name_provider("example.com", "", lab.token_file), "api_url": lab.double.url, "runtime_dir": str(lab.folder)}, Host())


def test_a_good_token_leaves_no_record(lab):
    """It has made one, and deleted it."""
    try_token(lab)
    assert lab.calls().count("POST batch") == 2 and not lab.provider().listing().others


def test_a_token_that_may_only_read_is_refused(lab):
    """The error names the right, and not the token."""
    token = lab.double.add_token(("Zone:Read", "DNS:Read"))
    lab.give(token)
    with pytest.raises(HaError, match="DNS:Edit") as refused:
        try_token(lab)
    assert token.secret not in str(refused.value)


@pytest.mark.parametrize(("first", "allows"), [("192.168.1.1", "true"), ("93.184.216.1", "false")])
def test_private_addresses_are_written_only_where_no_node_has_another(first, allows):
    """A private one beside public ones would lose its share of the visitors."""
    nodes = {name: Node(name, True, False, {"osvc_ha_public_address": at}) for name, at in {"a": first, "b": "192.168.1.2"}.items()}
    assert choose_records(Cluster("id", "lab", "a", nodes, {}))["allow_private"] == allows
