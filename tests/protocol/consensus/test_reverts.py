"""The governance log when a store is reverted to a snapshot."""

import pytest

from hive.protocol.consensus.service import Propose, RequestClose
from simulations.nodes.world import run_world
from simulations.peers.governance.counter import INCREMENT
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.helpers import is_level, reverted_while_cut_off


def test_a_reverted_voter_refetches_its_entries_and_answers_become_final_again():
    hive, voter, other = reverted_while_cut_off()
    hive.write(voter, "after", "acme/notes")
    hive.run(10)
    hive.heal()
    hive.until(lambda: is_level(hive) and voter.store.heads("commons/notes"))
    assert hive.increment(other).ok
    assert hive.count(voter) == 2
    at_ms = hive.now_ms
    hive.run(6)
    hive.ask(voter, RequestClose(at_ms))
    hive.until(lambda: all(hive.past(node, at_ms).final for node in hive.nodes))


def test_a_reverted_voter_does_not_fork_its_log_because_a_stale_peer_answers_first():
    hive = Governed(nodes=3, voters=1, orgs=["acme"], shipped_timers=True)
    voter, stale, ahead = hive.nodes
    hive.until(lambda: len(hive.log(voter).members.nodes) == 3 and is_level(hive))
    snapshot = list(voter.disk.history)
    hive.isolate(stale)
    assert hive.increment(ahead).ok
    hive.until(lambda: hive.count(ahead) == 1)
    hive.world.stop(voter), hive.world.stop(ahead), hive.heal()
    voter.disk.put(snapshot)
    hive.trial.promises.truth.lost(voter.number)
    hive.start(voter)
    hive.until(lambda: hive.log(voter).sync.heard_from)
    request = hive.world.ask(stale, Propose(INCREMENT, b"late"))
    hive.run(0.2)
    hive.start(ahead)
    assert hive.until(lambda: stale.answers.get(request)).outcome.ok
    hive.until(lambda: is_level(hive), 20)
    assert hive.count(voter) == 2


def test_the_anchor_of_a_withdrawn_branch_does_not_prevent_finality():
    hive = Governed(nodes=3, voters=1, orgs=["acme"])
    voter, writer, witness = hive.nodes
    snapshot = list(writer.disk.history)
    hive.isolate(voter)
    before = hive.write(writer, "before")
    hive.until(lambda: witness.store.has(before))
    hive.world.stop(witness), hive.world.stop(writer), hive.heal()
    writer.disk.put(snapshot)
    hive.start(writer)
    hive.run(5)
    hive.write(writer, "after"), hive.write(writer, "after, too")
    hive.run(5)
    hive.start(witness)
    hive.until(
        lambda: voter.store.has(before) and voter.store.heads("commons/notes")[0].sequence == 3
    )
    at_ms = hive.now_ms
    hive.run(6)
    hive.ask(voter, RequestClose(at_ms))
    hive.until(lambda: all(hive.past(node, at_ms).final for node in hive.nodes))


@pytest.mark.integration
def test_a_sole_voter_that_is_reverted_to_before_the_log_does_not_fork_it():
    async def scenario(world):
        await world.snapshot("acme-1")
        source = 'namespace = "acme/app"\nretention_days = 365'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(3)
        await world.revert("acme-1")
        await world.advance(8)
        assert len({world.node(name).governance.status().head for name in world.names}) == 1

    run_world(0, scenario, names=("acme-1", "acme-2"), is_governed=False)
