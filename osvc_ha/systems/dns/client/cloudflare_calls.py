"""One call of Cloudflare's API with the official SDK: token, deadline, budget, retries, and helpful errors.

The SDK builds the requests; the answers are parsed here, because its models take 20 times as long for 10,000 records. Its retries
are off: they ignore the deadline and the budget, and repeat writes that may have succeeded.
"""

from __future__ import annotations

import functools
import json
import random
import re
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.machine.tls import as_servers_verify
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.dns.config import Config

from .cloudflare_budget import FILE, Budget

# Errors of Cloudflare's API, and what to do about them. Cloudflare publishes no list of its codes.

# As users report them: 6003 (6111, 6103) and 9106 for an invalid token, 9109 and 1000 for an unknown one.
MALFORMED = frozenset({6003, 6103, 6111, 9106})
UNKNOWN_TOKEN = "invalid access token"
# The zone does not exist, or the token may not see it: 1001, 7003, 9109.
NO_SUCH_ZONE = frozenset({1001, 7003, 9109})
NO_SUCH_RECORD = 81044
VALIDATION = 1004
# "Batch request exceeds the maximum of 200 operations": neither the code nor the text is documented.
TOO_MANY = re.compile(r"exceed|limit|maximum|at most|too many|no more than", re.IGNORECASE)
OF_A_BATCH = re.compile(r"batch|operation|action|changes|at once", re.IGNORECASE)
WAY_OUT = "dash.cloudflare.com/profile/api-tokens"


class NoAnswer(HaError):
    """The call was sent, but there was no answer. It may have succeeded."""


class NoToken(HaError):
    """There is no API token."""


class Throttled(HaError):
    """HTTP 429: the call was not executed. ``wait``: the pause that Cloudflare asks for, in seconds."""

    def __init__(self, words: str, wait: float) -> None:
        super().__init__(words)
        self.wait = wait


class Refusal(HaError):
    """Cloudflare refused the call, and a repetition would not help. codes: all error codes, the general one first."""

    def __init__(self, words: str, status: int = 0, codes: tuple[int, ...] = (), said: str = "") -> None:
        super().__init__(words)
        self.status = status
        self.codes = codes
        self.said = said

    @classmethod
    def of(cls, what: str, status: int, reported: object, ray: str) -> Refusal:
        """Read the error from an answer's body. A proxy on the way may have replaced Cloudflare's JSON."""
        codes, words = _errors(reported)
        said = "; ".join(words) or "no reason given"
        request = f", request {ray}" if ray else ""
        shown = "/".join(str(code) for code in codes)
        return cls(f"{what}: {said} (HTTP {status}{', code ' + shown if shown else ''}{request})", status, codes, said)

    @property
    def about_access(self) -> bool:
        """Is the token the reason?"""
        return self.status in (401, 403) or bool(MALFORMED & set(self.codes))

    @property
    def about_the_zone(self) -> bool:
        """Is the reason that the zone is gone, or has another id? 9109 also stands for an unknown token."""
        return (self.status == 404 or bool(NO_SUCH_ZONE & set(self.codes))) and UNKNOWN_TOKEN not in self.said.lower()

    @property
    def about_a_record(self) -> bool:
        """Is a record the reason? Then a smaller batch fails too."""
        return VALIDATION in self.codes or any(81000 <= code < 82000 for code in self.codes)

    def most(self, size: int) -> int | None:
        """Return the maximum size of a batch, if the text of a refused batch of ``size`` changes names it."""
        if self.about_a_record or not (TOO_MANY.search(self.said) and OF_A_BATCH.search(self.said)):
            return None
        numbers = [int(number.replace(",", "")) for number in re.findall(r"\d[\d,]*", self.said)]
        return max((number for number in numbers if 0 < number < size), default=None)


def _errors(reported: object) -> tuple[tuple[int, ...], list[str]]:
    if not isinstance(reported, Mapping) or not isinstance(reported.get("errors"), list):
        return (), [str(reported)[:200]] if reported else []
    codes: list[int] = []
    words: list[str] = []
    for error in reported["errors"]:
        # The general message, "DNS Validation Error", gives no reason; the chain does.
        chain = error.get("error_chain") or []
        codes += [int(cause.get("code") or 0) for cause in [error, *chain]]
        words += [str(cause.get("message") or "") for cause in chain or [error]]
    return tuple(codes), words


def explained(refusal: Refusal, right: str, where: str, verified: Callable[[], str | None]) -> Refusal:
    """Return the same error with advice. verified: asks Cloudflare about the token, which costs one call."""
    way = _way_out(refusal, right, where, verified)
    return Refusal(f"{refusal}: {way}", refusal.status, refusal.codes, refusal.said) if way else refusal


def _way_out(refusal: Refusal, right: str, where: str, verified: Callable[[], str | None]) -> str:
    if not refusal.about_access:
        return ""
    if MALFORMED & set(refusal.codes):
        return f"{where} does not contain an API token; create one with Zone.DNS:Edit and Zone:Read at {WAY_OUT} (not a Global API Key)"
    if UNKNOWN_TOKEN in refusal.said.lower():
        return f"Cloudflare does not know the token in {where}; it was mistyped, rolled or deleted: store the current one there"
    status = verified()
    if status == "active":
        return f"the token in {where} is valid but lacks the permission {right}; add it at {WAY_OUT}"
    if status is not None:
        return f"the token in {where} is {status}; renew it at {WAY_OUT}"
    return f"the token in {where} has expired, or lacks the permission {right}; see {WAY_OUT}"


TRIES = 4
# The deadline of one check or write with all its retries, in deadlines of one call.
PATIENCE = 3.0

Ask = Callable[[Any], Any]


class Calls:
    """Calls of the API for one zone. ``get`` and ``send`` raise the errors of cloudflare_errors, and Spent; all are HaError."""

    def __init__(self, config: Config, host: Host) -> None:
        self.config = config
        self.host = host
        self.budget = Budget(config.runtime_dir / FILE, config.budget, host)
        self._client: Any = None
        self._token = ""

    def get(self, what: str, right: str, ask: Ask) -> Any:
        """Return the parsed answer of a call that changes nothing.

        Repeated after 429, 5xx, or no answer. right: the permission it needs.
        """
        return self._tried(what, right, ask, (Throttled, NoAnswer))

    def send(self, what: str, right: str, ask: Ask) -> Any:
        """Do the same for a call that writes, repeated only after 429. After NoAnswer, check whether it succeeded."""
        return self._tried(what, right, ask, (Throttled,))

    def pause(self, tried: int) -> None:
        """Wait before the next attempt: longer each time, with jitter between nodes."""
        self.host.sleep(_pause(tried))

    def _tried(self, what: str, right: str, ask: Ask, again: tuple[type[HaError], ...]) -> Any:
        from tenacity import RetryCallState, Retrying, retry_if_exception_type

        end = self.host.monotonic() + PATIENCE * self.config.timeout

        def wait(state: RetryCallState) -> float:
            error = state.outcome.exception() if state.outcome is not None else None
            asked = error.wait if isinstance(error, Throttled) else 0.0
            return asked + _pause(state.attempt_number)

        def stop(state: RetryCallState) -> bool:
            error = state.outcome.exception() if state.outcome is not None else None
            asked = error.wait if isinstance(error, Throttled) else 0.0
            return state.attempt_number >= TRIES or self.host.monotonic() + asked >= end

        retrying = Retrying(retry=retry_if_exception_type(again), stop=stop, wait=wait, sleep=self.host.sleep, reraise=True)
        try:
            return retrying(self._once, what, ask)
        except Refusal as refusal:
            raise explained(refusal, right, self._where(), self._verified) from None

    def _once(self, what: str, ask: Ask) -> Any:
        import cloudflare
        import httpx

        token = self._read_token()
        self.budget.take()
        client = self._ready(token)
        give_up = time.monotonic() + self.config.timeout
        try:
            with ask(client) as response:
                text = _read(response, give_up)
            return json.loads(text)
        except cloudflare.APIStatusError as error:
            raise self._judged(what, error) from None
        except (cloudflare.APIConnectionError, httpx.HTTPError, TimeoutError) as error:
            words = str(error.__cause__ or error) or type(error).__name__
            raise NoAnswer(f"{what}: no answer from {self.config.api_url} within {self.config.timeout:g} s: {words}") from None
        except ValueError as error:
            raise NoAnswer(f"{what}: {self.config.api_url} did not answer with JSON: {error}") from None

    def _judged(self, what: str, error: Any) -> HaError:
        """Return a failed call as one of our errors."""
        refusal = Refusal.of(what, error.status_code, error.body, error.response.headers.get("cf-ray", ""))
        if error.status_code == 429:
            wait = _seconds(error.response.headers.get("retry-after"))
            self.budget.close_until(self.host.now() + wait)
            return Throttled(f"{refusal}; Cloudflare asks for a pause of {wait:.0f} s", wait)
        if error.status_code >= 500 or error.status_code == 408:
            return NoAnswer(str(refusal))
        return refusal

    def _verified(self) -> str | None:
        """Return the token's state at Cloudflare: active, disabled or expired. None when it is unknown there, or the question fails."""
        try:
            reported = self._once("verifying the token", lambda client: client.user.tokens.with_streaming_response.verify())
            return str(reported["result"]["status"])
        except HaError, KeyError, TypeError:
            return None

    def _ready(self, token: str) -> Any:
        """Return the SDK's client. The token is read before each call, so a replaced token works without a restart."""
        import cloudflare

        if self._client is None or token != self._token:
            url = self.config.api_url
            seconds = self.config.timeout
            link = cloudflare.DefaultHttpxClient(base_url=url, timeout=seconds, verify=_trusted())
            client = cloudflare.Cloudflare(api_token=token, base_url=url, timeout=seconds, max_retries=0, http_client=link)
            # The SDK reads these from the environment, and would send them in place of the token.
            client.api_key = client.api_email = client.user_service_key = None
            self._client = client
            self._token = token
        return self._client

    def _read_token(self) -> str:
        if self.config.token_file:
            text = read_secret("token_file", Path(self.config.token_file), self.host, "write the API token into it")
        else:
            text = self.host.environ.get(self.config.token_env, "")
        found = [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
        note(*found)
        if not found:
            way = f"set the keyword token_file, or the environment variable {self.config.token_env}"
            raise NoToken(f"no Cloudflare API token: {self._where()} is empty or missing; {way}")
        if len(found) > 1 or not re.fullmatch(r"[!-~]+", found[0]):
            raise NoToken(f"{self._where()} contains more than an API token; write the token alone on one line, and # before a comment")
        return found[0]

    def _where(self) -> str:
        return self.config.token_file or f"${self.config.token_env}"


@functools.lru_cache(maxsize=1)
def _trusted() -> Any:
    """Return the trusted certificates, read once: that takes 20 ms and more, as long as the rest of a check."""
    import httpx

    return as_servers_verify(httpx.create_ssl_context())


def _read(response: Any, give_up: float) -> bytes:
    """Return the whole body before the deadline. The SDK's own time-out starts anew with each piece."""
    pieces = []
    for piece in response.iter_bytes():
        pieces.append(piece)
        if time.monotonic() > give_up:
            raise TimeoutError(f"incomplete, {sum(map(len, pieces))} bytes received")
    return b"".join(pieces)


def _pause(tried: int) -> float:
    """Up to half a second, doubled with each attempt, at random."""
    return random.uniform(0.1, 0.5) * 2.0 ** (tried - 1)


def _seconds(header: str | None) -> float:
    """Return the Retry-After header in seconds: ten minutes at most, one second without a header, one minute for an invalid one."""
    if header is None:
        return 1.0
    try:
        asked = float(header)
    except ValueError:
        return 60.0
    return min(max(asked, 0.0), 600.0) if asked == asked else 60.0
