"""Who is entitled to write: proved on every view that hypothesis can think of."""

from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.plugins.sentinel.authority import Claim, View, Vote, find_grant, find_named_master

NODES = ("n1", "n2", "n3", "n4", "n5")
FOREIGN = "10.0.0.9:6379"


@st.composite
def views(draw):
    """Any number of nodes, any votes, any claims."""
    nodes = NODES[: draw(st.integers(1, 5))]
    names = st.sampled_from((*nodes, "", FOREIGN))
    votes = tuple(Vote(node, draw(names), draw(st.integers(-1, 4)), draw(st.booleans()), draw(st.booleans())) for node in nodes)
    claims = tuple(Claim(node, draw(st.sampled_from(("master", "slave", ""))), draw(names)) for node in nodes)
    return View(votes, claims)


@given(views())
def test_a_grant_needs_the_nodes_own_word(view):
    """Nobody is granted who does not say master, and nobody granted is revoked at once."""
    grant = find_grant(view)
    if grant is not None:
        assert {claim.node: claim.role for claim in view.claims}[grant.node] == "master"
        assert grant.node not in grant.revoked


@given(views())
def test_a_minority_grants_nobody(view):
    """Unless a majority of the configured Sentinels answered, nobody is granted."""
    answered = sum(vote.answered for vote in view.votes)
    if 2 * answered <= len(view.votes):
        assert find_grant(view) is None


@given(views(), st.randoms(use_true_random=False))
def test_the_order_of_the_answers_does_not_matter(view, random):
    """Whoever answers first, the grant is the same."""
    votes, claims = list(view.votes), list(view.claims)
    random.shuffle(votes)
    random.shuffle(claims)
    assert find_grant(View(tuple(votes), tuple(claims))) == find_grant(view)


@given(views())
def test_a_node_outranked_by_a_higher_epoch_is_never_granted_by_votes(view):
    """A majority that has not heard of the newest election yet does not count as one."""
    name = find_named_master(view)
    if name:
        own = max(vote.epoch for vote in view.votes if vote.answered and vote.master == name)
        assert all(vote.epoch <= own for vote in view.votes if vote.answered and vote.master)


def votes(*spoken):
    """(name, epoch) or None for silence, one for each Sentinel."""
    return tuple(Vote(f"n{i}", *said) if said else Vote(f"n{i}", answered=False) for i, said in enumerate(spoken, 1))


def claims(**roles):
    """n1="master", n2="n1": it follows n1; "" for silence."""
    return tuple(Claim(node, *({"master": ("master",), "": ("",)}.get(role, ("slave", role)))) for node, role in roles.items())


def test_r5_one_sentinel_alone_is_not_believed():
    """One of three names n2 and the others are silent: no grant, although n2 says master."""
    assert find_grant(View(votes(("n2", 7), None, None), claims(n1="", n2="master", n3="n2"))) is None


def test_r19_promoted_slave_is_enough():
    """The elected Sentinel names n2 under a higher epoch, another still names the dead n1, the third died with it: n2 is granted."""
    grant = find_grant(View(votes(None, ("n2", 1), ("n1", 0)), claims(n1="", n2="master", n3="n1")))
    assert grant is not None and grant.node == "n2"


def test_a_master_that_wakes_up_in_the_middle_of_its_replacement_gets_nothing():
    """Everybody still names n1 and n1 says master, but n2 was promoted already: nobody is granted."""
    assert find_grant(View(votes(("n1", 0), ("n1", 0), ("n1", 0)), claims(n1="master", n2="master", n3="n1"))) is None


def test_abdication_grants_before_any_sentinel_says_so():
    """A planned handover: all Sentinels still name n1, which already follows n2."""
    grant = find_grant(View(votes(("n1", 0), ("n1", 0), ("n1", 0)), claims(n1="n2", n2="master", n3="n1")))
    assert grant is not None and grant.node == "n2" and grant.revoked == ("n1",)


def replacing(master):
    """Two Sentinels that name ``master``, of which the first leads a failover away from it; the third died with it."""
    return (Vote("n2", master, 0, deposing=True), Vote("n3", master, 0), Vote("n1", answered=False))


def test_a_successor_is_granted_before_its_sentinel_has_read_that_it_is_master():
    """n1 is dead. n2 was promoted a moment ago and n3 follows it: no second is lost until +promoted-slave."""
    grant = find_grant(View(replacing("n1"), claims(n1="", n2="master", n3="n2")))
    assert grant is not None and grant.node == "n2" and grant.revoked == ("n1",)


def test_there_is_no_succession_without_a_follower_or_beside_another_master():
    """An old master that returns while the next one is being replaced has no replica; one that still says master is not replaced yet."""
    assert find_grant(View(replacing("n1"), claims(n1="", n2="master", n3="n1"))) is None
    assert find_grant(View(replacing("n1"), claims(n1="master", n2="master", n3="n2"))) is None
    assert find_grant(View(votes(None, ("n1", 0), ("n1", 0)), claims(n1="", n2="master", n3="n2"))) is None
