# Installs a server's software for `osvc-ha init`. It goes on when its caller is gone, and may be repeated after any step.
#
#   SECONDS_FOR_APT  how long to wait for a locked apt     PACKAGES  those that are missing
#   UNITS            which these must not start            VENDOR    the agent's line for apt, if the agent is missing
#   AGENT_VERSION    the other nodes' version, or empty    COMPOSE   not empty where the distribution has none
#   WHEEL            osvc_ha, or empty if it is installed  MODULES  packages with DRBD, which the archive may no longer have

CACHE=/var/cache/osvc_ha
LOG=/var/log/osvc-ha-init.log
PYTHON=/opt/osvc-ha-python
VIRTUALENV=/opt/osvc-ha
AUTHORITIES=/etc/ssl/certs/ca-certificates.crt

# A new server upgrades itself for some minutes. apt's own time-out covers only one of its locks.
when_unlocked() {
    give_up=$(($(date +%s) + SECONDS_FOR_APT))
    until "$@" >$CACHE/apt.log 2>&1; do
        if ! grep -qE 'Could not get lock|lock was locked' $CACHE/apt.log || [ "$(date +%s)" -ge $give_up ]; then
            cat $CACHE/apt.log
            return 1
        fi
        sleep 1
    done
    cat $CACHE/apt.log
}

install_packages() {
    # A repository of somebody else may be broken. The installation says so if it needs that one.
    when_unlocked apt-get update --quiet || grep -qv 'Could not get lock' $CACHE/apt.log
    when_unlocked apt-get install --quiet --yes --no-install-recommends --no-upgrade --no-remove \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

install_agent() {
    if ! grep -rqs packages.opensvc.com /etc/apt/sources.list /etc/apt/sources.list.d; then
        mkdir -p /etc/apt/keyrings
        curl --fail --silent --show-error --retry 3 --output /etc/apt/keyrings/opensvc.asc https://packages.opensvc.com/gpg.public.key.asc
        echo "deb [signed-by=/etc/apt/keyrings/opensvc.asc] $VENDOR" >/etc/apt/sources.list.d/opensvc.list
    fi
    if [ -z "$AGENT_VERSION" ] || ! install_packages "opensvc-server=$AGENT_VERSION"; then
        install_packages opensvc-server
    fi
}

# fetch_program FOLDER PACKAGE: what these distributions lack comes from conda-forge.
fetch_program() {
    test ! -e "$1/.complete" || return 0
    rm -rf "$1" $CACHE/fetcher $CACHE/downloads
    /usr/bin/python3 -m venv $CACHE/fetcher
    $CACHE/fetcher/bin/pip install --quiet --no-cache-dir py-rattler
    SSL_CERT_FILE=$AUTHORITIES RATTLER_CACHE_DIR=$CACHE/downloads $CACHE/fetcher/bin/python - "$1" "$2" <<'PYTHON'
import asyncio, os, sys, rattler
records = asyncio.run(rattler.solve(["conda-forge"], [sys.argv[2]], virtual_packages=rattler.VirtualPackage.detect()))
asyncio.run(rattler.install(records, sys.argv[1], show_progress=False))
os._exit(0)  # The library's threads may crash an orderly end.
PYTHON
    rm -rf $CACHE/fetcher $CACHE/downloads
    sync
    touch "$1/.complete"
}

install_compose() {
    fetch_program /opt/osvc-ha-compose docker-compose
    mkdir -p /usr/local/lib/docker/cli-plugins
    ln -sf /opt/osvc-ha-compose/bin/docker-compose /usr/local/lib/docker/cli-plugins/docker-compose
}

install_osvc_ha() {
    if ! $VIRTUALENV/bin/python3.15 -m pip --version; then
        fetch_program $PYTHON 'python 3.15.*'
        # The system keeps its authorities up to date.
        ln -sf $AUTHORITIES $PYTHON/ssl/cacert.pem
        $PYTHON/bin/python3.15 -m venv $VIRTUALENV
    fi
    # pip trusts what an interrupted run has left.
    $VIRTUALENV/bin/python3.15 -m pip install --quiet --no-cache-dir ${WAS_INTERRUPTED:+--ignore-installed} "$WHEEL[mongo,dns,patroni]"
    rm "$WHEEL"
}

provide() (
    set -e
    umask 022
    # needrestart would restart Docker, and so the projects that run here.
    export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
    WAS_INTERRUPTED=$(ls $CACHE/unfinished 2>/dev/null || true)
    touch $CACHE/unfinished
    sync $CACHE
    # Debian starts each server that it installs, on the ports that the cluster's own need, and open to everybody.
    test -z "$UNITS" || systemctl mask $UNITS
    test -z "$PACKAGES$VENDOR$WAS_INTERRUPTED" || when_unlocked dpkg --force-confdef --force-confold --configure --pending || true
    test -z "$PACKAGES" || install_packages $PACKAGES
    for package in $MODULES; do install_packages "$package" || true; done
    test -z "$VENDOR" || install_agent
    test -z "$COMPOSE" || install_compose
    test -z "$WHEEL" || install_osvc_ha
    sync
    rm $CACHE/unfinished
)

main() {
    mkdir -p $CACHE
    provide >$LOG 2>&1
    code=$?
    test $code = 0 || { grep -E '^(E|ERROR|curl|dpkg): ' $LOG || tail -n 3 $LOG; } | tail -n 3 >&2
    return $code
}

main </dev/null
