"""The nodes' kernel: makes it run on any CPU, and checks whether it boots on this machine."""

from __future__ import annotations

import os
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.lab.process import Process
from osvc_ha.planner.errors import ApplyError

KERNEL = "linux.uml"
OF_HOST = ("root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro")
LIBRARY = "ptrace.so"
# The limit for a boot that takes one second on an idle machine.
SECONDS = 60.0
# User-Mode Linux (6.1, and still 6.12) keeps a fixed 2,696 bytes of a program's vector registers, and hands over just these to be set.
# The machine's kernel takes all that the CPU has, or EFAULT: 11,008 bytes with Intel's AMX, and every guest panicked at its first
# program. With this ptrace zeros follow: registers in their first state, as they are, for no program in a guest may use AMX.
PTRACE = r"""
extern long syscall(long, ...);
extern void *memcpy(void *, const void *, unsigned long);
struct iovec { void *base; unsigned long length; };
static char registers[65536];

long ptrace(int request, int pid, long what, struct iovec *data)
{
    struct iovec all = { registers, sizeof registers };
    long word;
    if (request >= 1 && request <= 3) /* PTRACE_PEEK...: the C library returns what it read */
        return syscall(101, (long)request, (long)pid, what, &word) < 0 ? -1 : word;
    if (request == 0x4205 && what == 0x202 && data->length < sizeof registers) { /* PTRACE_SETREGSET, NT_X86_XSTATE */
        memcpy(registers, data->base, data->length);
        data = &all; /* no more is read than the CPU has */
    }
    return syscall(101, (long)request, (long)pid, what, data);
}
"""


def make_library(directory: Path) -> None:
    """Build the library once, before a kernel is started with ``environment`` of the same directory."""
    done = Host().run(["tcc", "-shared", "-nostdlib", "-o", str(directory / LIBRARY), "-"], text=PTRACE)
    if done.code:
        raise ApplyError(f"tcc: {done.words}")


def environment(directory: Path) -> dict[str, str]:
    """Return the variables for a kernel whose memory is a file in this directory."""
    return {**os.environ, "TMPDIR": str(directory), "LD_PRELOAD": str(directory / LIBRARY)}


def why_not(directory: Path, seconds: float = SECONDS) -> str:
    """Return why no kernel boots on this machine; "" if one does. Takes a second, because the test kernel only powers off."""
    more = ("mem=64M", f"uml_dir={directory}/uml", "con=null", "con0=null,fd:2", "quiet", "init=/bin/busybox", "--", "poweroff", "-f")
    console = directory / "console"
    try:
        make_library(directory)
        tried = Process.start(KERNEL, [KERNEL, *OF_HOST, *more], console, directory, environment(directory))
    except ApplyError as error:
        return str(error)
    try:
        ended = tried.wait(seconds)
        code = tried.returncode if ended else 0
    finally:
        tried.kill()
        tried.close()
    if ended and not code:
        return ""
    how = f"timed out after {seconds:g} s" if not ended else f"ended by signal {-code}" if code < 0 else f"exit code {code}"
    words = last_words(console.read_text(errors="replace"))
    return f"{how}: {words}" if words else how


def last_words(console: str) -> str:
    """Return the reason of a kernel's panic, on one line."""
    return " | ".join((console.rpartition("\nCPU: ")[0] or console).strip().splitlines()[-2:])[-500:]
