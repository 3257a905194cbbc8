"""A file with several certificates: the one of the key has to come first."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from osvc_ha.lab.http_programs import DOMAIN, make_certificate
from osvc_ha.machine.certificates import refuse_unfit
from osvc_ha.planner.errors import Unfit


@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_a_chain_in_the_wrong_order_is_named(tmp_path: Path) -> None:
    """Also with the key in the same text, as Patroni has it. The advised order is taken, and a strange key is still called that."""
    (own, key), (other, _) = ([file.read_text() for file in make_certificate(tmp_path / name)] for name in ("own", "other"))
    for chain, secret in ((other + own, key), (other + own + key, "")):
        with pytest.raises(Unfit, match="has the certificate of its key in place 2; put that one first"):
            refuse_unfit(chain, secret, f"hop.{DOMAIN}")
    with pytest.raises(Unfit, match="does not fit its key"):
        refuse_unfit(other + other, key, f"hop.{DOMAIN}")
    refuse_unfit(own + other, key, f"hop.{DOMAIN}")
