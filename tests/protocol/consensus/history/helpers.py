"""Helpers that several test files of this package use."""

from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.consensus.service import Propose, RequestClose
from hive.wire.version import NEW_FORMATS


def upgraded(hive):
    """Switches an old log, and waits until the frontier has moved under the current formats."""
    assert hive.ask(hive.nodes[0], Propose(UPGRADE, bytes([NEW_FORMATS]))).outcome.ok
    hive.until(lambda: all(hive.anchoring(n).roots.table.has_closed for n in hive.nodes))
    return hive


def close(hive):
    """Returns the present time, once every running node has applied its close."""
    at_ms = hive.now_ms
    hive.run(6)
    hive.ask(hive.leader(), RequestClose(at_ms))
    hive.until(lambda: all(hive.anchoring(n).frontier_ms >= at_ms for n in hive.cluster.running))
    return at_ms


def grow(hive, count=12):
    for _ in range(count):
        assert hive.increment(hive.leader()).ok


def final(hive, node, at_ms):
    hive.until(lambda: hive.past(node, at_ms).final)
    return hive.past(node, at_ms).hidden
