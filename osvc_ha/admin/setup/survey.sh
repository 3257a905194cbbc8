# Prints what `osvc-ha init` has to know of a server, and changes nothing. A bare server has no Python.

section() { printf '\n@@%s\n' "$1"; }

# keyword FILE SECTION NAME: a value of the agent's config. The whole file has a secret.
keyword() { sed -n "/^\[$2\]/,/^\[/s/^$3 *= *//p" "/etc/opensvc/$1" | head -n 1; }

survey() {
    section name; uname -n
    section machine_id; cat /etc/machine-id
    section system; (. /etc/os-release && echo "$ID $VERSION_ID")
    section architecture; uname -m
    section kernel_without_drbd; modinfo drbd >/dev/null || uname -r
    section systemd; test -d /run/systemd/system && echo yes
    section host_keys; cat /etc/ssh/ssh_host_*_key.pub | cut -d ' ' -f 1,2
    section packages; dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Version}\n' | sed -n 's/^installed //p'
    section docker; command -v docker
    section compose; docker compose version --short
    section agent; program=$(command -v om) && if [ "$(head -c 2 "$program")" = '#!' ]; then echo 2.1; else echo 3; fi
    section version; /opt/osvc-ha/bin/osvc-ha --version | sed 's/.* //'
    section unfinished; ls /var/cache/osvc_ha/unfinished
    section cluster_id; keyword cluster.conf cluster id
    section members; keyword cluster.conf cluster nodes
    section services; find /etc/opensvc -name '*.conf' ! -path '*/system/*' ! -name node.conf ! -name cluster.conf | head -n 1
    section mesh; cat /etc/osvc_ha/mesh.json
    section listeners; ss --no-header --listening --numeric --tcp --udp --processes
    section end
}

survey 2>/dev/null </dev/null
