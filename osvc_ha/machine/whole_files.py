"""Reads a whole file, up to a limit. The size of a pipe or a device is only known after reading."""

from __future__ import annotations

import codecs
from pathlib import Path

from osvc_ha.machine import output
from osvc_ha.planner.errors import ObserveError

# Bytes of a file to text, also as an editor of Windows saves it: with a mark in front, or in UTF-16.

MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


def decoded(raw: bytes | bytearray, lossy: bool = False) -> str:
    """Return the text, with newlines as Python has them. UnicodeDecodeError when the bytes are no text; lossy: those bytes are replaced."""
    coding = "utf-16" if raw.startswith(MARKS) else "utf-8-sig"
    return raw.decode(coding, "replace" if lossy else "strict").replace("\r\n", "\n").replace("\r", "\n")


LARGEST = 100_000_000
PIECE = 65536


def read_text(path: Path, lossy: bool) -> str:
    """Read a whole file. OSError and UnicodeDecodeError as Python raises them; ObserveError past the limit. lossy: as ``decoded``."""
    raw = bytearray()
    with open(path, "rb", buffering=0) as source:
        while piece := source.read(PIECE):
            raw += piece
            if len(raw) > LARGEST:
                raise ObserveError(f"{path}: is larger than the limit of {LARGEST // 1_000_000} MB; check that it is the right file")
    text = decoded(raw, lossy)
    # Many keywords name PEM files, and any of these files may hold a key.
    if "PRIVATE KEY-----" in text:
        from osvc_ha.planner.secrecy import private_keys

        output.note(*private_keys(text))
    return text
