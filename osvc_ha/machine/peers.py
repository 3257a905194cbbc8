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
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Dict, List, Optional, Set, Type, TypeVar, cast, get_type_hints

from osvc_ha import PROGRAM
from osvc_ha.host import Completed, Host
from osvc_ha.machine import output, ssh
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError, TimedOut

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    Arguments = ParamSpec("Arguments")

ResultT = TypeVar("ResultT")
FunctionT = TypeVar("FunctionT", bound=Callable[..., Any])

COMMAND = "answer"
SECONDS = 60.0
# Begins the line with the answer. ssh and login scripts print lines, too.
MARK = "osvc-ha answers: "
UPGRADE = "upgrade osvc_ha on all nodes (docs/upgrade.md)"
# A shell's exit code for a missing program.
NOT_FOUND = 127
_answerable: Set[Callable[..., Any]] = set()


class Unreached(ObserveError):
    """A node has not answered. Unless a subclass says otherwise, it may have done what it was asked."""


class TooLate(Unreached):
    """A node has not answered in time."""


class OtherRelease(Unreached):
    """A node's osvc_ha does not understand the request, or ours does not understand its answer."""


def answerable(function: FunctionT) -> FunctionT:
    """Let other nodes call a module's function. Its first parameter is the Host, and msgspec knows its other types, or they are Path."""
    _answerable.add(function)
    return function


@dataclass(frozen=True)
class Peer:
    """A node of the cluster, which may be this one. seconds: how long another node may take. via: the option --via."""

    node: str
    is_local: bool
    host: Host
    seconds: float = SECONDS
    via: str = ""

    def ask(
        self, function: Callable[Concatenate[Host, Arguments], ResultT], /, *arguments: Arguments.args, **named: Arguments.kwargs
    ) -> ResultT:
        """Call a function on the node, and return its result.

        Raises the function's HaError with the node's name in front, ApplyError for its OSError, and Unreached without an answer.
        """
        assert function in _answerable, f"{function.__name__} lacks @answerable"
        try:
            if self.is_local:
                with _naming_os_errors():
                    return function(self.host, *arguments, **named)
            names = list(inspect.signature(function).parameters)[1:]
            return cast(ResultT, self._send_request(function, {**dict(zip(names, arguments)), **named}))
        except HaError as error:
            error.args = (f"{self.node}: {error}",)
            raise

    def spell_command(self, argv: Sequence[str], *ssh_options: str) -> List[str]:
        """Return the command line that runs a program on the node. Only for streams, such as tar's or a terminal's."""
        return list(argv) if self.is_local else ssh.spell_command(self.node, argv, *ssh_options)

    def spell_own_command(self, words: Sequence[str]) -> List[str]:
        """Return the command line that runs osvc-ha on the node. Only for streams."""
        return [PROGRAM, *words] if self.is_local else ssh.spell_own_command(self.node, words, self.via)

    def _send_request(self, function: Callable[..., Any], arguments: Dict[str, Any]) -> Any:
        request = _encode(_Request(function.__module__, function.__name__, arguments))
        try:
            done = self.host.run(self.spell_own_command([COMMAND]), self.seconds, request)
        except TimedOut as error:
            raise TooLate(f"no answer within {self.seconds:g} s; see `osvc-ha status`") from error
        except ApplyError as error:
            raise Unreached(str(error)) from error
        line, is_whole, _ = done.out.partition(f"\n{MARK}")[2].partition("\n")
        if not is_whole:
            raise self._explain_silence(done)
        answer: _Answer = _convert(json.loads(line), _Answer)
        output.note(*answer.secrets)
        if answer.failure:
            raise _find_class(answer.failure.classes)(answer.failure.message)
        return _convert(answer.result, get_type_hints(function)["return"])

    def _explain_silence(self, done: Completed) -> Unreached:
        if f"No such command '{COMMAND}'" in done.err:
            return OtherRelease(f"has an earlier release of osvc_ha; {UPGRADE}")
        # Never the standard output, where half an answer may have a secret.
        said = done.err.strip().rpartition("\n")[2].strip() or f"exit code {done.code}"
        if self.via:
            return Unreached(f"{said}; see --via")
        if done.code == NOT_FOUND:
            return Unreached(f"{said}; run `osvc-ha install` there")
        return Unreached(f"{said}; `osvc-ha doctor` checks ssh")


@dataclass(frozen=True)
class _Request:
    module: str
    function: str
    arguments: Dict[str, Any]


@dataclass(frozen=True)
class _Failure:
    """classes: the error's class and its bases."""

    classes: List[str]
    message: str


@dataclass(frozen=True)
class _Answer:
    """secrets: those that the function has read. The caller hides them in its output, as it would after a call of its own."""

    secrets: List[str]
    result: Any = None
    failure: Optional[_Failure] = None


def answer_request() -> None:
    """Be `osvc-ha answer`: read a request, call its function, and print the answer."""
    try:
        result = _call_function(sys.stdin.read())
        answer = _Answer(output.list_secrets(), result)
    except HaError as error:
        classes = [_name_class(kind) for kind in type(error).__mro__]
        answer = _Answer(output.list_secrets(), failure=_Failure(classes, str(error)))
    output.unfiltered_stdout().write(f"\n{MARK}{_encode(answer)}\n")


def _call_function(text: str) -> Any:
    try:
        request: _Request = _convert(json.loads(text), _Request)
    except ValueError as error:
        raise Unreached(f"the request has not arrived whole: {error}") from error
    function = _find_function(request)
    types = get_type_hints(function)
    try:
        inspect.signature(function).bind(None, **request.arguments)
    except TypeError as error:
        raise OtherRelease(f"has another release of osvc_ha ({request.function}: {error}); {UPGRADE}") from error
    arguments = {name: _convert(value, types[name]) for name, value in request.arguments.items()}
    with _naming_os_errors():
        return function(Host(), **arguments)


def _find_function(request: _Request) -> Callable[..., Any]:
    module = None
    if request.module.startswith("osvc_ha."):
        try:
            module = importlib.import_module(request.module)
        except ModuleNotFoundError as error:
            if not request.module.startswith(error.name or ""):
                raise
    function: Optional[Callable[..., Any]] = getattr(module, request.function, None)
    if callable(function) and function in _answerable:
        return function
    raise OtherRelease(f"has another release of osvc_ha, without {request.module}.{request.function}; {UPGRADE}")


@contextmanager
def _naming_os_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise ApplyError(f"{error.filename}: {error.strerror}" if error.filename else str(error)) from error


def _name_class(kind: type) -> str:
    return f"{kind.__module__}.{kind.__qualname__}"


def _find_class(names: Sequence[str]) -> Type[HaError]:
    """Return the first of these error classes that a message alone makes. Nobody catches one that this process has not imported."""
    known = [HaError]
    for kind in known:
        known.extend(child for child in kind.__subclasses__() if "__init__" not in vars(child))
    by_name = {_name_class(kind): kind for kind in known}
    return next((by_name[name] for name in names if name in by_name), HaError)


def _encode(value: object) -> str:
    """Return a value as one line of ASCII. msgspec's own JSON refuses a file name that is not UTF-8."""
    # Not at the top, for a status check imports modules that have answerable functions.
    import msgspec

    return json.dumps(msgspec.to_builtins(value, str_keys=True, enc_hook=_encode_path))


def _encode_path(value: object) -> str:
    if not isinstance(value, Path):
        raise NotImplementedError(f"a {type(value).__name__} cannot be sent to a node")
    return str(value)


def _convert(value: object, kind: Any) -> Any:
    import msgspec

    try:
        return msgspec.convert(value, kind, str_keys=True, dec_hook=lambda path_class, text: path_class(text))
    except msgspec.ValidationError as error:
        raise OtherRelease(f"has another release of osvc_ha ({error}); {UPGRADE}") from error
