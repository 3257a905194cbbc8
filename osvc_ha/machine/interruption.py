"""Ctrl-C, SIGTERM and a lost terminal, for a command that has to undo its work. No signal interrupts the undoing."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from osvc_ha.host import Host
from osvc_ha.machine.child import Redirection

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)


class InterruptibleHost(Host):
    """The machine, until ``interrupt``. Then its programs are killed, and each wait of each thread ends with KeyboardInterrupt."""

    def __init__(self) -> None:
        self._interrupted = threading.Event()
        self._children: set[int] = set()

    def interrupt(self) -> None:
        """End all programs and waits."""
        self._interrupted.set()
        for pid in tuple(self._children):
            with suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)

    def sleep(self, seconds: float) -> None:
        """Wait. With 0, only check for an interruption."""
        if self._interrupted.wait(seconds):
            raise KeyboardInterrupt

    @contextmanager
    def _command(self, argv: Sequence[str], env: Mapping[str, str] | None, files: Redirection) -> Iterator[subprocess.Popen[str]]:
        self.sleep(0)
        with super()._command(argv, env, files) as child:
            self._children.add(child.pid)
            try:
                self.sleep(0)
                yield child
            finally:
                self._children.discard(child.pid)
        self.sleep(0)

    @contextmanager
    def catching_signals(self) -> Iterator[None]:
        """In the body, a signal only calls ``interrupt``. One that is ignored, as under nohup, stays ignored."""
        heeded = (number for number in SIGNALS if signal.getsignal(number) != signal.SIG_IGN)
        source, sink = os.pipe()
        os.set_blocking(sink, False)
        # Python runs a handler in the main thread, which does not wake when another thread has got the signal.
        listener = threading.Thread(target=self._hear_signals, args=(source,))
        listener.start()
        woken = signal.set_wakeup_fd(sink)
        before = {number: signal.signal(number, lambda *_: None) for number in heeded}
        try:
            yield
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)
            signal.set_wakeup_fd(woken)
            os.close(sink)
            listener.join()

    def _hear_signals(self, source: int) -> None:
        with open(source, "rb", buffering=0) as pipe:
            while numbers := pipe.read(1):
                if numbers[0] in SIGNALS:
                    self.interrupt()

    def guard_output(self, say: Callable[[str], None]) -> Callable[[str], None]:
        """Return ``say`` for a terminal that may be lost without a signal, as that of `ssh NODE COMMAND` is."""

        def say_or_interrupt(line: str) -> None:
            try:
                say(line)
            except OSError:
                self.interrupt()

        return say_or_interrupt
