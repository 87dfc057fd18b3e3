"""A long backlog at a neighbour must not hold up the other logs that are fetched from it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.protocol.reconciliation.fetcher import Fetcher, Gap
from hive.protocol.reconciliation.messages import Served

RELAY, HONEST = b"r" * 20, b"h" * 32


@pytest.mark.parametrize(("flooded", "log_count"), [("evil/x", 50), ("commons/x", 1)])
def test_a_short_log_is_fetched_in_the_second_request(flooded, log_count):
    heads = {}
    fetcher = Fetcher(ReconciliationConfig(), SimpleNamespace(head=heads.get, at=lambda *_: None))
    for number in range(log_count):
        fetcher.add(RELAY, Gap(flooded, bytes([number]) * 32, 1, 10**6, b""), 0)
    fetcher.add(RELAY, Gap("commons/x", HONEST, 1, 1, b""), 0)
    for _ in range(2):
        ((_, ask),) = fetcher.advance(0).asks
        heads.update({each.chain: SimpleNamespace(sequence=each.last) for each in ask.ranges})
        fetcher.served(RELAY, Served(ask.ask, len(ask.ranges), 0), 0)
    assert HONEST in heads
