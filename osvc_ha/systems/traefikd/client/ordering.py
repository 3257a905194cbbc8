"""Orders one certificate from a CA, by HTTP challenges. Only the node that orders imports this, and with it the ACME library."""

from __future__ import annotations

import base64
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from datetime import datetime, timedelta
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import requests
from acme import challenges, client, crypto_util, errors, messages
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_der_private_key
from josepy.errors import Error as JoseError
from josepy.jwk import JWK, JWKRSA

from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.values import at
from osvc_ha.systems.traefikd.state import Ordering

CALL_SECONDS = 20
ORDER_SECONDS = 90
CURVES = {"EC256": ec.SECP256R1(), "EC384": ec.SECP384R1()}
RSA_BITS = {"RSA2048": 2048, "RSA8192": 8192}
USUAL_BITS = 4096
# Leads these paths from every node to this port of loopback, for as long as its context lasts. The path -> its answer.
Routing = Callable[[Mapping[str, str], int], AbstractContextManager[None]]


class Authority:
    """Talks to one CA. Each call raises ApplyError with the CA's words. trusted: a file with its root, unless that is a public one."""

    def __init__(self, server: str, ordering: Ordering, trusted: str | None) -> None:
        self._server = server
        self._ordering = ordering
        self._network = client.ClientNetwork(user_agent="osvc-ha", timeout=CALL_SECONDS)
        # The library hands this to requests, which also takes a file.
        self._network.verify_ssl = trusted or True  # type: ignore[assignment]
        with self._calling():
            self._client = client.ClientV2(client.ClientV2.get_directory(server, self._network), self._network)

    def log_in(self, account: Mapping[str, Any] | None) -> dict[str, Any]:
        """Use this account, or make one. Return it as Traefik stores it."""
        with self._calling():
            stored = at(account, "PrivateKey")
            key = load_der_private_key(base64.b64decode(stored), None) if stored else _make_rsa_key(USUAL_BITS)
            if not isinstance(key, rsa.RSAPrivateKey):
                raise ValueError("the stored account has no RSA key")
            self._network.key = JWKRSA(key=key)
            uri = self._register(self._network.key)
        self._network.account = messages.RegistrationResource(body=messages.Registration(), uri=uri)
        private = base64.b64encode(key.private_bytes(Encoding.DER, PrivateFormat.TraditionalOpenSSL, NoEncryption())).decode()
        registration = {"body": {"status": "valid"}, "uri": uri}
        return {"Email": self._ordering.email, "Registration": registration, "PrivateKey": private, "KeyType": str(USUAL_BITS)}

    def _register(self, key: JWK) -> str:
        ordering = self._ordering
        binding = None
        if ordering.eab_kid:
            binding = messages.ExternalAccountBinding.from_data(
                key.public_key(), ordering.eab_kid, ordering.eab_hmac, self._client.directory
            )
        request = messages.NewRegistration.from_data(
            email=ordering.email or None, external_account_binding=binding, terms_of_service_agreed=True
        )
        try:
            return self._client.new_account(request).uri
        except errors.ConflictError as known:
            return known.location

    def order(self, names: Sequence[str], routing: Routing) -> tuple[str, str]:
        """Return a new certificate with its chain, and its key."""
        kind = self._ordering.key_type.upper()
        key = ec.generate_private_key(CURVES[kind]) if kind in CURVES else _make_rsa_key(RSA_BITS.get(kind, USUAL_BITS))
        private = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
        with self._calling():
            order = self._client.new_order(crypto_util.make_csr(private, list(names)))
            waiting = [one.body for one in order.authorizations if one.body.status != messages.STATUS_VALID]
            asked = [offer for body in waiting for offer in body.challenges if isinstance(offer.chall, challenges.HTTP01)]
            if len(asked) < len(waiting):
                raise ValueError("it offers no HTTP challenge for these names")
            answers = {offer.chall.path: offer.chall.validation(self._network.key) for offer in asked}
            with _answering(answers) as port, routing(answers, port):
                for offer in asked:
                    self._client.answer_challenge(offer, offer.chall.response(self._network.key))
                # The library compares with the local time.
                done = self._client.poll_and_finalize(order, datetime.now() + timedelta(seconds=ORDER_SECONDS))
        return done.fullchain_pem, private.decode()

    @contextmanager
    def _calling(self) -> Iterator[None]:
        try:
            yield
        except errors.ValidationError as error:
            reasons = (str(offer.error.detail) for one in error.failed_authzrs for offer in one.body.challenges if offer.error)
            raise ApplyError(f"{self._server} refuses: {'; '.join(reasons)}") from error
        except requests.RequestException as error:
            raise ApplyError(f"{self._server} does not answer: {error}") from error
        except (errors.Error, JoseError, ValueError, OSError) as error:
            raise ApplyError(f"{self._server}: {str(error) or type(error).__name__}") from error


def _make_rsa_key(bits: int) -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(65537, bits)


@contextmanager
def _answering(answers: Mapping[str, str]) -> Iterator[int]:
    """Serve these paths on loopback, and yield the port."""

    class Handler(BaseHTTPRequestHandler):
        timeout = CALL_SECONDS

        def do_GET(self) -> None:
            body = answers.get(self.path, "").encode()
            self.send_response(HTTPStatus.OK if body else HTTPStatus.NOT_FOUND)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: Any) -> None:
            """The CA's verdict is logged in its place."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, name="challenges", daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
