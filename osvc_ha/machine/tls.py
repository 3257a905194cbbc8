"""The TLS contexts of our clients, and the PEM files that they load."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
lazy import ssl

from osvc_ha.machine.memory_files import open_in_memory
from osvc_ha.machine.whole_files import MARKS, read_text

NO_CA = "has no certificate in PEM; put the CA's certificate there (`openssl pkcs7 -print_certs` converts a .p7b file)"


class NoCa(OSError):
    """A CA's file has no certificate that OpenSSL can load."""


def client_context(ca: str, certificate: str = "", key: str = "") -> ssl.SSLContext:
    """Verifies servers by this CA; "" for the system's CAs. certificate, key: ours; "" for none. OSError for a file that is unfit."""
    with readable(ca) as authority:
        try:
            context = ssl.create_default_context(cafile=authority or None)
        except ssl.SSLError as error:
            raise NoCa(f"{ca}: {NO_CA}") from error
    if certificate:
        with readable(certificate) as chain, readable(key) as secret:
            # Without a password, OpenSSL would ask for a passphrase on the terminal.
            context.load_cert_chain(chain, secret or None, password="")
    return as_servers_verify(context)


def as_servers_verify(context: ssl.SSLContext) -> ssl.SSLContext:
    """Relax a context to the servers' rules.

    Python refuses certificates without some extensions, such as a CA without keyUsage. The servers accept them.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def is_utf16(file: str) -> bool:
    """Was it saved as Windows PowerShell does? OpenSSL cannot read such a file. False for a file that cannot be read."""
    with suppress(OSError), open(file, "rb") as source:
        return source.read(2) in MARKS
    return False


def utf16_trouble(keyword: str, file: str) -> str:
    """Return a sentence for such a file that a server reads by itself; "" for any other file."""
    return f"{keyword}={file}: is UTF-16, which the server cannot read; save it as UTF-8" if is_utf16(file) else ""


@contextmanager
def readable(file: str) -> Iterator[str]:
    """Yield a path at which OpenSSL can read this PEM file, also in a child process of our account."""
    if not is_utf16(file):
        yield file
        return
    with in_memory(read_text(Path(file), lossy=True)) as copy:
        yield copy


@contextmanager
def in_memory(text: str) -> Iterator[str]:
    """Yield the path of a file with this text, which is on no disk."""
    handle = open_in_memory()
    with os.fdopen(handle, "w", encoding="utf-8") as sink:
        sink.write(text)
        sink.flush()
        yield f"{os.path.realpath('/proc/self')}/fd/{handle}"
