"""The frontend of a listener: where it listens, who may connect, and by which TLS name. Pure."""

from __future__ import annotations

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.labels import Listener
from osvc_ha.planner.values import joined
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import MARK, NAMED, OTHERS, WAITS, section


def frontend(config: Config, listener: Listener) -> str:
    """The first lines of the listener's fragment, without those that choose a backend."""
    text = f"{MARK}{listener.key} ({shown(listener.source)})\nfrontend fe:{section(listener.key)}\n"
    # An address from a label may come later, with a VIP, or be wrong. Without `transparent` HAProxy would not start at all.
    late = " transparent" if listener.bind else ""
    text += "".join(f"    bind {joined(bind, listener.port)}{' v4v6' if bind == '::' else late}\n" for bind in config.bind)
    if listener.maxconn:
        text += f"    maxconn {listener.maxconn}\n"
    if listener.accept_proxy:
        # From nobody else, because a PROXY header can name any client.
        text += "".join(f"    acl balancer src {one}\n" for one in listener.accept_proxy)
        text += "    tcp-request connection expect-proxy layer4 if balancer\n"
    if not listener.shares:
        return text + _only_allowed(listener, "session")
    below = f"-m end -i {listener.sni[1:]}" if listener.sni.startswith("*.") else f"-i {listener.sni}"
    named = f"{NAMED}{below} }}\n" if listener.sni else ""
    refuse = "    tcp-request content reject if { req.ssl_hello_type gt 0 } or WAIT_END\n"
    return text + WAITS.lstrip("\n") + (f"{OTHERS}\n{named}" if listener.sni_default else named + refuse)


def behind(listener: Listener, relayed: bool = False) -> str:
    """The lines of each of its backends: those of a frontend that others may share, as all share the relay's."""
    idle = f"    timeout tunnel {listener.idle_timeout}s\n" if listener.idle_timeout else ""
    return idle + (_only_allowed(listener, "content") if listener.shares or relayed else "")


def _only_allowed(listener: Listener, moment: str) -> str:
    """Who may connect. A line for each network, because HAProxy reads no more than 64 words of one."""
    if not listener.allow:
        return ""
    return "".join(f"    acl allowed src {one}\n" for one in listener.allow) + f"    tcp-request {moment} reject if !allowed\n"
