"""TLS files that are renewed under a follower."""

from osvc_ha.host import Host
from osvc_ha.plugins.sentinel.endpoints import load_context


def test_a_renewed_certificate_is_used_for_the_next_connection(tmp_path):
    """Without a restart."""
    cert, key = f"{tmp_path}/cert", f"{tmp_path}/key"
    for name in ("old", "new"):
        Host().run(f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout {key} -out {cert}".split(), 60)
        assert load_context((cert, cert, key)).get_ca_certs()[0]["subject"] == ((("commonName", name),),)
