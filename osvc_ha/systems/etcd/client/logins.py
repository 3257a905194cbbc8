"""Makes etcd ask for logins. Each store makes its own user, with root's password."""

from __future__ import annotations

from contextlib import suppress

from osvc_ha.host import Host
from osvc_ha.machine.etcd_api import ROOT, is_let_in
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.config import ROOT_PASSWORD
from osvc_ha.systems.etcd.state import Desired

from .members import api
from .snapshots import name_etcdctl, run


def is_unguarded(desired: Desired, host: Host) -> bool:
    """Does this node's member let in a client without a login, or refuse root? A restore may bring the password of another service."""
    member = api(desired.config, desired.url(desired.local), host)
    with suppress(ObserveError):
        return is_let_in(member._replace(login=None), "any") or not is_let_in(member, "any")
    return False


def require_logins(desired: Desired, step: Step, host: Host) -> None:
    """Set root's password, and turn the logins on. It may be repeated."""
    etcdctl = name_etcdctl(desired)
    password = read_password(str(desired.config.file(ROOT_PASSWORD)), host)
    # If one of these fails for another reason than that it exists, so does a command below.
    for words in (("user", "add", ROOT, "--interactive=false"), ("role", "add", ROOT)):
        with suppress(ApplyError):
            run(host, *etcdctl, *words, text=password)
    for more in (("user", "passwd", ROOT, "--interactive=false"), ("user", "grant-role", ROOT, ROOT), ("auth", "enable")):
        run(host, *etcdctl, *more, text=password)
