"""Checks a certificate as a client would: by a TLS handshake, in memory."""

from __future__ import annotations

import os
from contextlib import suppress

from osvc_ha.planner.errors import Unfit

# OpenSSL's X509_V_FLAG_PARTIAL_CHAIN, which Python names from 3.10 on: the chain is trusted without its CA.
PARTIAL_CHAIN = 0x80000
ROUND_TRIPS = 3


def refuse_unfit(chain: str, key: str, name: str) -> None:
    """Unfit when these PEM texts do not belong together, are not valid now, or not for this name. Who has signed is not judged."""
    # Not at the top: it is slow to import.
    import ssl

    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.verify_flags |= PARTIAL_CHAIN
    # Python reads a key only from a file, and this one is on no disk.
    with os.fdopen(os.memfd_create("pair"), "w", encoding="utf-8") as pair:
        pair.write(f"{chain}\n{key}\n")
        pair.flush()
        try:
            server.load_cert_chain(f"/proc/self/fd/{pair.fileno()}", password="")
            client.load_verify_locations(f"/proc/self/fd/{pair.fileno()}")
        except OSError as error:
            raise Unfit("does not fit its key; both have to be PEM, of the same issue, and without a passphrase") from error
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    try:
        for side in (client.wrap_bio(down, up, server_hostname=name), server.wrap_bio(up, down, server_side=True)) * ROUND_TRIPS:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except ssl.SSLError as error:
        why = getattr(error, "verify_message", str(error)).rstrip(".")
        raise Unfit(f"would be refused by a client ({why}); get one that is valid for {name}") from error
