"""The options of `init` for a domain."""

import pytest

from osvc_ha.admin.operations.creation import PATH
from osvc_ha.admin.setup.domains import Domain, read_domain, refuse_rivals
from osvc_ha.admin.setup.sessions import Person
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError

OURS = Domain("shop.example.com", "", "")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_key_is_read_as_windows_saves_it(tmp_path, encoding):
    """And a domain as people type it."""
    (tmp_path / "token").write_bytes(b"the-token\r\n".decode().encode(encoding))
    domain = read_domain(" Bücher.Example. ", None, str(tmp_path / "token"), None, True)
    assert (domain.name, domain.key.strip()) == ("xn--bcher-kva.example", "the-token") and "the-token" not in repr(domain)


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ((None, "ns1", None), "add --domain"),
        (("https://example.com", None, None), "is no domain"),
        (("*.example.com", None, None), "is no domain"),
        (("example.com", None, None), "has no --dns-key; name a file with a Cloudflare API token"),
        (("example.com", "ns1", "the-token-itself"), "--dns-key: .* the TSIG key of ns1"),
    ],
)
def test_a_mistake_is_named_before_any_server_is_met(given, said):
    """A token in place of its file's name is not shown."""
    with pytest.raises(ConfigError, match=said) as refused:
        read_domain(*given, None, True)
    assert "the-token-itself" not in str(refused.value)


def test_only_the_real_run_asks_for_the_key():
    """A preview needs none."""
    person = Person(bool, lambda question: "typed")
    assert [read_domain("example.com", None, None, person, yes).key for yes in (False, True)] == ["", "typed"]


def test_each_domain_has_a_service_of_its_own():
    """Whatever its length."""
    paths = {Domain(name, "", "").path for name in ("a-b.com", "a.b.com", f"{'a' * 60}.com", f"{'a' * 60}.org", f"{'a' * 35}.com")}
    assert len(paths) == 5 and all(map(PATH.match, paths))


def cluster_with(path, domain, server=""):
    config = {"app#1": {"start": "osvc-ha resource dns start", "environment": f"OSVC_HA_DOMAIN={domain}"}, "env": {"server": server}}
    return Cluster("id", "lab", "a", {}, {path: Object(path, (), {}, config=config)})


@pytest.mark.parametrize(
    "other", [("prod/svc/dns", "example.com"), ("prod/svc/dns", "a.shop.example.com"), (OURS.path, OURS.name, "ns1.example.com")]
)
def test_a_second_writer_of_a_name_is_refused(other):
    """Our own service, and that of another domain, are none."""
    refuse_rivals(OURS, cluster_with(OURS.path, OURS.name))
    refuse_rivals(OURS, cluster_with("prod/svc/dns", "myshop.example.com"))
    with pytest.raises(ConfigError, match=f"{other[0]} writes {other[1]} already"):
        refuse_rivals(OURS, cluster_with(*other))
