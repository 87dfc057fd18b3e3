"""Owners retire a namespace: every node purges it, and nothing brings it back."""

from dataclasses import replace

import pytest

from hive.memory.proofs.bundle import cited_records, needed_records, verify_bundle, write_bundle
from hive.policy.actions import PROPOSE
from hive.policy.approvals import RETIREMENT_VOTES_KEPT_MS, Approvals
from hive.policy.document import parse
from hive.policy.model import PolicyError
from hive.policy.table import PolicyTable
from hive.protocol import events as ev
from hive.protocol.certified_log.anchors.index import tag_of
from hive.protocol.messages import Deltas
from hive.protocol.policy.retirement import PURGED, tombstones
from hive.protocol.ports import Row
from hive.protocol.refusals import NAMESPACE_RETIRED
from hive.wire.codec import encode
from tests.support.policy.policy_world import Governed, holds

RETIRED, OLD, KEPT = "retired = true", "commons/2027", "commons/20270"


@pytest.fixture
def world():
    return Governed()


def retire(world):
    id = world.propose(OLD, RETIRED)
    assert world.vote(world.eu, id) == ""
    assert world.state(id) == "pending"  # bell owns the commons too
    assert world.vote(world.bell, id) == ""
    world.until(lambda: is_purged(world.eu) and is_purged(world.bell))


def is_purged(node):
    return tombstones(node.store) == {OLD: PURGED}


def anchored(node):
    anchoring, tag = node.peer.governance.anchoring, tag_of(node.peer.core.federation, OLD)
    return [
        path for x in (anchoring.index, anchoring.roots.index) for path in x.groups if tag in path
    ]


def test_every_node_purges_it_and_a_replica_that_returns_revives_nothing(world):
    """Threat (malicious peer): Reviving a retired namespace.
    Defence: Its tombstone refuses every delta.
    """
    secret, *others = world.write(world.us, f"{OLD}/a", *(f"otter {n}" for n in range(40))).ids
    world.write(world.bell, OLD)
    kept = world.write(world.eu, KEPT).ids
    world.until(lambda: holds(world.eu, others) and holds(world.us, kept) and anchored(world.eu))
    deltas = [held.delta for held in world.us.store.rows_after(Row(0), 100)]
    bundle = write_bundle(
        needed_records(world.us.peer.core.trust, cited_records(deltas), kept=lambda _: None), deltas
    )
    first = world.propose(OLD, "audit_reads = true")  # a first policy waits for every node
    assert world.vote(world.eu, first) == world.vote(world.bell, first) == ""
    world.until(lambda: world.state(first, world.us) == "active")
    world.stop(world.us)
    world.answer(
        world.eu, world.forget(world.eu, world.agents["acme-eu"], secret, namespace=f"{OLD}/a")
    )
    assert world.eu.store.forgets_of(secret)

    retire(world)
    assert not world.eu.store.forgets_of(secret)
    assert holds(world.us, [secret])
    nodes = world.restart(world.eu), world.restart(world.us), world.bell
    world.until(lambda: all(is_purged(x) and not anchored(x) for x in nodes))
    for node in nodes:
        assert node.store.namespaces("commons") == (KEPT,)
        assert not node.store.cut_offs(1)
        assert OLD not in node.peer.core.access.holders.prefixes(node.peer.core.own.org)
        assert world.write(node, f"{OLD}/new").refusal.reason is NAMESPACE_RETIRED
    assert world.write(nodes[1], KEPT, "heron").ids

    sender = world.bell.peer.core.own.peer
    world.until(lambda: sender in nodes[0].peer.core.connected)
    frame = ev.FrameReceived(sender, Deltas(tuple(each.to_bytes() for each in deltas)).to_body())
    world._put(0, nodes[0].peer.core.own.peer, frame)
    world.run(5)
    assert not any(node.store.has(secret) for node in nodes)
    assert any(
        getattr(x, "refusal", None) and x.refusal.reason is NAMESPACE_RETIRED for x in nodes[0].news
    )
    report = verify_bundle(bundle, world.federation.id, world.now(world.bell).wall_us // 1_000)
    assert report.totals == {"valid": len(deltas)}


def test_no_later_policy_and_no_loss_of_the_log_undoes_it(world):
    retire(world)
    assert "is retired" in world.submit(world.eu, PROPOSE, world.proposal(f"{OLD}/a").to_body())
    policies = world.restart(world.bell).peer.core.policies
    policies.replace(())
    assert policies.is_retired(f"{OLD}/a")
    assert not policies.is_retired(KEPT)


def test_it_needs_the_upgrade_and_spares_top_level_namespaces(old_log, world):
    assert "upgraded" in world.submit(world.eu, PROPOSE, world.proposal(OLD, RETIRED).to_body())
    with pytest.raises(PolicyError, match="line 2: commons is a top-level"):
        parse(f'namespace = "commons"\n{RETIRED}')


def test_an_old_retirement_drops_its_votes_and_stays_in_force(world):
    retire(world)
    approvals, restored = world.eu.peer.policy.approvals, Approvals(PolicyTable())
    (action,) = approvals.in_state("active")
    cited = [action.proposal.record, *(x.record for x in (*action.votes, *action.proposal.orgs))]
    for age_ms, is_cited in ((1, True), (RETIREMENT_VOTES_KEPT_MS + 1, False)):
        at_ms = action.changed_at_ms + age_ms
        approvals.propose(replace(world.proposal(KEPT), at_ms=at_ms), at_ms)
        kept = encode(approvals.actions[action.id].to_plain())
        assert {each in kept for each in cited} == {is_cited}
    restored.restore(approvals.snapshot())
    assert restored.table.is_retired(OLD)
    assert restored.snapshot() == approvals.snapshot()
    assert list(restored.actions.items()) == list(approvals.actions.items())
