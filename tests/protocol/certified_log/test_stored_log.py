"""A peer without links gets its governance state from the stored log."""

import pytest

from hive.protocol.consensus.service import RequestClose
from hive.protocol.state.past import Past
from simulations.peers.governance.past import backdate
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.history.helpers import upgraded


def restarted(hive, node):
    """Stops a node and starts it again, but lets no time pass, so that it has no link yet."""
    hive.world.stop(node)
    hive.start(node)
    return hive.cluster.peers[node.number]


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_restarted_peer_has_the_state_and_gives_the_same_final_answer(is_upgraded, old_log):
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

    peer = restarted(hive, reader)
    finality = peer.governance.anchoring.finality
    assert peer.governance.log.stored.ledger.snapshot() == expected
    assert finality.past("commons", at_ms, lambda namespace: True) == Past(True, {late.delta})
