"""The one way to ask a node: call a Python function there.

    @answerable
    def count_files(host: Host, folder: Path) -> int: ...

    Peer("n2", is_local=False, host=host).ask(count_files, Path("/srv"))

The request is JSON on the standard input of `osvc-ha answer`, so no argument shows in a list of processes. Both ends check the values
against the function's annotations. The request names the function's module and parameters, so renaming them breaks a mixed cluster.
"""

from __future__ import annotations

import importlib
import inspect
import json
import os
import select
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Concatenate, cast, get_type_hints

lazy import msgspec

from osvc_ha import PROGRAM
from osvc_ha.host import Host
from osvc_ha.machine import output, ssh
from osvc_ha.machine.channels import CHUNK, IDLE_SECONDS, POOL, Channel
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError, TimedOut

COMMAND = "answer"
SECONDS = 60.0
# Begins the line with the answer. ssh and login scripts print lines, too.
MARK = "osvc-ha answers: "
UPGRADE = "upgrade osvc_ha on all nodes (docs/upgrade.md)"
# A shell's exit code for a missing program.
NOT_FOUND = 127
STANDARD_INPUT = 0
STANDARD_OUTPUT = 1
# A caller whose machine has died closes no connection.
WAIT_SECONDS = 4 * IDLE_SECONDS
_answerable: set[Callable[..., Any]] = set()


class Unreached(ObserveError):
    """A node has not answered. Unless a subclass says otherwise, it may have done what it was asked."""


class Overdue(Unreached):
    """A node has not answered in time."""

    def __init__(self, seconds: float) -> None:
        super().__init__(f"no answer within {seconds:g} s; see `osvc-ha status`")


class OtherRelease(Unreached):
    """A node's osvc_ha does not understand the request, or ours does not understand its answer."""


def answerable[FunctionT: Callable[..., Any]](function: FunctionT) -> FunctionT:
    """Let other nodes call a module's function. Its first parameter is the Host, and msgspec knows its other types, or they are Path."""
    _answerable.add(function)
    return function


@dataclass(frozen=True)
class Peer:
    """A node of the cluster, which may be this one. seconds: how long another process may take to answer. via: the option --via.

    variables: the whole environment of the function. It then gets a process of its own on this node too.
    """

    node: str
    is_local: bool
    host: Host
    seconds: float = SECONDS
    via: str = ""
    variables: Mapping[str, str] | None = None

    def ask[**Arguments, ResultT](
        self, function: Callable[Concatenate[Host, Arguments], ResultT], /, *arguments: Arguments.args, **named: Arguments.kwargs
    ) -> ResultT:
        """Call a function on the node, and return its result.

        Raises the function's HaError with the node's name in front, ApplyError for its OSError, and Unreached without an answer.
        """
        assert function in _answerable, f"{function.__name__} lacks @answerable"
        with naming_node(self.node):
            if self.is_local and self.variables is None:
                with _naming_os_errors():
                    return function(self.host, *arguments, **named)
            stays = POOL.is_kept and self.variables is None
            request = write_request(function, arguments, named, stays)
            answer = self._send_through_pool(request) if stays else self._send_request(request)
            return cast(ResultT, convert_value(answer.value, get_type_hints(function)["return"]))

    def spell_command(self, argv: Sequence[str], *ssh_options: str) -> list[str]:
        """Return the command line that runs a program on the node. Only for streams, such as tar's or a terminal's."""
        return list(argv) if self.is_local else ssh.spell_command(self.node, argv, *ssh_options)

    def spell_own_command(self, words: Sequence[str]) -> list[str]:
        """Return the command line that runs osvc-ha on the node. Only for streams."""
        if self.via:
            return ssh.spell_via(self.via, self.node, words)
        if self.variables is None:
            return self.spell_command([PROGRAM, *words])
        return self.spell_command(["env", "-i", *map("=".join, self.variables.items()), PROGRAM, *words])

    def explain_silence(self, code: int, errors: str) -> Unreached:
        """Return the error for an `osvc-ha answer` that has ended without an answer. errors: its standard error."""
        if f"No such command '{COMMAND}'" in errors:
            return OtherRelease(f"its osvc_ha is of an earlier release; {UPGRADE}")
        # Never the standard output, where half an answer may have a secret.
        said = errors.strip().rpartition("\n")[2].strip(" .") or f"exit code {code}"
        if self.via and not self.is_local:
            return Unreached(f"{said}; see --via")
        if code == NOT_FOUND:
            return Unreached(f"{said}; run `osvc-ha install` there")
        if code == ssh.SSH_FAILED:
            return Unreached(f"{said}; `osvc-ha doctor --fix --yes` sets up ssh")
        return Unreached(f"osvc-ha has ended without an answer: {said}; see `osvc-ha doctor` there")

    def _send_request(self, request: str) -> Answer:
        try:
            done = self.host.run(self.spell_own_command([COMMAND]), self.seconds, request)
        except TimedOut as error:
            raise Overdue(self.seconds) from error
        except ApplyError as error:
            raise Unreached(str(error)) from error
        line = find_answer(done.out)
        if line is None:
            raise self.explain_silence(done.code, done.err)
        return read_answer(line)

    def _send_through_pool(self, request: str) -> Answer:
        self.host.sleep(0)
        channel = open_channel(self, POOL.take)
        try:
            channel.queue(request)
            answer = _parse_answer(await_text(self, channel, self.host))
        except BaseException:
            channel.kill()
            raise
        if answer.stays:
            POOL.give_back(channel)
        else:
            channel.kill()
        return _raise_failure(answer)


def open_channel(peer: Peer, start: Callable[[Sequence[str]], Channel]) -> Channel:
    """Return a channel to `osvc-ha answer` on a node."""
    argv = peer.spell_own_command([COMMAND])
    try:
        return start(argv)
    except OSError as error:
        raise Unreached(f"{argv[0]}: {error.strerror}; see `osvc-ha doctor`") from error


def await_text(peer: Peer, channel: Channel, host: Host) -> str:
    """Return the text of a node's next answer. Unreached without one."""
    try:
        text = channel.await_line(MARK, peer.seconds, host)
    except TimeoutError as error:
        raise Overdue(peer.seconds) from error
    if text is None:
        raise peer.explain_silence(*channel.await_end())
    return text


@answerable
def greet(host: Host) -> None:
    """Do nothing. The answer shows that a node is reached, and that it understands requests."""


@contextmanager
def naming_node(node: str) -> Iterator[None]:
    """Put a node's name before the message of each HaError."""
    try:
        yield
    except HaError as error:
        error.args = (f"{node}: {error}",)
        raise


@dataclass(frozen=True)
class _Request:
    """stays: more requests may follow."""

    module: str
    function: str
    arguments: dict[str, Any]
    stays: bool = False


@dataclass(frozen=True)
class _Failure:
    """classes: the error's class and its bases."""

    classes: list[str]
    message: str


@dataclass(frozen=True)
class Answer:
    """Holds one line that a node sends back. is_note: the function goes on, and the value is not its result (dialogues.py).

    secrets: those that the function has read. The caller hides them in its output, as it would after a call of its own.
    stays: the process waits for another request.
    """

    secrets: list[str]
    value: Any = None
    failure: _Failure | None = None
    is_note: bool = False
    stays: bool = False


def write_request(function: Callable[..., Any], arguments: Sequence[object], named: Mapping[str, object], stays: bool = False) -> str:
    """Return the line that asks for a call."""
    names = list(inspect.signature(function).parameters)[1:]
    return _encode(_Request(function.__module__, function.__name__, {**dict(zip(names, arguments)), **named}, stays)) + "\n"


def find_answer(printed: str) -> str | None:
    """Return what follows MARK in a program's output; None unless that line is whole."""
    line, is_whole, _ = printed.partition(f"\n{MARK}")[2].partition("\n")
    return line if is_whole else None


def read_answer(text: str) -> Answer:
    """Return the answer that follows MARK in a line. Raises the error in it."""
    return _raise_failure(_parse_answer(text))


def _parse_answer(text: str) -> Answer:
    try:
        answer: Answer = convert_value(json.loads(text), Answer)
    except ValueError as error:
        raise Unreached(f"its answer is garbled ({error}); check that root's login there starts no program that prints") from error
    output.note(*answer.secrets)
    return answer


def _raise_failure(answer: Answer) -> Answer:
    if answer.failure:
        raise _find_class(answer.failure.classes)(answer.failure.message)
    return answer


def answer_request() -> None:
    """Be `osvc-ha answer`: read a request, call its function, and send the answer. Go on for as long as the caller wants that."""
    stays = _answer_line(read_line())
    while stays and select.select([STANDARD_INPUT], [], [], WAIT_SECONDS)[0] and (line := read_line()):
        stays = _answer_line(line)


def _answer_line(line: str | None) -> bool:
    """Return whether more requests may follow."""
    stays = False
    try:
        request = _parse_request(line)
        stays = request.stays
        result = _call_function(request)
    except HaError as error:
        classes = [_name_class(kind) for kind in type(error).__mro__]
        send_answer(Answer(output.list_secrets(), failure=_Failure(classes, str(error)), stays=stays))
    else:
        send_answer(Answer(output.list_secrets(), result, stays=stays))
    return stays


def read_line() -> str | None:
    """Return the caller's next line; None when it is gone. It sends each line only after an answer to the one before."""
    chunks = []
    while chunk := os.read(STANDARD_INPUT, CHUNK):
        chunks.append(chunk)
        if chunk.endswith(b"\n"):
            return b"".join(chunks).decode(errors="replace").removesuffix("\n")
    return None


def send_answer(answer: Answer) -> None:
    """Send a line to the caller, which may be gone. It bypasses the filter of secrets, because a result has to arrive as it is."""
    with suppress(OSError), open(STANDARD_OUTPUT, "w", encoding="ascii", closefd=False) as sink:
        sink.write(f"\n{MARK}{_encode(answer)}\n")


def _parse_request(line: str | None) -> _Request:
    try:
        request: _Request = convert_value(json.loads(line or ""), _Request)
    except ValueError as error:
        raise Unreached("the request has not arrived whole; check that nothing on the way reads the standard input") from error
    return request


def _call_function(request: _Request) -> Any:
    with _naming_missing_modules():
        function = _find_function(request)
    try:
        inspect.signature(function).bind(None, **request.arguments)
    except TypeError as error:
        raise OtherRelease(f"its osvc_ha is of another release ({request.function}: {error}); {UPGRADE}") from error
    types = get_type_hints(function)
    arguments = {name: convert_value(value, types[name]) for name, value in request.arguments.items()}
    with _naming_os_errors(), _naming_missing_modules():
        return function(Host(), **arguments)


def _find_function(request: _Request) -> Callable[..., Any]:
    module = None
    if request.module.startswith("osvc_ha."):
        try:
            module = importlib.import_module(request.module)
        except ModuleNotFoundError as error:
            if not f"{request.module}.".startswith(f"{error.name}."):
                raise
    function: Callable[..., Any] | None = getattr(module, request.function, None)
    if callable(function) and function in _answerable:
        return function
    raise OtherRelease(f"its osvc_ha is of another release, without {request.module}.{request.function}; {UPGRADE}")


@contextmanager
def _naming_os_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise ApplyError(f"{error.filename}: {error.strerror}" if error.filename else str(error)) from error


@contextmanager
def _naming_missing_modules() -> Iterator[None]:
    try:
        yield
    except ModuleNotFoundError as error:
        from osvc_ha.machine.extras import missing

        raise ConfigError(missing(error)) from error


def _name_class(kind: type) -> str:
    return f"{kind.__module__}.{kind.__qualname__}"


def _find_class(names: Sequence[str]) -> type[HaError]:
    """Return the first of these error classes that a message alone makes. Nobody catches one that this process has not imported."""
    known = [HaError]
    for kind in known:
        known.extend(child for child in kind.__subclasses__() if "__init__" not in vars(child))
    by_name = {_name_class(kind): kind for kind in known}
    return next((by_name[name] for name in names if name in by_name), HaError)


def _encode(value: object) -> str:
    """Return a value as one line of ASCII. msgspec's own JSON refuses a file name that is not UTF-8."""
    return json.dumps(msgspec.to_builtins(value, str_keys=True, enc_hook=_encode_path))


def _encode_path(value: object) -> str:
    if not isinstance(value, Path):
        raise NotImplementedError(f"a {type(value).__name__} cannot be sent to a node")
    return str(value)


def convert_value(value: object, kind: Any) -> Any:
    """Return what JSON has carried as a value of this type. OtherRelease if it does not fit."""
    try:
        return msgspec.convert(value, kind, str_keys=True, dec_hook=lambda path_class, text: path_class(text))
    except msgspec.ValidationError as error:
        raise OtherRelease(f"its osvc_ha is of another release ({error}); {UPGRADE}") from error
