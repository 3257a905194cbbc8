"""An archive of mongodump on its way to mongorestore."""

import os

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.systems.mongo.client.archive import END, MAGIC, Archive, crc64

EMPTY = b"\x05\0\0\0\0"


def test_the_checksum_is_that_of_the_catalogue():
    """CRC-64/XZ, also in pieces."""
    assert crc64(b"123456789") == crc64(b"6789", crc64(b"12345")) == 0x995DC9BBDF1939FA


@pytest.mark.parametrize("rest", [b"", EMPTY, EMPTY + END + b"\xff\xff\xff\x7f", EMPTY + END + EMPTY + END, EMPTY + END + END])
def test_damage_is_named_before_what_mongorestore_makes_of_it(rest, tmp_path):
    """Cut off, with an impossible size, or without the name of a collection."""
    (tmp_path / "a").write_bytes(MAGIC + rest)
    with pytest.raises(ConfigError, match="is damaged"), Archive(tmp_path / "a").piped(Host()) as pipe:
        pipe.read_bytes()
        raise ApplyError("unexpected EOF")


def test_a_mongorestore_that_never_reads_leaves_nothing(tmp_path):
    """Its error is the result."""
    (tmp_path / "a").write_bytes(MAGIC + EMPTY + END)
    with pytest.raises(ApplyError, match="not found"), Archive(tmp_path / "a").piped(Host()) as pipe:
        raise ApplyError("not found")
    assert not os.path.exists(pipe.parent)
