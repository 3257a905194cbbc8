"""Several writers change one head, while messages are lost, late and out of order."""

import random

import pytest

from osvc_ha.project.plan.head import Head
from osvc_ha.project.plan.votes import Ballot, Vote, accept_head, find_last_ballot, find_newest, is_majority, promise_ballot

NODES = ("n1", "n2", "n3")


def write_heads(node, votes, late, stored, chance):
    """Act as a command, one message at a time. Each head lists all changes that led to it."""
    asked = chance.sample(NODES, chance.randint(2, 3))
    seen = find_last_ballot([votes[other] for other in asked])
    ballot = Ballot(seen.round + 1, node)
    promised = {}
    for other in asked:
        yield
        if vote := promise_ballot(votes[other], ballot, seen):
            votes[other] = promised[other] = vote
    changes = find_newest(promised.values()).head.absent
    for serial in range(1, 4) if is_majority(promised, NODES) else ():
        changes = (*changes, f"{ballot} {serial}")
        offered = Vote(ballot, ballot, serial, Head(absent=changes))
        accepted = []
        for other in NODES:
            yield
            if chance.random() < 0.25:
                late.append((other, offered))
            elif vote := accept_head(votes[other], offered):
                votes[other] = vote
                accepted.append(other)
        if not is_majority(accepted, NODES):
            return
        stored.append(changes)


@pytest.mark.parametrize("seed", range(20))
def test_no_stored_change_is_ever_lost(seed):
    """Whichever two nodes are asked later, and whatever a returning node or a late message brings."""
    chance = random.Random(seed)
    votes = dict.fromkeys(NODES, Vote())
    late, stored, commands = [], [], {}
    for _ in range(1500):
        node = chance.choice(NODES)
        if late and chance.random() < 0.1:
            other, offered = late.pop(chance.randrange(len(late)))
            votes[other] = accept_head(votes[other], offered) or votes[other]
        elif node not in commands and (not commands or chance.random() < 0.1):
            commands[node] = write_heads(node, votes, late, stored, chance)
        elif node in commands and (chance.random() < 0.03 or next(commands[node], "ended")):
            del commands[node]
        known = find_newest([votes[other] for other in chance.sample(NODES, 2)]).head.absent
        assert all(known[: len(changes)] == changes for changes in stored[-3:])
    assert len(stored) > 20
