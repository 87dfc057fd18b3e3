"""Cached digests equal those of a fresh scan after any sequence of changes."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import StoreError
from hive.memory.deltas.log import State, head_after
from hive.protocol.limits.slices import finish
from hive.protocol.ports import LINE_BYTES, Truncate
from hive.protocol.reconcile_events import Changed
from hive.protocol.reconciliation.replica import Replica as Eyes
from hive.protocol.state import digests as digests_module
from hive.protocol.state.digests import (
    LEAF,
    Digests,
    leaf_of,
    lines_between,
    replica_digest,
    span_of,
)
from hive.wire.clock import HLC_MAX, HOUR_US, Hlc
from tests.support.protocol.reconciliation_world import (
    START_US,
    Replica,
    chain_of,
    forget,
    memory,
    peer,
    pen_of,
)

NOTES = "acme/notes"

Step = tuple[str, int, int]
_ACTIONS = st.sampled_from(["grow", "forget", "truncate"])
_STEPS = st.lists(
    st.tuples(_ACTIONS, st.integers(0, 3), st.integers(0, 9)),
    max_size=20,
)


def test_a_leaf_buckets_span_has_exact_bounds() -> None:
    first, last = span_of(leaf_of(12_345_678_901_234), LEAF)
    assert leaf_of(first) == leaf_of(last) == leaf_of(first - 1) + 1 == leaf_of(last + 1) - 1


@settings(max_examples=60, deadline=None)
@given(steps=_STEPS)
def test_cached_digests_equal_a_fresh_scan(steps: list[Step]) -> None:
    replica = Replica(peer(1))
    cached = Digests(replica.store, 8)
    for number, (action, author, amount) in enumerate(steps):
        for namespace, stamp in _carry_out(replica, action, author, amount, number):
            cached.changed(namespace, stamp)
        fresh = Digests(replica.store, 8)
        assert cached.states(NOTES) == fresh.states(NOTES)
        assert cached.heads(NOTES) == fresh.heads(NOTES)


@settings(max_examples=40, deadline=None)
@given(hours=st.lists(st.sampled_from([0, 1, 20, 700]), min_size=1, max_size=15))
def test_a_small_namespace_has_the_same_root_without_a_tree(hours: list[int]) -> None:
    replica = Replica(peer(1))
    for number, hour in enumerate(hours):
        replica.admit(*chain_of(pen_of(number), [memory("x")], None, START_US + hour * HOUR_US))
    digests = Digests(replica.store, 8)
    finish(digests.refresh_root(NOTES), digests.slice)
    assert digests.root(NOTES) == Digests(replica.store, 8).states(NOTES)
    assert not digests._trees


def _carry_out(
    replica: Replica, action: str, author: int, amount: int, number: int
) -> list[tuple[str, Hlc | None]]:
    pen = pen_of(author)
    heads = [head for head in replica.store.heads(NOTES) if head.author == pen.author]
    head = heads[0] if heads else None
    wall_us = START_US + number * HOUR_US
    if action == "grow":
        drafts = [memory(f"{number}/{position}") for position in range(amount)]
        changed = [
            event
            for delta in chain_of(pen, drafts, head, wall_us)
            for event in replica.admit(delta)
        ]
    elif action == "forget" and head is not None:
        target = replica.store.at(head.chain, 1 + amount % head.sequence)
        assert target is not None
        (delta,) = chain_of(pen, [forget(target)], head, wall_us)
        changed = replica.admit(delta)
    elif action == "truncate" and head is not None:
        replica.store.apply([Truncate(head.chain, amount % head.sequence)])
        changed = [Changed(NOTES, None)]
    else:
        changed = []
    return [(event.namespace, event.hlc) for event in changed if isinstance(event, Changed)]


def test_a_replica_digest_covers_states_and_not_bodies() -> None:
    (delta,) = chain_of(pen_of(1), [memory("x")])
    with_body, without, void = (Replica(peer(number)) for number in (1, 2, 3))
    with_body.admit(delta)
    without.admit(delta, body=False)
    void.admit(delta, State.VOID)
    assert with_body.digest() == without.digest() != void.digest()


def test_a_replica_digest_ignores_empty_namespaces() -> None:
    replica = Replica(peer(1))
    replica.admit(chain_of(pen_of(1), [memory("x")])[0])
    names = [NOTES, "acme/none"]
    assert replica_digest(replica.store, names) == replica_digest(replica.store, [NOTES])


def test_every_index_line_is_read_once_when_timestamps_repeat_across_pages(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    replica = Replica(peer(1))
    for author in range(50):
        (first,) = chain_of(pen_of(author), [memory("x")])
        (second,) = chain_of(pen_of(author), [memory("y")], head_after(first))
        replica.admit(first)
        replica.admit(second)
    monkeypatch.setattr(digests_module, "PAGE", 7)
    pages = list(lines_between(replica.store, NOTES, Hlc(0), Hlc(HLC_MAX)))
    assert len(pages) > 1
    assert b"".join(pages) == replica.store.lines(NOTES, Hlc(0), Hlc(HLC_MAX), 1_000)
    assert sum(map(len, pages)) == 100 * LINE_BYTES


def test_unchanged_namespaces_are_not_rescanned_after_cache_eviction() -> None:
    replica = Replica(peer(1))
    names = [f"acme/n{number}" for number in range(6)]
    for name in names:
        for delta in chain_of(pen_of(1, name), [memory("x")] * 9):
            replica.admit(delta)
    cached = Digests(replica.store, 2)
    eyes = Eyes(
        replica.store,
        lambda peer, namespace: True,
        cached,
        is_standing=lambda proof: True,
        prefixes_for=lambda peer: ("",),
        view_key=lambda peer: None,
    )
    root = finish(eyes.refresh(peer(2)), cached.slice)
    spent = cached.slice.spent_count
    assert finish(eyes.refresh(peer(2)), cached.slice) == root
    assert cached.slice.spent_count == spent
    assert [cached.root(name) for name in names] == [cached.states(name) for name in names]


def test_a_failed_disk_read_does_not_block_the_next_refresh(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise the next refresh would wait forever within one event and hang the node."""
    replica = Replica(peer(1))
    for delta in chain_of(pen_of(1), [memory("one"), memory("two")], None, START_US):
        replica.admit(delta)
    digests = Digests(replica.store, 8)

    def refuse(*_: object) -> bytes:
        raise StoreError("the disk does not answer")

    with monkeypatch.context() as disk:
        disk.setattr(replica.store, "lines", refuse)
        with pytest.raises(StoreError):
            digests.states(NOTES)
    digests.slice.begin(1_000)
    assert next(digests.refresh(NOTES), "done") == "done"
    assert digests.root(NOTES) == Digests(replica.store, 8).states(NOTES)


def test_a_namespace_with_too_many_logs_is_compared_again_once_it_has_fewer(monkeypatch) -> None:
    monkeypatch.setattr(digests_module, "HEADS_COMPARED_MAX", 2)
    replica = Replica(peer(1))
    cached = Digests(replica.store, 8)
    is_crowded = []
    for number, author in enumerate((0, 1, 2, 0)):
        for namespace, stamp in _carry_out(replica, "grow", author, 1, number):
            cached.changed(namespace, stamp)
        is_crowded.append(cached.heads(NOTES) == digests_module.MANY_HEADS)
    assert is_crowded == [False, False, True, True]

    monkeypatch.setattr(digests_module, "HEADS_COMPARED_MAX", 3)
    cached.changed(NOTES, None)
    assert cached.heads(NOTES) == digests_module.heads_digest(replica.store.heads(NOTES))
