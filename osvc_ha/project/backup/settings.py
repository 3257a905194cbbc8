"""Where a project's backups go, with which password, and when."""

from __future__ import annotations

import re
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from osvc_ha import PROGRAM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.imported import OFF_SITE
from osvc_ha.cluster.projects import locate_scheduler
from osvc_ha.cluster.schedules import add_all_weeks
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.records import Format
from osvc_ha.plugins.backups.kinds import Storage
from osvc_ha.project.records import OF_BACKUPS, find_stored, store_values

from .restic import ON_NODE, URL, Repository, hide_login
from .warnings import SINCE

KEY = "settings"
# The value of --repository for the cluster's own nodes.
NODES = "nodes"
NIGHTLY = "02:00-04:00"
WEEKLY = "05:00-06:00 sun"
# A word of --schedule -> the agents' schedules of the backup and of the verification.
SCHEDULES = {"nightly": (NIGHTLY, WEEKLY), "none": ("", "")}
SCHEDULE = re.compile(r"[\w@:,*%+ -]{2,80}\Z", re.ASCII)
VARIABLE = re.compile(r"""(?:export +)?([A-Z][A-Z0-9_]*)\s*=\s*(?:"([^"\0]*)"|'([^'\0]*)'|([^\s\0]*))(?:\s+#.*)?""")
COPIES = 2


class Settings(NamedTuple):
    """Holds the settings. repository: "" for the nodes. variables: the logins of its backend. nodes: those that have a repository."""

    password: str
    repository: str = ""
    variables: Mapping[str, str] = {}
    keep: int = Storage().keep
    nodes: tuple[str, ...] = ()
    schedule: str = ""

    def list_repositories(self, project: str) -> list[Repository]:
        """Return the repositories. The first that answers takes a backup, and the others get a copy."""
        variables = {**self.variables, "RESTIC_PASSWORD": self.password}
        urls = [self.repository] if self.repository else [ON_NODE + node for node in self.nodes]
        return [Repository(project, url, variables) for url in urls]


SETTINGS_FORMAT = Format(Settings, 1)


def find_settings(project: str, host: Host) -> Settings | None:
    """Return the settings; None before the first backup."""
    return find_stored(SETTINGS_FORMAT, project, OF_BACKUPS, KEY, host)


def make_settings() -> Settings:
    """Return the settings of a project that has none, with a new password."""
    return Settings(secrets.token_hex(20))


def choose_nodes(settings: Settings, home: str, cluster: Cluster) -> Settings:
    """Give two nodes a repository, so that one outlives any node. The project's home comes last, because it has the originals."""
    kept = [node for node in settings.nodes if node in cluster.nodes]
    others = sorted(cluster.nodes, key=lambda node: (node == home, node))
    nodes = dict.fromkeys((*kept, *others))
    return settings._replace(nodes=tuple(nodes)[:COPIES])


def read_variables(text: str) -> dict[str, str]:
    """Return the logins in the file of --credentials. No message has a line of it."""
    found = {}
    for number, line in enumerate(text.removeprefix("\ufeff").splitlines(), 1):
        if line.strip() and not line.strip().startswith("#"):
            match = VARIABLE.fullmatch(line.strip())
            if not match:
                raise ConfigError(
                    f"--credentials: line {number} is no NAME=VALUE; write one such as AWS_ACCESS_KEY_ID=…, and quote its spaces"
                )
            found[match[1]] = match[2] or match[3] or match[4] or ""
    return found


def change_settings(settings: Settings, repository: str, credentials: Path | None, password_file: Path | None, host: Host) -> Settings:
    """Return the settings with what these options say."""
    if repository and repository != NODES and not URL.match(repository):
        raise ConfigError(f"--repository {hide_login(repository)}: write {NODES}, or a repository of restic such as sftp:USER@HOST:/PATH")
    if repository and repository != settings.repository:
        settings = settings._replace(repository="" if repository == NODES else repository, variables={})
    if credentials:
        settings = settings._replace(variables=read_variables(host.read(credentials) or ""))
    if password_file:
        if not (password := (host.read(password_file) or "").removeprefix("\ufeff").strip()) or "\n" in password:
            raise ConfigError(f"--password-file {password_file}: has to have one line; `osvc-ha password PROJECT` has printed it")
        settings = settings._replace(password=password)
    return settings


def _write_scheduler(project: str, settings: Settings, template: Sections, agent: str) -> Sections:
    """Return the config of the service that runs the schedule. template: of a service on every node.

    Without a resource that is up, the agents would call the service stopped.
    """
    schedules = SCHEDULES.get(settings.schedule or "none", (settings.schedule, WEEKLY))
    backup, verify = (add_all_weeks(one) if one and agent == "3" else one for one in schedules)
    flag = f"/run/osvc_ha/started/{project}.backups"
    command = f"{PROGRAM} backup {project} --here"
    return {
        "DEFAULT": {**template["DEFAULT"], "status_schedule": add_all_weeks("@10m") if agent == "3" else "@10m", "timeout": "25h"},
        "app#1on": {"type": "forking", "start": f"/bin/mkdir -p {flag}", "stop": f"/bin/rm -df {flag}", "check": f"/bin/test -d {flag}"},
        "task#backup": {"type": "host", "command": command, "schedule": "{env.backup_schedule}"},
        "task#verify": {"type": "host", "command": f"{command} --verify", "schedule": "{env.verify_schedule}"},
        **{name: keys for name, keys in template.items() if name.startswith("sync#")},
        "env": {
            "nodes": "{clusternodes}",
            "backup_schedule": backup or "@0",
            "verify_schedule": verify or "@0",
            OFF_SITE: str(bool(settings.repository)).lower(),
        },
    }


def store_settings(project: str, settings: Settings, orders: Orders) -> None:
    """Give each node the settings."""
    store_values(project, OF_BACKUPS, {KEY: SETTINGS_FORMAT.describe(settings)}, orders)


def schedule_backups(project: str, settings: Settings, template: Sections, orders: Orders) -> None:
    """Have the agents run the schedule, by a service on every node."""
    if configure_schedule(project, settings, template, orders):
        orders.start(locate_scheduler(project))


def configure_schedule(project: str, settings: Settings, template: Sections, orders: Orders) -> bool:
    """Write that service's config. False if the project has no such service, and needs none."""
    path = locate_scheduler(project)
    config = _write_scheduler(project, settings, template, orders.agent)
    found = orders.read().objects.get(path)
    if found is None and settings.schedule in ("", "none"):
        return False
    if found:
        orders.set_values(path, {key: value for key, value in config["env"].items() if key != "nodes"})
    else:
        orders.stop_and_configure(path, config)
    store_values(project, OF_BACKUPS, {SINCE: orders.host.now()}, orders)
    return True
