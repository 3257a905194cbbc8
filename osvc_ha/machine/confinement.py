"""Shows a container's folder to a program that opens files by their paths, such as rsync.

The program gets a mount namespace of its own. There the folder is mounted again, so that the kernel follows none of its symbolic links,
opens none of its devices, and runs none of its files. That needs only bash and util-linux.
"""

from __future__ import annotations

# Where a program sees the folder that it reads, and the one that it writes. Outside of its namespace both are empty.
SOURCE = "/run/osvc_ha-views/source"
TARGET = "/run/osvc_ha-views/target"
# The exit code of rsync when a container has removed a file during the copy.
VANISHED = 24
# The working directory holds on to the folder between the check and the mount. Linux before 5.10 ignores nosymfollow, so it is read back.
# The variable makes each version of mount use the same system call.
SCRIPT = r"""set -e; view=$1 root=$2 inside=$3; shift 3; export LIBMOUNT_FORCE_MOUNT2=always
fail() { echo "$1" >&2; exit 1; }
list_mounts() { grep -E "^([^ ]+ ){4}$view[/ ]" /proc/self/mountinfo; }
cd -P -- "$root"; wanted=${PWD%/}/$inside; cd -P -- "$wanted"
test "${PWD%/}" = "${wanted%/}" || fail "$wanted: a symbolic link leads there; put the folder itself in its place"
test -d "$view" || mkdir -p "$view"
mount --no-mtab --no-canonicalize --rbind /proc/self/cwd "$view"; cd /
list_mounts | while read -r _ _ _ _ point options _; do printf -v point %b "${point//\\/\\0}"
mount --no-mtab --no-canonicalize -o "remount,bind,$options,nosymfollow,nodev,nosuid,noexec" none "$point"; done
list_mounts | grep -qv ,nosymfollow && fail "$wanted: cannot be mounted with nosymfollow; upgrade to Linux 5.10 and util-linux 2.38"
exec "$@"
""".strip().replace("\n", "; ")


def confine_folder(view: str, root: object, inside: str = "") -> tuple[str, ...]:
    """Return the words before a program that sees a folder at SOURCE or TARGET.

    root: a trusted path. inside: the folder's name below it, to which no link may lead.
    """
    # With private propagation the namespace would keep another service's DRBD device mounted. With -p, bash reads no startup file.
    return ("unshare", "--mount", "--propagation=slave", "bash", "--norc", "-pc", SCRIPT, "osvc-ha", view, str(root), inside)
