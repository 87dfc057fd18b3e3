"""The governance log on complete simulated peers."""

from dataclasses import replace

import pytest

from hive.protocol.certified_log.certificates import ChainVerifier
from hive.protocol.certified_log.charter import RESET, VOTERS
from hive.protocol.commands import Authored
from hive.protocol.consensus.service import Propose, ReadIndex, SubmitCharter
from hive.protocol.ports import PutMeta
from hive.protocol.refusals import NOT_FRESH
from hive.trust.identity.issuing import NodePlace
from simulations.peers.governance.charters import charter
from simulations.peers.governance.counter import INCREMENT
from simulations.peers.governance.past import write
from tests.protocol.consensus.consensus_world import Governed


def verified_head(log):
    verifier = ChainVerifier(log.core.trust)
    for index in range(1, log.index + 1):
        verifier.add(log.entry(index))
    return verifier.head


def test_a_disabled_log_stores_and_schedules_nothing():
    hive = Governed(voters=0)
    assert hive.increment(hive.nodes[0]).refusal == "governance is not enabled"
    for node in hive.nodes:
        names = [w.name for batch in node.disk.history for w in batch if isinstance(w, PutMeta)]
        assert not any("governance" in name for name in names)
        assert hive.log(node).deadline is None


def test_any_node_can_propose_and_read_and_the_log_survives_a_leader_failure():
    hive = Governed(nodes=4)
    replica = hive.nodes[3]
    assert hive.increment(replica).ok
    assert hive.ask(replica, Propose(INCREMENT, b"?")).outcome.refusal == "not a token"
    assert "unknown kind" in hive.ask(replica, Propose("other", b"")).outcome.refusal
    assert "exceeds" in hive.ask(replica, Propose(INCREMENT, bytes(300_000))).outcome.refusal
    leader = hive.leader()
    hive.world.stop(leader)
    assert hive.increment(replica).ok
    hive.start(leader)
    assert hive.count(leader) == 1
    hive.until(lambda: hive.ask(leader, ReadIndex()).outcome.ok)
    assert hive.count(leader) == 2


def test_a_minority_neither_decides_nor_reads_but_still_writes_memories():
    hive = Governed()
    leader = hive.leader()
    hive.isolate(leader)
    assert hive.increment(leader).is_unavailable
    assert hive.ask(leader, ReadIndex()).outcome.is_unavailable
    assert hive.write(leader, "no consensus needed")


def test_a_voter_whose_disk_fails_acknowledges_nothing():
    hive = Governed()
    leader = hive.leader()
    followers = [node for node in hive.nodes if node is not leader]
    for node in followers:
        node.disk.is_failing = True
    assert hive.increment(leader).is_unavailable
    assert [hive.count(node) for node in hive.nodes] == [0, 0, 0]
    followers[0].disk.is_failing = False
    hive.until(lambda: hive.increment(leader).ok)


def test_nine_voters_survive_the_loss_of_a_region():
    hive = Governed(nodes=9, voters=9, faults=1)
    region = hive.leader().identity.region
    for node in hive.nodes:
        if node.identity.region == region:
            hive.world.stop(node)
    first, *_, last = hive.cluster.running
    assert len(hive.log(first).entry(hive.increment(first).index).certificate) == 6
    hive.world.stop(last)
    assert hive.increment(first).is_unavailable


def test_all_voters_are_replaced_and_a_late_node_follows_by_snapshot(old_log):
    hive = Governed(nodes=5, voters=1)
    old, *new, late = hive.nodes
    stale = charter(hive.world.federation, VOTERS, hive.log(old).ledger.last, [old.identity.record])
    for node in (late, new[2]):
        hive.world.stop(node)
    assert hive.submit(old, VOTERS, new).ok
    hive.run(3)
    assert hive.log(old).ledger.voters.configuration.voters == (old.id,), "a learner is missing"
    hive.start(new[2])
    hive.until(lambda: hive.log(old).voter is None and hive.leader() is not old)
    hive.world.stop(old)
    assert "stale" in hive.ask(new[0], SubmitCharter(stale.to_body())).outcome.refusal
    assert all(hive.increment(new[0]).ok for _ in range(8))
    hive.world.sometimes.clear()
    hive.start(late)
    hive.until(lambda: hive.count(late) == 8 and hive.log(late).ledger.position.first == 1)
    assert hive.world.sometimes["snapshot installed"]
    assert verified_head(hive.log(late)) == hive.log(late).ledger.head
    hive.world.stop(late)
    hive.start(late)
    assert hive.count(late) == 8


def test_a_reset_keeps_the_state_and_discards_a_longer_branch():
    hive = Governed()
    survivor, *lost = hive.nodes
    assert hive.increment(survivor).ok
    hive.isolate(survivor)
    assert hive.increment(lost[0]).ok
    assert hive.submit(survivor, RESET, [survivor]).ok
    assert hive.increment(survivor).ok
    hive.heal()
    hive.until(lambda: all(hive.log(n).ledger.head == hive.log(survivor).ledger.head for n in lost))
    assert [each[-1] for each in hive.cluster.counters[1].tokens] == [1, 3]
    assert hive.increment(lost[0]).ok


def test_a_reset_appoints_new_issuers_when_the_others_are_gone():
    hive = Governed(nodes=2, voters=1, root_holders=1)
    founder, heir = hive.nodes
    hive.world.stop(founder)
    hive.run(45)
    assert hive.ask(heir, write(heir, "commons", "a")).refusal.reason is NOT_FRESH
    federation, last = hive.world.federation, hive.log(heir).ledger.last
    issuers = (federation.orgs["bell"].issuer.record.inception,)
    signed = charter(federation, RESET, last, [heir.identity.record], 0, issuers)
    assert hive.ask(heir, SubmitCharter(signed.to_body())).outcome.ok
    hive.world.stop(heir)
    hive.start(heir)
    hive.until(lambda: isinstance(hive.ask(heir, write(heir, "commons", "b")), Authored), 11)


def test_a_voter_that_lost_its_disk_and_kept_its_keys_does_not_vote():
    hive = Governed()
    first, second, wiped = hive.nodes
    hive.world.stop(wiped)
    wiped.disk.put([])
    old, org = wiped.identity.record.record, hive.world.federation.orgs[wiped.identity.org]
    record = org.node(old.name, NodePlace(old.region, old.zone, old.cell), hive.now_ms)
    assert record.record.inception == old.inception
    hive.world.rename(wiped, replace(wiped.identity, record=record))
    hive.start(wiped)
    hive.until(lambda: hive.increment(wiped).ok)
    assert hive.log(wiped).has_lost_votes
    hive.world.stop(second)
    assert hive.increment(first).is_unavailable


@pytest.mark.slow
def test_nodes_in_other_cells_reach_the_voters():
    hive = Governed(nodes=24, cells=2)
    assert hive.increment(hive.nodes[-1]).ok
    hive.run(10)
    for node in hive.nodes:
        assert hive.ask(node, ReadIndex()).outcome.ok
        assert hive.count(node) == 1
