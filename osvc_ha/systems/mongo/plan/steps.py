"""The steps there are, and what they carry. The context of each is the planner's Desired, but for those that only wait or write. Pure.

    do                on     args            what apply does
    write-config      node   host            renders mongod.conf (state/mongod_conf.py) into the directory; makes the data directory
    launch            node   host            starts mongod, unless it runs and only does not listen yet; waits until it accepts connections
    wait              node   host            waits until a mongod that something else starts accepts connections
    initiate          set    host, priority, under the host's lock: checks, and again ``pause`` seconds later; if both plans begin with
                             pause           this step: replSetInitiate with this member alone (documents.first_config); waits
                                             until it is a writable primary
    create-users      node   host            creates the user through the localhost exception, on a primary that has no users; does
                                             nothing if another node has initiated the set
    add               node   change          see reconfig; a node adds only its own member
    vote, unvote      node   change          see reconfig
    remove            node   change          see reconfig
    priority          set    change          see reconfig
    sync-from         set    host, heir      makes ``heir`` (host:port) replicate from this node's member, and the others from ``heir``
                                             (replSetSyncFrom); waits a little for it, and ignores a refusal: it only saves time
    step-down         node   host, seconds,  replSetStepDown on this node's mongod
                             catch_up
    wait-primary      set    not             waits until a majority sees a writable primary other than ``not`` (host:port)
    drain             node   seconds         waits
    elect             set    order           replSetStepUp on one member of ``order`` (place=host:port) after the other, until one is
                                             primary; then nobody waits for a lost node
    tell              path                   writes the members (payload) for the dns system of this node, and wakes the followers
    withdraw          srv    host            waits until the SRV record no longer has ``host`` (host:port), for a limited time
    rotate-log        node   host            mongod.log becomes mongod.log.1, and mongod opens a new one
    hush-log          node   host            setParameter: no lines about connections that ask without a login
    stop              node   host            ends mongod, and waits until it is gone. Forced if it is still primary: the plan has
                                             decided that it may go
    remove-directory  node   host            removes what osvc_ha made in the directory; never the keyfile, nor anything else
    wait-ready        set                    loops: checks again, plan(actual, context) again, does its steps but
    settle                                   for these two; until that plan is empty. ApplyError with its last sentence after
                                             ready_timeout, and at once with the sentence of a ``resolve``
    await-majority    set                    nothing: members that come back, or a person, have to do it (Step.theirs)
    resolve           set                    nothing: guard refuses the plan with its sentence

*reconfig*: find the primary; read its configuration (replSetGetConfig); ``state.documents.changed(document, change)`` makes the next one,
with version + 1 (None: already done; UnsafePlan: no longer right); replSetReconfig without force on that primary; wait until it is
committed (commitmentStatus). After a race (ConfigurationInProgress, NewReplicaSetConfigurationIncompatible, NotWritablePrimary,
CurrentConfigNotCommittedYet): read again, until the deadline. Before each attempt after a failed one, and always before ``remove`` and
``vote``: check again, and go on only if the step is still planned (``decide_again``). ``change``: a state.documents.Change as text.
"""

from __future__ import annotations

from osvc_ha.planner.types import Follows, Step
from osvc_ha.systems.mongo.state import Actual, Desired, SetConfig
from osvc_ha.systems.mongo.state.documents import Change

from .topology import primary

Args = tuple[tuple[str, str], ...]


def group_step(do: str, on: str, why: str, desired: Desired, more: Args = (), needs: Follows = Follows.EVERYTHING) -> Step:
    """Return a step that looks at the set or plans again when it is done: ``desired`` is its context."""
    return Step(do, on, why, (*more, *_group_words(desired)), needs=needs, context=desired)


def _group_words(desired: Desired) -> Args:
    """Return the set for scripts that read ``osvc-ha plan --format json``. osvc_ha itself does not read them."""
    return (
        ("verb", desired.verb.value),
        ("local", desired.local),
        ("scope", " ".join(desired.scope)),
        ("nodes", " ".join(f"{node}={host}" for node, host in desired.hosts.items())),
        ("members", " ".join(desired.members)),
        ("staying", " ".join(desired.staying)),
        ("first", str(desired.first).lower()),
        ("majority", str(desired.majority).lower()),
        ("waiting", " ".join(desired.waiting)),
    )


def at(desired: Desired, node: str) -> Args:
    """Return the address of the node's mongod."""
    return (("host", desired.member_at(node)),)


def resolve(desired: Desired, why: str, override: str = "") -> Step:
    """Return a step that guard refuses, because only a person can decide. Its sentence is the error and the status line."""
    return Step(
        "resolve", desired.config.replica_set, why + (f"; set {override} to do it anyway" if override else ""), needs=Follows.MEMBERSHIP
    )


def reconfig(do: str, on: str, why: str, change: Change, desired: Desired, before: SetConfig, after: SetConfig, actual: Actual) -> Step:
    """Return one replSetReconfig as a step; a ``resolve`` if 5.0 or later would refuse it because it changes the implicit write concern."""
    head = actual.views.get(primary(actual, desired))
    implicit = head is not None and head.default_write_concern == "implicit"
    if implicit and before.implicit_write_concern != after.implicit_write_concern:
        return resolve(
            desired,
            f"{why}, but that would change the implicit default write concern, which MongoDB refuses; "
            "run db.adminCommand({setDefaultRWConcern: 1, defaultWriteConcern: {w: 'majority'}}) first",
        )
    return group_step(do, on, why, desired, (("change", change.text()),), Follows.MEMBERSHIP)
