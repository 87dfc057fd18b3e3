"""The life cycle's rules, and that its index gives them whatever the order of arrival."""

from dataclasses import replace
from itertools import chain

import pytest

from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.graph.storage.deltas import FetchedDeltas
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import Content, body_for
from hive.memory.deltas.delta import Delta, Header, Kind, Proof, commitment_of
from hive.memory.deltas.expiry import expiry_marker
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.version_hints import NO_HINTS, Hints, hints_in, with_hints
from hive.memory.life_cycle import (
    BodyState,
    Invalidation,
    Life,
    Version,
    key_digest,
    late_edits,
    resolve,
)
from hive.wire.randomness import Stream

ID, ORG = bytes(32), "aa" * 32


class Writer:
    """Writes versions a millisecond apart. Without hints, it writes as release 7acadb5 did."""

    def __init__(self, has_hints=True):
        self.has_hints, self.written = has_hints, {}

    def __call__(self, text, on=None, key=None, expires_at_ms=0):
        at_ms, hints, first, source = 1 + len(self.written), NO_HINTS, None, None
        if on:
            old_text, first, source = self.written[on.id]
            source = source if text == old_text else None
            hints = Hints(first.id[:8], source.id[:4] if source else b"")
        content = Content(text, supersedes=on and on.id, key=key, expires_at_ms=expires_at_ms)
        content = replace(content, created_at_ms=source.header.hlc >> 16 if source else 0)
        body = body_for(content, with_hints(ID, hints if self.has_hints else NO_HINTS)).to_body()
        parents = (on.id,) if on else ()
        parents += (expiry_marker(expires_at_ms, len(parents)),) if expires_at_ms else ()
        said = Kind.SUPERSEDE if on else Kind.MEMORY, parents, commitment_of(body)
        header = Header(
            ID, "n", ID, ID, ID, 1, ID, at_ms << 16, (1,), 0, (), int(said[0]), *said[1:]
        )
        encoded = header.to_body()
        delta = Delta(Header.id_of(encoded), header, encoded, Proof(b"", 0, 0, ()), body, b"")
        self.written[delta.id] = text, first or delta, source or delta
        return delta


class Replica:
    def __init__(self):
        self.deltas = FetchedDeltas()
        self.index = GraphIndex(None, self.deltas)

    def add(self, *deltas, state=State.LIVE, org=ORG):
        for delta in deltas:
            held = Held(len(self.deltas) + 1, delta, state)
            self.deltas.add(held, org)
            self.index.add([(held, None)])

    def erase(self, delta, state=State.LIVE):
        erased = replace(delta, body=b"")
        if (held := self.deltas.delta(delta.id)) is None:
            return self.add(erased, state=state)
        self.deltas.add(Held(held.row, erased, state), ORG)
        return self.index.erase([held.row])

    def life(self, delta, now_ms=0, count=0, **past):
        return LifeReader(self.index, now_ms, **past).of(self.deltas.delta(delta.id), count)

    def heads(self, delta, now_ms=0, **past):
        return [each.id for each in self.life(delta, now_ms, **past).heads]


@pytest.fixture
def replica():
    made = Replica()
    yield made
    made.index.close()


@pytest.fixture(params=[True, False], ids=["hints", "no_hints"])
def write(request):
    return Writer(request.param)


def test_an_expiry_does_not_revive_the_replaced_value(replica, write):
    first = write("1111", key="k")
    second = write("2222", first, key="k", expires_at_ms=50)
    replica.add(first, second)
    assert replica.heads(first, 49) == [second.id]
    assert replica.heads(first, 50) == []
    replica.erase(second)
    assert replica.heads(first, 51) == []


def test_a_missing_version_neither_splits_a_memory_nor_revives_it(replica):
    write = Writer()
    first = write("a")
    second = write("b", first)
    last = write("d", write("c", second))
    replica.add(last, second, first)
    assert replica.heads(first) == replica.heads(second) == [last.id]


def test_a_forget_reaches_the_edits_that_keep_the_text_and_no_other(replica, write):
    first = write("secret")
    tagged = write("secret", first)
    again, rewritten = write("secret", tagged), write("other", first)
    replica.erase(first, State.FORGOTTEN)
    replica.add(again, rewritten, tagged)
    assert replica.heads(first) == [rewritten.id]
    assert set(replica.index.versions.forgotten_edits(9)) == {tagged.id, again.id}


def test_an_invalidation_applies_to_corrected_text_only_if_issued_after_the_correction(
    replica, write
):
    first = write("12 bar")
    tagged = write("12 bar", first)
    corrected = write("9 bar", tagged)
    replica.add(first, tagged, corrected)
    life = replica.life(first, count=ALL)

    def ended(hlc, **more):
        made = [Invalidation(1, hlc, ID, first.id, **more)]
        return [bool(life.invalidation(each, made)) for each in life.versions]

    assert ended(first.header.hlc + 1) == [True, True, False]
    assert ended(corrected.header.hlc + 1) == [True, True, True]
    assert ended(corrected.header.hlc + 1, is_reissue=True) == [True, True, False]
    assert [life.is_earlier_text(first.id, x) for x in life.versions] == [False, False, True]


def test_a_key_joins_concurrent_first_versions(replica, write):
    earlier, later = write("a", key="k"), write("b", key="k")
    replica.add(later, earlier)
    assert replica.heads(earlier) == [later.id]
    assert replica.heads(earlier, as_of_ms=1) == [earlier.id]
    by_key = LifeReader(replica.index, 0).of_key("n", key_digest("n", ORG, "k"), newest_count=0)
    assert by_key.stored_ids == [earlier.id, later.id]


def test_another_organisation_replaces_nothing(replica, write):
    own = write("a", key="k")
    replica.add(own)
    replica.add(write("b", own, key="k"), org="bb" * 32)
    assert replica.life(own, count=ALL).stored_ids == [own.id]
    assert replica.heads(own) == [own.id]


@pytest.mark.parametrize("seed", range(40))
def test_the_index_equals_the_pure_function_in_any_order_of_arrival(replica, write, seed):
    draw = Stream(seed.to_bytes(32), "order").below
    key = "k" if seed % 2 else None
    deltas = [write("0", key=key)]
    for _ in range(10):
        deltas.append(write(str(draw(2)), deltas[max(0, len(deltas) - 1 - draw(3))], key))
    events = [(each, None) for each in deltas]
    events += [(x, State.LIVE if draw(3) else State.FORGOTTEN) for x in deltas if not draw(4)]
    while events:
        delta, erasure = events.pop(draw(len(events)) if draw(3) == 0 else 0)
        if erasure:
            replica.erase(delta, erasure)
        elif delta.id not in replica.deltas:
            replica.add(delta)
    held = [replica.deltas.delta(each.id) for each in deltas]
    expected = Life(resolve(map(replica.index.versions.read, held)), 0)
    for each in deltas:
        assert replica.life(each).heads == expected.heads
    stored = replica.life(deltas[0], count=ALL).versions
    assert [x for x in stored if x.has_body] == [x for x in expected.versions if x.has_body]


@pytest.mark.parametrize("seed", range(20))
def test_batches_of_any_size_give_the_versions_of_the_pure_function(replica, write, seed):
    draw = Stream(seed.to_bytes(32), "batches").below
    memories = [[write(f"memory {number}")] for number in range(3)]
    for _ in range(24):
        versions = memories[draw(3)]
        versions.append(write(str(draw(2)), versions[max(0, len(versions) - 1 - draw(2))]))
    pending = sorted(chain(*memories), key=lambda delta: delta.header.hlc)
    while pending:
        count = min(len(pending), 1 + draw(9))
        deltas = [pending.pop(0 if draw(4) else draw(len(pending))) for _ in range(count)]
        batch = [Held(row, x, State.LIVE) for row, x in enumerate(deltas, len(replica.deltas) + 1)]
        for held in batch:
            replica.deltas.add(held, ORG)
        replica.index.add([(held, None) for held in batch])
    for versions in memories:
        stored = [replica.deltas.delta(delta.id) for delta in versions]
        expected = resolve(map(replica.index.versions.read, stored))
        assert list(replica.life(versions[0], count=ALL).versions) == expected


def test_a_batch_of_updates_takes_few_statements_for_each(replica, write):
    first = [write(f"memory {number}") for number in range(64)]
    replica.add(*first)
    batch = [Held(65 + at, write("new", delta), State.LIVE) for at, delta in enumerate(first)]
    for held in batch:
        replica.deltas.add(held, ORG)
    statements = []
    replica.index.db.set_trace_callback(statements.append)
    replica.index.add([(held, None) for held in batch])
    assert len(statements) < 4 * len(batch)
    assert [replica.heads(delta) for delta in first] == [[held.delta.id] for held in batch]


@pytest.mark.parametrize("text_of", [str, lambda number: "same"], ids=["puts", "edits"])
def test_the_work_of_a_put_and_a_read_does_not_grow_with_the_versions(replica, text_of):
    write, steps, last = Writer(), {}, None
    for number in range(1_000):
        last, counted = write(text_of(number), last, "k"), steps.setdefault(number, [])
        counter = (lambda counted=counted: counted.append(1)) if number in (10, 999) else None
        replica.index.db.set_progress_handler(counter, 1)
        replica.add(last)
        assert replica.heads(last) == [last.id]
    assert 0 < len(steps[999]) < 1.1 * len(steps[10])


@pytest.mark.parametrize("conflict_count", [0, 1, 8])
@pytest.mark.parametrize("is_update", [False, True])
def test_the_mark_of_an_update_changes_only_the_byte_that_counts_conflicts(
    conflict_count, is_update
):
    hints = Hints(b"12345678", b"text", conflict_count, is_update)
    salt = with_hints(ID, hints)
    assert hints_in(salt) == hints
    put = with_hints(ID, hints._replace(is_update=False))
    assert (salt[:3], salt[4:]) == (put[:3], put[4:])


@pytest.mark.parametrize(
    ("steps", "late"),
    [
        ("update update", [1, 2]),
        ("put update", []),
        ("update put update", [1]),
        ("dropped update", [2]),
        ("expired update", []),
        ("forgotten update", []),
    ],
)
def test_under_a_key_only_the_updates_before_any_put_are_late(steps, late):
    kinds = ["ended", *steps.split()]
    states = dict.fromkeys(("ended", "forgotten"), BodyState.FORGOTTEN)
    states |= dict.fromkeys(("dropped", "expired"), BodyState.ABSENT)
    versions = [
        Version(
            at,
            bytes([at]),
            (bytes([at - 1]),) if at else (),
            body=states.get(kind, BodyState.STORED),
            key_digest=b"" if kind in states else b"key",
        ).unresolved()
        for at, kind in enumerate(kinds)
    ]
    found = late_edits(
        versions,
        lambda version: kinds[version.hlc] == "ended",
        lambda version: kinds[version.hlc] in ("update", "dropped"),
    )
    assert [id[0] for id in found] == late
