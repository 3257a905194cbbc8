"""Plans for Traefik itself.

Theory.

1. *A Traefik that serves is never restarted for its settings.* They change on all nodes at the same moment, and so all ports would close
   together. They are written only while it does not run; until then a warning asks for a restart.
2. *A certificate is checked, then copied.* Traefik takes the copy over while it runs. A wrong renewal leaves the last copy in force.
3. *A failed order is repeated.* Traefik orders only when its dynamic configuration changes. The nodes share the name of the challenge for
   ``*.<domain>``, and some DNS providers keep one value for it. So each node repeats after a pause of its own.
   The pauses grow to a day: Let's Encrypt allows five failures an hour, and in the long run one a day.
4. *What ACME has issued stays*, also after unprovisioning: a CA limits how often it issues the same names.
5. *A start serves only certificates of the configured CA.* Those of another CA are set aside, and come back with that CA.
6. *A resolver with an HTTP or TLS challenge is ours to run*: client/sharing.py.
"""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.cluster.addresses import is_address
from osvc_ha.cluster.traefik_versions import describe_refusal, name_remedy
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Facts, Plan, Step, Verb

from .config import Config
from .state import (
    API,
    CERTIFICATE,
    ENVIRONMENT,
    ISSUED,
    MARK,
    SETTINGS,
    Actual,
    Desired,
    count_retries,
    is_ours,
    name_log,
    order_text,
    settings_text,
)

RESTART = "restart this service on one node after the other"
ORDER_PAUSE = 240.0
ORDER_STAGGER = 150.0
# The pause before each retry, as a multiple of the first. The last one is repeated.
ORDER_BACK_OFF = (1, 4, 16, 64, 360)


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the settings of this node. A stop needs none."""
    if verb in (Verb.STOP, Verb.UNPROVISION):
        return Desired(verb, config)
    addresses = {node.address or cluster.resolved.get(name, "") for name, node in cluster.nodes.items()}
    settings = settings_text(config, cluster.local, sorted(filter(is_address, addresses)))
    return Desired(verb, config, settings, sum(name < cluster.local for name in cluster.nodes))


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps of each verb."""
    if desired.verb in (Verb.STOP, Verb.UNPROVISION):
        return tuple(_stop(actual, desired))
    if desired.verb is Verb.FOLLOW:
        serving = () if actual.is_served else (_serve(actual),)
        return (*_follow(actual, desired), *_restore_login(actual, desired), *serving) if actual.pid else ()
    return tuple(_start(actual, desired))


def _start(actual: Actual, desired: Desired) -> Iterator[Step]:
    """PROVISION writes the same files, for a container that starts before this resource."""
    if not actual.pid:
        for refusal in _refusals(actual, desired.config):
            yield Step("resolve", "traefik", refusal)
        # Before the settings are replaced, because they tell the CA of a store without a record.
        for store in actual.stores:
            if not store.settled or store.has_staging:
                why = f"{store.resolver.storage} may hold only certificates from {store.resolver.server}"
                yield Step("switch", store.resolver.name, why, context=store)
        for name, text in _wanted(actual, desired).items():
            if actual.files.get(name) != text:
                yield Step("write", name, f"{desired.config.file(name)} differs from the keywords", payload=text)
        is_switched = any(store.resolver.ordering and (store.has_staging or not store.settled) for store in actual.stores)
        if is_switched or not actual.is_served:
            yield _serve(actual)
    if desired.verb is Verb.START and not actual.answers:
        if desired.config.launch and not actual.pid:
            yield Step("launch", "traefik", "Traefik does not run")
        else:
            yield Step("await", "traefik", f"Traefik does not answer at {desired.config.api}")


def _serve(actual: Actual) -> Step:
    return Step("serve", ISSUED, "Traefik lacks certificates that osvc_ha has stored", context=[store.resolver for store in actual.stores])


def _wanted(actual: Actual, desired: Desired) -> dict[str, str]:
    return {SETTINGS: desired.settings, **{name: given.text for name, given in actual.given.items() if not given.trouble}}


def _refusals(actual: Actual, config: Config) -> Iterator[str]:
    if not config.domain:
        yield "domain is missing; name the domain of the services, such as ha.example.com"
    if bool(config.tls_cert) == bool(config.acme_provider):
        yield "Traefik needs its certificate in one way; set either tls_cert and tls_key, or acme_provider and acme_email"
    for name, text in actual.files.items():
        if not is_ours(text):
            yield f"{config.file(name)} was not written by osvc_ha, so it stays; move it, or set the keyword directory"
    yield from (given.trouble for name, given in actual.given.items() if given.trouble and actual.files.get(name, "") in ("", MARK))


def _follow(actual: Actual, desired: Desired) -> Iterator[Step]:
    there = actual.files.get(CERTIFICATE, "")
    given = actual.given[CERTIFICATE]
    if not is_ours(there):
        return
    if desired.config.tls_cert:
        if not given.trouble and given.text != there:
            yield Step("write", CERTIFICATE, f"{desired.config.tls_cert} has a new certificate", payload=given.text)
    elif actual.unissued is not None and actual.unissued > _choose_pause(count_retries(there), desired.rank):
        why = f"ACME has issued no certificate within {actual.unissued:.0f} s, so Traefik orders it again"
        yield Step("write", CERTIFICATE, why, payload=order_text(actual.now, count_retries(there) + 1))


def _restore_login(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Write the API's router if somebody has removed it. Without it nothing can check this Traefik."""
    if API in actual.given and API not in actual.files:
        yield Step("write", API, f"{desired.config.file(API)} is missing", payload=actual.given[API].text)


def _choose_pause(retries: int, rank: int) -> float:
    return ORDER_PAUSE * ORDER_BACK_OFF[min(retries, len(ORDER_BACK_OFF) - 1)] + rank * ORDER_STAGGER


def _stop(actual: Actual, desired: Desired) -> Iterator[Step]:
    if actual.pid and desired.config.launch:
        yield Step("end", "traefik", "OpenSVC stops Traefik on this node")
    for name, text in actual.files.items() if desired.verb is Verb.UNPROVISION else ():
        if is_ours(text):
            yield Step("remove", name, "the service is unprovisioned")


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for a start without a certificate, or over files of somebody else."""
    refuse_unresolved("traefikd", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return what is wrong with a Traefik that runs."""
    config = desired.config
    if not actual.pid or not desired.settings:
        return ()
    found = [f"{given.trouble}; the last good copy stays in force" for given in actual.given.values() if given.trouble]
    if any(actual.files.get(name) != text for name, text in _wanted(actual, desired).items() if name in (SETTINGS, ENVIRONMENT)):
        found.append(f"keywords or nodes have changed since Traefik started; {RESTART}")
    if not actual.engine:
        found.append(f"engine={config.engine}: no such socket, so Traefik finds no containers; start Docker, or set engine=none")
    if actual.refused:
        found.append(f"{describe_refusal(actual.refused)}; {name_remedy(actual.refused)}")
    if actual.unissued is not None:
        remedy = f"errors are in {name_log(config)}, and a restart orders again at once"
        found.append(f"ACME has not issued a certificate for *.{config.domain} yet; {remedy}")
    found += (f"the last order for {names} has failed, and is repeated: {why}" for names, why in actual.refusals.items())
    for store in actual.stores:
        if store.has_staging or (store.names and store.origin != store.resolver.server):
            found.append(f"{store.resolver.storage} has certificates that are not from {store.resolver.server}; {RESTART}")
    return tuple(found)


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return its process."""
    return (("pid", str(actual.pid)),) if actual.pid else ()
