"""The nodes of uml_agents.py with Docker and real ssh, and a large disk for the data of both."""

import sys
from pathlib import Path

from tests.support.clusters.uml_agents import AgentLab
from tests.support.folders.mirror_nodes import SSHD, make_ssh_files

# This kernel lacks the families ip and inet of nftables. So iptables is the legacy one, and a project's network gets its tables without
# rules: only containers in the host's network can be reached.
NFT = r"""#!/bin/sh
[ "$1" = -f ] || { /usr/sbin/nft.real "$@" | sed -E 's/table bridge (\w+)_inet/table inet \1/'; exit; }
sed -E '/^    /d; s/table inet (\w+)/table bridge \1_inet/' | /usr/sbin/nft.real "$@"
"""
FURNISH = f"""
blkid /dev/ubda >/dev/null || mkfs.ext4 -qm0 -Eassume_storage_prezeroed=1 /dev/ubda
mount --mkdir -o noatime /dev/ubda /srv/disk
for name in osvc_ha docker; do mkdir -p /srv/disk/$name /var/lib/$name; mount --bind /srv/disk/$name /var/lib/$name; done
mount --mkdir -t cgroup2 none /sys/fs/cgroup/unified
mount --make-rshared /
for name in iptables ip6tables; do for kind in "" -save -restore; do ln -sf $name-legacy$kind /usr/sbin/$name$kind; done; done
ln -sf {Path(sys.executable).with_name("docker-compose")} /usr/local/bin/
test -e /usr/sbin/nft.real || mv /usr/sbin/nft /usr/sbin/nft.real; cp /ctl/etc/nft /usr/sbin/
{SSHD}
"""
# The nodes' root is a chroot, out of which runc cannot pivot.
DOCKER = "DOCKER_RAMDISK=1 setsid dockerd --log-level=warn >/var/log/dockerd.log 2>&1 &"


class SshLab(AgentLab):
    memory, disk = 768, 8192
    poll_seconds = 2.0

    def files(self, name):
        files = super().files(name)
        (self.directory / "ctl" / name / "disk/usr/bin/ssh").unlink()
        return {**files, **make_ssh_files(self.directory), "nft": NFT, "furnish": files["furnish"] + FURNISH}

    def make(self):
        """The node that was first has frozen itself, while it waited for the others."""
        super().make()
        for name in self.names:
            self.order(name, "thaw_node")

    def sh(self, name, script, seconds=300):
        return self.nodes[name].must(script, seconds)

    def await_two_copies(self, asked, path, seconds):
        """Return the node that runs a service with a mirror."""

        def find_protected():
            running = [node for node, one in self.instances(asked, path).items() if (one.avail, one.state) == ("up", "idle")]
            return [node for node in running if self.nodes[node].alive and "ds:UpToDate/UpToDate" in self.nodes[node].read("/proc/drbd")]

        self.until("two copies", find_protected, bool, seconds)
        return find_protected()[0]


class DockerLab(SshLab):
    memory = 1536

    def start_daemons(self, name):
        node = self.nodes[name]
        node.must(DOCKER)
        self.until(f"{name}: Docker", lambda: node.run("docker version", 120).code, (0).__eq__, 300)
        super().start_daemons(name)
