"""With many namespaces, a comparison reads and lists only the ranges of names that changed."""

import pytest

from hive.protocol.ports import Truncate
from hive.protocol.reconcile_events import Changed, ReconcileRequested
from hive.protocol.reconciliation.messages import Roots, SkipRoots, parse_untrusted
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US
from hive.wire.randomness import Stream
from tests.support.protocol.reconciliation_world import (
    Replica,
    World,
    agreements,
    chain_of,
    memory,
    peer,
    pen_of,
)

COUNT = 1_400


def name_of(number):
    return f"acme/n{number:04}"


@pytest.fixture(scope="module")
def logs():
    return [chain_of(pen_of(1, name_of(n)), [memory("x"), memory("y")]) for n in range(COUNT)]


class Pair:
    """Two replicas with the first delta of each log. The first hides `hidden` from the second."""

    def __init__(self, logs, lacking=(), hidden=(), **settings):
        self.hidden, self.asked_count = tuple(hidden), 0
        config = ReconciliationConfig(**settings)
        self.one = Replica(peer(1), self.admits, config, view_key=lambda _: self.hidden)
        self.two = Replica(peer(2), config=config, view_key=lambda _: ())
        self.world = World(self.one, self.two)
        for number, log in enumerate(logs):
            for replica in (self.one, self.two)[: 1 if number in lacking else 2]:
                self.world.give(replica, log[:1])
        self.world.connect()
        self.world.run(2 * SECOND_US)

    def admits(self, other, namespace):
        self.asked_count += 1
        return namespace not in self.hidden

    def compare(self, initiator):
        """Runs a session and its follow-ups, and returns their pages and ranges."""
        self.world.sent.clear()
        self.asked_count = 0
        self.world.feed(initiator, ReconcileRequested(None))
        self.world.settle()
        self.world.run(2 * SECOND_US)
        return self.messages(self.one) + self.messages(self.two)

    def messages(self, replica):
        frames = [send.payload for sender, send in self.world.sent if sender == replica.id]
        return [parse_untrusted(each) for each in frames if b"roots" in each[:16]]

    @property
    def is_equal(self):
        return self.one.digest() == self.two.digest()


def test_one_difference_is_found_without_reading_or_listing_most_namespaces(logs):
    pair = Pair(logs)
    pair.world.give(pair.one, logs[1_200])
    messages = pair.compare(pair.two)
    assert pair.is_equal
    assert sum(len(each.roots) for each in messages if isinstance(each, Roots)) < COUNT // 3
    assert pair.asked_count < COUNT // 2


def test_scattered_changes_converge_over_short_sessions(logs):
    stream = Stream(b"views", "changes", b"0")
    lacking = stream.sample(list(range(COUNT)), 20)
    pair = Pair(logs, lacking, session_messages_max=24, session_namespaces_max=4, slice_lines=900)
    for number in stream.sample(list(range(COUNT)), 20):
        replica = (pair.one, pair.two)[stream.below(2)]
        pair.world.give(replica, logs[number])
        pair.world.run(SECOND_US // 100)
    emptied = logs[700][0].header
    for replica in (pair.one, pair.two):
        replica.store.apply([Truncate(emptied.chain, 0)])
        pair.world.feed(replica, Changed(emptied.namespace, None))
    pair.two.news.clear()
    pair.world.run(200 * SECOND_US)
    assert pair.is_equal
    assert agreements(pair.two)


def test_a_change_of_access_takes_effect_in_the_next_comparison(logs):
    pair = Pair(logs, lacking=[900], hidden=[name_of(900)])
    assert not pair.is_equal
    pair.hidden = tuple(name_of(number) for number in range(1_000, 1_100))
    pair.world.give(pair.one, logs[1_050])
    pair.compare(pair.one)
    assert pair.two.store.has(logs[900][0].id)
    assert not pair.two.store.has(logs[1_050][1].id)
    sent = pair.messages(pair.one)
    told = [root.namespace for each in sent if isinstance(each, Roots) for root in each.roots]
    told += [one.last for each in sent if isinstance(each, SkipRoots) for one in each.ranges]
    assert told
    assert not set(told) & set(pair.hidden)


def test_a_probe_of_a_few_dozen_namespaces_checks_only_the_changed_ones(logs):
    pair = Pair(logs[:50], lacking=[7], hidden=[name_of(7)])
    pair.compare(pair.two)
    assert pair.asked_count == 0
    pair.hidden = ()
    pair.world.give(pair.one, logs[20])
    pair.compare(pair.two)
    assert pair.is_equal
