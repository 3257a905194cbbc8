"""What a system has in common with the configs and files that an import writes for it. Pure.

The systems take these from here, because the importer imports no system.
"""

from __future__ import annotations

import re

from osvc_ha.cluster.types import short_name

# In an application's directory: the files from cfg and sec objects.
GIVEN_FILES = "files"
# There too: the hosts file of each container on a project's network, and the mark of a start that has come past the containers.
HOSTS_FILES = "names"
STARTED_FILE = "started"
# There too, while the guard has paused or ended the containers.
FENCED_FILE = "stopped-without-agent"
LOCALHOST = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n"
# The mode of the directory around a replicated folder, while the application may enter it.
OPEN_FOLDER = 0o711
# The methods of a replicated folder, and where two of them mount their file systems in that directory.
COPIES = "copies"
SNAPSHOTS = "snapshots"
MIRROR = "mirror"
SNAPSHOT_DISK = "btrfs"
MIRROR_DISK = "ext4"
# The kernel shrinks no btrfs below so many bytes.
SMALLEST_IMAGE = 256 * 2**20
OLDEST_TRAEFIK = (2, 11)
# One static option of Traefik, and the word in it that stands for the addresses of all nodes.
TRAEFIK_OPTION = re.compile(r"(?:--)?([A-Za-z][\w-]*(?:\.[\w-]+(?:\[\d{1,2}\])?)*)=(\S*)\Z")
TRAEFIK_NODES = "nodes"
# In Traefik's directory: the folder that it watches, and the file there that names its certificate.
TRAEFIK_DYNAMIC = "dynamic"
TRAEFIK_TLS = f"{TRAEFIK_DYNAMIC}/osvc_ha_tls.yml"
# In the watched folder: the router of Traefik's API. The line that begins so has its ``user:password``.
TRAEFIK_LOGIN_FILE = "osvc_ha_api.yml"
TRAEFIK_LOGIN_LINE = "# login: "
# In the directory of a Redis or MongoDB: the data that each purge has left.
PURGED = "purged"
LOG_FORMATS = ("text", "json", "journald")


def name_network(path: str) -> str:
    """Return the name of an application's network in the engine."""
    return f"osvc-ha.{short_name(path)}"


def locate_application(path: str) -> str:
    """Return the default directory of an application."""
    return f"/run/osvc_ha/applications/{short_name(path)}"


def locate_hosts(path: str, container: str) -> str:
    """Return the hosts file of a container on a project's network, by its name in the engine."""
    return f"{locate_application(path)}/{HOSTS_FILES}/{container}"


def locate_folder(path: str) -> str:
    """Return the default directory around a service's replicated folder."""
    return f"/var/lib/osvc_ha/folders/{short_name(path)}"


def locate_carried(path: str) -> str:
    """Return where each node has its copies of the project's files that an imported service mounts."""
    return f"/var/lib/osvc_ha/mounts/{short_name(path)}"
