"""What a node needs before DRBD may be started there: the kernel's module, a valid .res, and protection against two writers. Pure.

Debian has the module of 8.4 in its kernels; Ubuntu, up to 25.04, in a package beside them. That of 9 comes from LINBIT and is built
for each kernel (drbd-dkms), so a new kernel may come without it.
"""

from __future__ import annotations

import re

from osvc_ha.systems.drbd.state import Actual, Configured, Desired, Versions

TEMPLATE = "volume-drbd.conf"
OF_84_AND_3 = "docs/examples/volume-drbd-8.4-agent-3.conf"
DEBIAN = re.compile(r".*-(amd64|arm64)\Z")
UBUNTU = re.compile(r".*-(generic|lowlatency|virtual|kvm|aws|azure|gcp|gke|oracle|ibm)\Z")
OF_NINE = "dkms autoinstall && modprobe drbd"

# Values that never discard a write automatically. Any other value decides by itself which side's writes are lost.
HARMLESS = {
    "after-sb-0pri": ("disconnect", "discard-zero-changes"),
    "after-sb-1pri": ("disconnect",),
    "after-sb-2pri": ("disconnect",),
    "rr-conflict": ("disconnect", "retry-connect", "auto-discard-none"),
}
# The defaults of DRBD 9 (drbd_limits.h).
UNSET = {"on-no-quorum": "suspend-io", "on-no-data-accessible": "io-error"}
QUORUM_OF_NINE = "`quorum majority; on-no-quorum io-error;` in its options section"
OUR_HANDLER = "drbd-fence-peer"


def module_refusal(versions: Versions, node: str) -> str:
    """Return why DRBD cannot run on a node without the module, with the command that installs it; "" where there is one."""
    if not versions.missing:
        return ""
    reason = f" ({versions.said})" if versions.said else ""
    command = module_command(versions.release)
    other = f", or, for DRBD 9, {OF_NINE}" if command != OF_NINE else ""
    return f"{no_module(versions, node)}{reason}; run {command}{other}"


def no_module(versions: Versions, node: str) -> str:
    """Return the same without the way out."""
    return f"{node} has no drbd module for its kernel{f' {versions.release}' if versions.release else ''}"


def module_command(release: str) -> str:
    """Return the command that installs the module for a kernel (`uname -r`): that of 8.4 where the distribution has it."""
    if DEBIAN.match(release):
        return f"apt-get install --reinstall linux-image-{release} && modprobe drbd"
    if UBUNTU.match(release):
        return f"apt-get install linux-modules-extra-{release} && modprobe drbd"
    return OF_NINE


def judged(versions: Versions, node: str, agent: str = "") -> tuple[str, str]:
    """For `osvc-ha doctor`: what this node has, and the command that repairs it or "". agent: 2.1, 3, or ""."""
    if versions.missing:
        return no_module(versions, node), module_command(versions.release)
    template = OF_84_AND_3 if agent == "3" and not versions.nine else TEMPLATE
    loaded = "" if versions.loaded else ", not loaded yet"
    under = f" under agent {agent}" if agent else ""
    return f"drbd {'.'.join(map(str, versions.kernel))}{loaded}; its template{under} is {template}", ""


def doubt_refusal(actual: Actual, desired: Desired) -> str:
    """Return why it cannot be decided whether this node may be promoted, or ""."""
    if not actual.doubts:
        return ""
    return f"cannot check whether {desired.config.res} may be promoted: {'; '.join(actual.doubts)}; fix that, then start it again"


def config_refusal(actual: Actual, desired: Desired) -> str:
    """Return why nothing can be started with this module and these files, in one sentence, or ""."""
    config = desired.config
    if actual.versions.missing and not actual.doubts:
        return module_refusal(actual.versions, actual.local)
    if actual.config_trouble:
        return f"drbdadm rejects the configuration, and starts no resource until it is corrected: {actual.config_trouble}"
    if actual.configured is None and actual.doubts:
        return ""
    if actual.configured is None and actual.file is None:
        return f"{config.file} is missing on {actual.local}; copy it from another node"
    if actual.configured is None:
        return f"{config.file} defines no resource {config.res}; correct the keyword res, or the file"
    hosts = [host.host for host in actual.configured.hosts]
    if actual.local not in hosts:
        return f"{config.res} has no `on {actual.local}` section, only {' '.join(hosts) or 'none'}; add it to {config.file}"
    return ""


def protection_refusal(actual: Actual, desired: Desired) -> str:
    """Return why two nodes could write at the same time after a promotion, or "". Both the files and the kernel are checked."""
    config = desired.config
    configured = actual.configured
    running = actual.running
    if configured is None:
        return ""
    if configured.two_primaries or (running is not None and running.two_primaries):
        where = config.file if configured.two_primaries else "the kernel, not in the file"
        return f"{config.res} has allow-two-primaries set (in {where}); remove it and run drbdadm adjust {config.res}"
    if not config.fencing:
        return ""
    # The utilities of 9 accept the word on 8.4 too, whose kernel has no quorum.
    quorum = configured.quorum != "off" and (actual.versions.nine or not actual.versions.kernel)
    if quorum and configured.fencing != "dont-care":
        both = f"{config.res} has both quorum {configured.quorum} and fencing {configured.fencing}"
        return f"{both}; use only one: quorum with DRBD 9, fencing with 8.4"
    if quorum:
        return _quorum_refusal(configured, running, config.res)
    return _fencing_refusal(configured, running, config.res, actual.versions.nine)


def _quorum_refusal(configured: Configured, running: Configured | None, res: str) -> str:
    """Only nodes with a disk count; a diskless one only breaks ties."""
    if not is_majority(configured.quorum, configured.copies):
        why = f"{res} has quorum {configured.quorum} with {configured.copies} disks, so two separated groups of nodes could both write"
        return f"{why}; set `quorum majority`, then run drbdadm adjust {res}"
    if running is not None and not is_majority(running.quorum, configured.copies):
        return f"the kernel runs {res} with quorum {running.quorum}, the file says {configured.quorum}; run drbdadm adjust {res}"
    return ""


def is_majority(quorum: str, copies: int) -> bool:
    """Can only one group of these nodes have this quorum at a time? Never with `off`."""
    if quorum in ("majority", "all"):
        return True
    return quorum.isascii() and quorum.isdigit() and 2 * int(quorum) > copies


def _fencing_refusal(configured: Configured, running: Configured | None, res: str, nine: bool) -> str:
    setting = QUORUM_OF_NINE if nine else "`fencing resource-and-stonith` and a fence-peer handler"
    way = f"; set {setting}, or let render=true write the .res; then run drbdadm adjust {res}"
    if configured.fencing == "dont-care":
        return f"{res} has neither fencing nor quorum, so both nodes could write while disconnected{way} (fencing=off accepts the risk)"
    if configured.fencing != "resource-and-stonith":
        return f"{res} has fencing {configured.fencing}, so writes continue before the fence-peer handler has answered{way}"
    if not configured.handlers.get("fence-peer"):
        return f"{res} has fencing but no fence-peer handler{way}"
    # 8.4 keeps this option with the disk, and reports none for a detached one.
    attached = running is not None and any(any(host.disks) for host in running.hosts)
    if attached and running is not None and running.fencing != configured.fencing:
        return f"the kernel runs {res} with fencing {running.fencing}, the file says {configured.fencing}; run drbdadm adjust {res}"
    return ""


def config_notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the risky settings in the files, one sentence each."""
    configured = actual.configured
    if configured is None:
        return ()
    lines = []
    for key, harmless in HARMLESS.items():
        value = configured.net.get(key, "disconnect")
        if value not in harmless:
            lines.append(f"{key} {value} discards one node's writes automatically after a split brain; use {harmless[-1]}")
    protocol = configured.net.get("protocol", "C")
    if protocol != "C":
        lines.append(f"protocol {protocol} acknowledges writes before the peer has them, so a failover can lose them; use protocol C")
    return (*lines, *_quorum_notes(actual, configured), *_differences(actual, desired))


def _quorum_notes(actual: Actual, configured: Configured) -> tuple[str, ...]:
    lines = []
    handler = configured.handlers.get("fence-peer", "")
    if actual.versions.nine and OUR_HANDLER in handler and configured.fencing != "dont-care":
        why = f"the fence-peer handler {OUR_HANDLER} is for DRBD 8.4; with DRBD 9 it stops all writes while a peer is disconnected"
        lines.append(f"{why}; set {QUORUM_OF_NINE}, and remove fencing")
    if configured.quorum == "off":
        return tuple(lines)
    answers = {key: configured.options.get(key, unset) for key, unset in UNSET.items()}
    wrong = [f"{key} {answer}" for key, answer in answers.items() if answer != "io-error"]
    if wrong:
        lines.append(f"{' and '.join(wrong)} freezes I/O, and then the service cannot be stopped; use io-error")
    if len(configured.hosts) == 2:
        lines.append("quorum with two nodes stops all writes when one is lost; add a third node as a diskless tiebreaker")
    return tuple(lines)


def _differences(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Between the kernel and the file: an edit that was never applied, or a change by hand."""
    configured = actual.configured
    running = actual.running
    if configured is None or running is None:
        return ()
    res = desired.config.res
    here = next((host for host in configured.hosts if host.host == actual.local), None)
    lines = []
    # The kernel leaves out defaults, so only what it reports can be compared.
    for key in sorted(set(running.net) & set(configured.net) & {"verify-alg", *HARMLESS, "allow-two-primaries"}):
        if running.net[key] != configured.net[key]:
            lines.append(
                f"the kernel runs {res} with {key} {running.net[key]}, the file says {configured.net[key]}; run drbdadm adjust {res}"
            )
    if here is not None and running.hosts and any(running.hosts[0].disks) and running.hosts[0].disks != here.disks:
        disks = f"{' '.join(running.hosts[0].disks)}, {desired.config.file} says {' '.join(here.disks)}"
        lines.append(f"the kernel runs {res} on {disks}; correct the file")
    return tuple(lines)
