"""ACME's store when the CA changes, and the pauses between failed orders."""

import base64
import json
from contextlib import suppress

import pytest

from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.traefikd import SYSTEM
from osvc_ha.systems.traefikd.state import CERTIFICATE, MARK, Actual, Given
from tests.support.inputs.dated_certificates import issue

CLUSTER = Cluster("", "", "n1", {"n1": Node("n1", True)}, {})
KEYWORDS = {"domain": "example.com", "acme_provider": "rfc2136", "acme_email": "ops@example.com", "engine": "none"}


def make_section(ca, *issuers):
    entries = [{"certificate": base64.b64encode(issue("shop", 80, issuer).encode()).decode()} for issuer in issuers]
    return {"Account": {"Registration": {"uri": f"https://{ca}/acct/1"}}, "Certificates": entries}


def provision(folder, host=None, **keywords):
    """Write the files, and return the store. No Traefik starts, so no CA is called."""
    reconcile(SYSTEM, SYSTEM.parse({**KEYWORDS, "directory": str(folder), **keywords}), CLUSTER, Verb.PROVISION, host or Host())
    return json.loads((folder / "acme.json").read_text())


@pytest.mark.parametrize("writes", range(4))
def test_an_interrupted_change_of_the_ca_loses_nothing(tmp_path, writes):
    """The store is from before the CA was recorded. Another resolver's part of it stays."""
    left = iter(range(writes))

    class Dying(Host):
        def replace(self, *args, **more):
            if next(left, None) is None:
                raise KeyboardInterrupt
            super().replace(*args, **more)

    store = {"acme": make_section("old.test", "old"), "other": make_section("other.test", "other")}
    (tmp_path / "acme.json").write_text(json.dumps(store))
    with suppress(KeyboardInterrupt):
        provision(tmp_path, Dying(), acme_server="https://new.test/directory")
    assert provision(tmp_path, acme_server="https://new.test/directory") == {"other": store["other"]}
    assert provision(tmp_path, acme_server="https://old.test/directory") == store


def test_only_the_staging_certificates_leave_a_mixed_store(tmp_path):
    """Traefik replaces the account at its first order from the real CA, and keeps what it had."""
    section = make_section("acme-v02.api.letsencrypt.org", "(STAGING) Pear", "R11")
    (tmp_path / "acme.json").write_text(json.dumps({"acme": section}))
    assert provision(tmp_path)["acme"] == {**section, "Certificates": section["Certificates"][1:]}


def test_a_resolver_in_the_options_follows_its_ca_too(tmp_path):
    """An import keeps what it brings, even if its account has another host name than the CA."""
    store = {"le": make_section("alias.test", "old")}
    (tmp_path / "acme.json").write_text(json.dumps(store))
    options = f"certificatesresolvers.le.acme.storage={tmp_path}/acme.json certificatesresolvers.le.acme.caserver=https://ca.test/"
    assert [provision(tmp_path, options=options + path) for path in ("trial", "trial", "real")] == [store, store, {}]


def test_failed_orders_stay_within_the_limits_of_lets_encrypt():
    """Fewer than five in an hour, and then one a day. They never end."""
    desired, text, orders = SYSTEM.desired(SYSTEM.parse(KEYWORDS), CLUSTER, Verb.FOLLOW), MARK, [0]
    for now in range(0, 7 * 86400, 60):
        for step in SYSTEM.plan(Actual(1, True, {CERTIFICATE: text}, {CERTIFICATE: Given()}, True, now - orders[-1], now), desired):
            text = step.payload
            orders.append(now)
    assert [sum(order < end for order in orders) for end in (3600, 86400, 7 * 86400)] == [3, 5, 11]
