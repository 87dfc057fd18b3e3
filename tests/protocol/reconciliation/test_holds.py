from hive.protocol.limits.load_state import Load
from hive.protocol.reconciliation.holds import WAITS, Holds
from hive.wire.clock import SECOND_US
from tests.protocol.dissemination.helpers import PEER


def test_a_node_that_returns_to_a_busy_namespace_catches_up_at_once():
    assert not Holds(lambda namespace: Load.FLOWING, [PEER]).skips_offer(PEER, "busy", 1)
    assert Holds(lambda namespace: Load.BEHIND, [PEER]).skips_offer(PEER, "busy", 1)


def test_steady_load_postpones_an_offer_only_for_a_while():
    holds = Holds(lambda namespace: Load.FLOWING if namespace == "busy" else Load.QUIET)
    assert not holds.skips_offer(PEER, "quiet", 1)
    assert holds.skips_offer(PEER, "busy", 1)
    assert holds.take_due(5 * SECOND_US) is None
    due_us = 1 + WAITS[Load.FLOWING].offer_s * SECOND_US
    assert holds.take_due(due_us) == PEER
    assert not holds.skips_offer(PEER, "busy", due_us)
