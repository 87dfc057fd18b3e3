"""A peer without links reads the stored log, and builds its part in consensus on first use."""

from dataclasses import replace

import pytest

from hive.protocol.consensus.service import RequestClose
from hive.protocol.state.past import Past
from simulations.peers.governance.past import backdate
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.history.helpers import upgraded


def opened_offline(hive, node):
    """Stops a node, and recovers a peer without links from its store."""
    running = hive.cluster.peers[node.number]
    hive.world.stop(node)
    core, ports = running.core, replace(running._ports, is_networked=False)
    peer = type(running)(
        running._config, core.federation, core.own, running._own_record, ports, seed=b"offline"
    )
    peer.recover(hive.world.now(node))
    return peer


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_late_participant_takes_over_the_state_and_gives_the_same_final_answer(is_upgraded):
    hive = upgraded(Governed(voters=1)) if is_upgraded else Governed(voters=1)
    voter, writer, reader = hive.nodes
    hive.write(writer, "on time")
    at_ms = hive.now_ms
    hive.run(6)
    hive.ask(voter, RequestClose(at_ms))
    hive.until(lambda: hive.past(reader, at_ms).final)
    backdate(hive.cluster, writer, "commons/late")
    (late,) = hive.until(lambda: reader.store.heads("commons/late"))
    expected = hive.log(reader).ledger.snapshot()

    peer = opened_offline(hive, reader)
    assert peer.stored_log.participant is None
    assert peer.stored_log.ledger.snapshot() == expected
    finality = peer.governance.anchoring.finality
    assert peer.stored_log.ledger.snapshot() == expected
    assert finality.past("commons", at_ms, lambda namespace: True) == Past(True, {late.delta})


@pytest.mark.parametrize("voters", [1, 3])
def test_only_a_voter_that_is_a_quorum_takes_part_from_the_start(voters):
    hive = Governed(voters=voters)
    peer = opened_offline(hive, hive.nodes[0])
    assert (peer.stored_log.participant is not None) == (voters == 1)
    assert peer.governance.log.voter is not None
