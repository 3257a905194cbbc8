"""Key files, server addresses and the sentence for each refusal of a dynamic update."""

from __future__ import annotations

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.dns.client.rfc2136_link import WAYS_OUT, parse_key, read_key, refusal
from osvc_ha.systems.dns.state.names import parse_servers

SECRET = "c2VjcmV0IG9mIHRoaXJ0eS10d28gYnl0ZXMgb3Igc28h"
FORMS = (
    f"hmac-sha512:writer:{SECRET}\n",
    f'key "writer" {{\n\talgorithm hmac-sha512;\n\tsecret "{SECRET}";\n}};\n',
    f"# hmac-sha512:writer:{SECRET}\nkey:\n  - id: writer\n    algorithm: hmac-sha512\n    secret: {SECRET}\n",
)


@pytest.mark.parametrize("code", sorted(WAYS_OUT))
def test_each_refusal_says_what_to_do(code):
    """Every answer that RFC 2136 knows names the server, the key or the zone, and a way out; so does one that it does not."""
    sentence = str(refusal(code, "192.0.2.1:53", "update example.com", "the TSIG key k (hmac-sha256)"))
    assert sentence.startswith("192.0.2.1:53 ") and f"[{code}]" in sentence and "{" not in sentence
    assert any(word in sentence for word in ("allow", "set ", "see the server's log"))
    assert "[YXDOMAIN]" in str(refusal("YXDOMAIN", "192.0.2.1:53", "update example.com", "k"))


@pytest.mark.parametrize("text", FORMS)
def test_the_key_file_may_be_what_the_servers_tools_print(text):
    """One line, tsig-keygen's form, keymgr's form: the same key."""
    key = parse_key(text, "file")
    assert (key.name, key.algorithm, len(key.secret)) == ("writer", "hmac-sha512", 33)
    assert SECRET not in repr(key)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "contains no key"),
        ("hmac-md5:writer:c2VjcmV0", "key writer has the algorithm hmac-md5; use one of hmac-sha256"),
        ("hmac-sha256:writer:!!!", "the secret of key writer is not valid base64"),
        ("just words", "contains no key; it should contain <algorithm>:<name>:<base64>"),
    ],
)
def test_a_file_that_holds_no_key_is_explained(text, words):
    """The file is named, the secret never."""
    with pytest.raises(ConfigError, match="tsig_key_file=/etc/key: ") as caught:
        parse_key(text, "/etc/key")
    assert words in str(caught.value) and "!!!" not in str(caught.value)


def test_a_key_that_everybody_can_read_is_refused(tmp_path):
    """A secret that is out is no secret."""
    path = tmp_path / "key"
    with pytest.raises(ConfigError, match="no such file"):
        read_key(path, Host())
    path.write_text(FORMS[0])
    path.chmod(0o644)
    with pytest.raises(ConfigError, match="others than its owner can use it"):
        read_key(path, Host())
    path.chmod(0o600)
    assert read_key(path, Host()).name == "writer"


def test_servers_are_written_as_people_write_them():
    """Names, addresses of both kinds, with and without port, several of them."""
    assert parse_servers("ns1.example.com, 192.0.2.1:5353 [2001:db8::1]:54, 2001:db8::2,[::1]") == (
        ("ns1.example.com", 53),
        ("192.0.2.1", 5353),
        ("2001:db8::1", 54),
        ("2001:db8::2", 53),
        ("::1", 53),
    )
    for wrong in ("", "ns1:dns", "ns1:0", "ns1:70000", "2001:db8::1:x", ":53", "[2001:db8::1:53"):
        with pytest.raises(ConfigError, match="<host>:<port>"):
            parse_servers(wrong)
