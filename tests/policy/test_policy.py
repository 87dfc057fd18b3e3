"""Who decides an action, and what voters refuse."""

from dataclasses import replace

import pytest

from hive.errors import StateError
from hive.policy import actions
from hive.policy.actions import PROPOSE, VOTE
from hive.policy.approvals import Approvals
from hive.policy.table import PolicyTable
from hive.protocol.policy.held_writes import WantContent
from tests.support.policy.policy_world import Governed

TWO_OF_THREE = """
[approval]
approvers = ["acme/acme-eu-agent", "acme/acme-us-agent", "bell"]
threshold = 2
actions = ["write"]
"""


@pytest.fixture
def world():
    return Governed()


def test_a_shared_namespace_needs_all_owners_until_they_agree_on_fewer(world):
    id = world.propose("commons/x", "owner_threshold = 1")
    rival = world.propose("commons")
    assert world.vote(world.eu, id) == ""
    assert "already voted" in world.vote(world.us, id)
    assert world.state(id) == "pending"
    assert world.vote(world.bell, id) == ""
    assert "stale" in world.vote(world.eu, rival)
    world.until(lambda: world.state(id) == "active")
    world.enact("commons/x/y")
    outer = world.propose("commons")
    world.vote(world.eu, outer)
    assert world.state(outer) == "pending"


def test_two_sides_of_a_partition_cannot_both_decide(world):
    id = world.propose("acme/x")
    world.isolate(world.us)
    assert "no quorum" in world.vote(world.us, id)
    assert world.vote(world.eu, id, approves=False) == ""
    world.heal()
    world.until(lambda: world.state(id, world.us) == "rejected")
    assert "rejected" in world.vote(world.us, id)


def test_voters_repeat_every_check_of_the_proposer(world):
    """Threat (malicious peer): Forging an approval, omitting a co-owner, or crashing voters with a
    policy.
    Defence: Every voter bounds, parses and tests the policy, and checks owners and signatures.
    """
    good, shared = world.proposal("acme/x"), world.proposal("commons")
    head, acme, bell = good.source, *shared.orgs
    foreign = {"namespace": "bell", "source": 'namespace = "bell"'}
    for proposal, reason in (
        (replace(good, source=f"{head}rules = '{'(' * 1000}'"), "nested more than"),
        (replace(good, source=head + 'tests = [{action="link", expect="deny"}]'), "expects deny"),
        (replace(good, source=head + 'readers = ["bell"]'), "unknown organisation"),
        (replace(good, source=head + "owner_threshold = 2"), "never be reached"),
        (replace(good, source=foreign["source"]), "different namespaces"),
        (replace(good, **foreign), "does not match"),
        (replace(good, **foreign, orgs=(replace(acme, is_owner=False), bell)), "does not own"),
        (replace(shared, orgs=(acme,)), "whether bell owns"),
        (replace(shared, proposer=bell.party), "proposer does not match"),
        (replace(good, at_ms=good.at_ms - 3_600_000), "stale"),
    ):
        assert reason in world.submit(world.eu, PROPOSE, proposal.to_body())
    for kind in (PROPOSE, VOTE, actions.DISCOUNT, actions.ACTIVATE):
        assert world.submit(world.bell, kind, b"\xff")

    id = world.propose("acme/x", 'regions = ["eu-*"]')
    forged = replace(world.ballot(world.bell, id), party=acme.party)
    flipped = replace(world.ballot(world.eu, id, approves=False), approves=True)
    for vote in (forged, flipped):
        assert "not signed" in world.submit(world.bell, VOTE, vote.to_body())
    assert "not an approver" in world.vote(world.bell, id)
    assert "not an approver" in world.vote(world.eu, id, as_agent=True)
    assert "only the node" in world.submit(world.bell, actions.WITHDRAW, id)
    assert "not prepared" in world.submit(world.bell, actions.ACTIVATE, id)
    later_ms = good.expires_at_ms + 60_000
    with pytest.raises(StateError, match="expired"):
        world.eu.peer.policy.approvals.check_vote(world.ballot(world.eu, id), later_ms)

    world.isolate(world.us)
    world.vote(world.eu, id)
    assert world.submit(world.bell, actions.ACTIVATE, id)
    assert "being activated" in world.submit(world.eu, PROPOSE, world.proposal("acme").to_body())


def test_the_approvers_also_guard_the_policy_and_those_above_it(world):
    world.enact("acme/x", TWO_OF_THREE)
    id = world.propose("acme", "retention_days = 1")
    world.vote(world.eu, id)
    world.vote(world.bell, id, approves=False)
    world.vote(world.eu, id, as_agent=True)
    assert world.state(id) == "pending"
    world.vote(world.us, id, as_agent=True, approves=False)
    assert world.state(id) == "rejected"


def test_an_approved_write_is_made_once_across_restarts(world):
    world.enact("acme/x", TWO_OF_THREE)
    assert world.write(world.us, "acme/x").refusal.reason.code == "approval_required"
    id = world.request_write(world.us, "acme/x")
    (shown,) = world.answer(world.eu, world.ask(world.eu, WantContent(id))).drafts
    assert shown.to_draft().body.text == "secret otter"
    assert not world.answer(world.bell, world.ask(world.bell, WantContent(id))).drafts
    assert "not an approver" in world.vote(world.us, id, as_agent=True)
    world.stop(world.us)
    world.vote(world.eu, id, as_agent=True)
    world.vote(world.bell, id)
    us = world.restart(world.us)
    world.until(lambda: us.store.heads("acme/x"))
    assert world.state(id) == "approved"
    us = world.restart(us)
    world.until(lambda: world.state(id, us) == "done" and world.hits(world.eu, "acme/x"))
    assert [head.sequence for head in us.store.heads("acme/x")] == [1]
    assert us.store.meta("held-write/0") == b""

    state, copy = world.eu.peer.policy.approvals, Approvals(PolicyTable())
    copy.restore(state.snapshot())
    assert copy.snapshot() == us.peer.policy.approvals.snapshot()
    assert (copy.table.versions, copy.table.approved) == (
        state.table.versions,
        state.table.approved,
    )


def test_one_organisation_cannot_fill_the_log(world):
    state, large = Approvals(PolicyTable()), world.proposal("commons", "#" * 32_000)
    for number in range(16):
        state.propose(replace(large, at_ms=large.at_ms + 1 + number), large.at_ms)
    with pytest.raises(StateError, match="no room"):
        state.propose(large, large.at_ms)
    state.propose(replace(large, proposer=large.orgs[1].party), large.at_ms)
    later_ms = large.expires_at_ms + 1_000
    state.propose(replace(large, at_ms=later_ms), later_ms)
    assert len(state.actions) < 8
