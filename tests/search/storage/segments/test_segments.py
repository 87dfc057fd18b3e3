"""Large namespaces: segments give the same answers, and costs follow what changed or matched."""

import hashlib
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import numpy as np
import pytest

from hive.errors import StoreError
from hive.memory.queries.filters import NO_FILTER, Corrections, RecallFilter
from hive.memory.queries.where import compile_where, flatten
from hive.search.backend import Attributes, Entry, Query, Role
from hive.search.deferred import Deferred
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking import scoring
from hive.search.storage import vectors
from hive.search.storage.catalogue import Catalogue
from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.segments import columns, excerpts, segment
from hive.search.storage.segments.files import FRONT_ARRAYS, MappedFile, write_arrays
from hive.search.storage.signs import Probe, planes_of, set_in_planes, signs_of
from hive.search.text.analysis import terms
from hive.wire.randomness import Stream

EMBEDDER = StaticEmbedder()
WORDS = ["pump", "valve", "leaks", "gate", "night", "crew", "Norvik", "ladder"]
SECRET = "xylophone quartz"


@pytest.fixture(autouse=True)
def small_segments(monkeypatch):
    monkeypatch.setattr(columns, "TAIL_ROWS_MAX", 8)
    monkeypatch.setattr(excerpts, "COPIED_ROWS_MAX", 8)
    monkeypatch.setattr(scoring, "POOLED_TERMS_MAX", 8)


def without_segments():
    return patch.object(columns, "TAIL_ROWS_MAX", 10**9)


def id_of(row):
    return hashlib.sha256(str(row).encode()).digest()


def entry(row, text="", namespace="n", **attributes):
    text = text or f"{WORDS[row % 8]} {WORDS[row % 7]} number {row}"
    attributes = {"org": b"acme", "hlc": row << 16} | attributes
    return Entry(row, id_of(row), namespace, text, Attributes(**attributes))


def entries(first, last):
    return [entry(row) for row in range(first, last + 1)]


def ask(index, text="pump leaks", namespace="n"):
    return index.query(Query(text, (namespace,), 10))[0]


def files(folder):
    return {path: path.read_bytes() for path in (folder / "vectors").iterdir()}


class Chance(Stream):
    def __init__(self, seed):
        super().__init__(bytes([seed]), "segments")

    def choice(self, items):
        return items[self.below(len(items))]


def random_entry(chance, row):
    role = chance.choice([Role.MEMORY] * 6 + list(Role))
    target = chance.choice([*range(1, row), *range(row + 1, row + 20)])
    metadata = {"team": chance.choice([None, *range(12)]), "list": chance.sample(WORDS, 2)}
    key = f"{chance.choice('abé')}{chance.choice('/.-')}{chance.below(3)}"
    return entry(
        row,
        " ".join(chance.sample(2 * WORDS, 1 + chance.below(6))),
        chance.choice("nnnm"),
        org=chance.choice([b"acme", b"acme", b"bell"]),
        author=chance.choice([b"ann", b"bo"]),
        hlc=(row + chance.below(30)) << 16,
        source=chance.choice(["", "chat", f"doc{chance.below(2)}:{chance.below(20)}"]),
        tags=(f"t{chance.below(12)}",),
        kind=chance.choice(["", "message"]),
        role=role,
        target=b"" if role is Role.MEMORY else id_of(target),
        valid_until_ms=row if role is Role.INVALIDATE else 0,
        key=key if role is Role.MEMORY and chance.below(100) < 40 else None,
        fields=tuple(flatten(metadata)),
        is_indexed=chance.below(100) < 95,
    )


WHERES = [{"team": value} for value in (1, 99, None, {"$ne": 1}, {"$gte": 9}, {"$in": [2, 3]})]
WHERES.append({"$or": [{"team": {"$lt": 1}}, {"list": {"$contains": "gate"}}]})
SOME_IDS = [frozenset(map(id_of, range(first, 200, 9))) for first in range(4)]
CORRECTIONS = Corrections(*SOME_IDS[:3], frozenset((id, 40) for id in SOME_IDS[3]))
FILTERS = [
    *(RecallFilter(where=compile_where(where)) for where in WHERES),
    RecallFilter(orgs=(b"bell",), authors=(b"bo",)),
    RecallFilter(tags=("t1",), corrections=CORRECTIONS),
    RecallFilter(tags=("t2",), valid_at_ms=90, since_ms=20),
    RecallFilter(source="doc1", without_kind="message"),
    RecallFilter(key_prefix="a/", include_superseded=True),
    RecallFilter(as_of_ms=70, hidden=SOME_IDS[0]),
    RecallFilter(corrections=CORRECTIONS),
]


def answers(index, filter):
    names = ("n", "m")
    return (
        index.query(Query("pump leaks Norvik", names, 10, filter=filter, folds=True, now_ms=150)),
        index.select(names, filter, 5),
        index.select(names, filter, 7, (100 << 16, id_of(3)), 2),
        index.counts(names, filter),
        [index.key_prefixes("n", filter, "/", after, 9) for after in ("", "a/")],
        sorted(index.invalidations(index.still_found(range(200)))),
    )


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(3))
def test_segments_answer_like_columns_through_forgets_saves_and_crashes(
    tmp_path, monkeypatch, seed
):
    monkeypatch.setattr(vectors, "FORGOTTEN_MIN", 4)
    chance = Chance(seed)
    index = SearchIndex(tmp_path, EMBEDDER)
    plain = SearchIndex(None, EMBEDDER)
    live = {}
    for row in range(1, 201):
        live[row] = random_entry(chance, row)
        index.feed([live[row]])
        with without_segments():
            plain.feed([live[row]])
        if row == 150 or chance.below(100) < 15:
            gone = chance.sample(list(live), 80 if row == 150 else 1)
            index.forget([live.pop(row).row_id for row in gone])
            plain.forget(gone)
        if chance.below(100) < 10:
            chance.choice([index.flush, index.snapshot, index.purge])()
        if chance.below(100) < 4:
            index = SearchIndex(tmp_path, EMBEDDER, is_lazy=True)
            assert index.notices == ()
            index.feed(live.values())
        if row % 5 == 0:
            for filter in [NO_FILTER, *(FILTERS if row in (145, 200) else ())]:
                assert answers(index, filter) == answers(plain, filter), (row, filter)
    assert list(tmp_path.glob("vectors/*.segment"))


def test_an_update_of_a_cut_off_original_applies_to_its_copy_after_a_restart(tmp_path):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed([*entries(1, 10), entry(11, role=Role.SUPERSEDE, target=id_of(999))])
    index.feed([*entries(12, 30), entry(31, origins=(id_of(999),))])
    index.close()
    assert SearchIndex(tmp_path, EMBEDDER).select(["n"], NO_FILTER, 1) == [id_of(30)]


@pytest.mark.parametrize("dimensions", [2, 32, 256, 384, 1_536])
def test_planes_and_sign_words_give_the_same_counts(dimensions):
    content = hashlib.shake_128(b"vectors").digest(21 * dimensions)
    rows = np.frombuffer(content, np.int8).reshape(21, -1)
    probe = Probe(rows[0])
    blocks = [planes_of(rows[:13]), planes_of(rows[[0, *range(14, 21)]])]
    set_in_planes(blocks[1], 0, rows[13])
    first, second = probe.in_planes(blocks)
    assert [*first[:13], *second] == probe.in_signs(signs_of(rows)).tolist()
    assert first[0] == probe.bit_count


def test_a_batch_is_inserted_into_the_reading_order_where_a_sort_puts_it():
    chance = Chance(1)
    grown = Catalogue()
    whole = Catalogue()
    for row in range(840):
        attributes = Attributes(source=f"doc{chance.below(9)}:{chance.below(30)}")
        for catalogue in (grown, whole):
            catalogue.append(id_of(row), attributes, None)
        if row == 799:
            grown.reading_order()
    assert grown.reading_order().tolist() == whole.reading_order().tolist()


@pytest.mark.integration
def test_a_save_writes_only_what_changed_and_an_erasure_only_its_segment(tmp_path):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed(entries(1, 1_280))
    index.snapshot()
    total = sum(map(len, files(tmp_path).values()))

    def written_by(save):
        before = files(tmp_path)
        save()
        return sum(len(new) for path, new in files(tmp_path).items() if before.get(path) != new)

    index.feed([entry(1_281)])
    index.forget([70])
    assert written_by(index.snapshot) < total / 100
    assert total / 30 < written_by(index.purge) < total / 15
    assert written_by(index.purge) < 500


@pytest.mark.parametrize("row", [3, 40, 83])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_purge_removes_a_row_from_every_segment(tmp_path, row, restarts):
    fields = tuple(flatten({"patient": "Ilse"}))
    rows = entries(1, 84)
    rows[row - 1] = entry(row, SECRET, key="asthma", fields=fields)
    traces = [array.tobytes() for array in (*terms(SECRET), EMBEDDER.embed([SECRET]))]
    traces += [b"asthma", b"Ilse"]
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed(rows)
    index.snapshot()
    assert all(trace in b"".join(files(tmp_path).values()) for trace in traces)
    index.forget([row])
    if restarts:
        index.close()
        index = SearchIndex(tmp_path, EMBEDDER, is_lazy=True)
    index.purge()
    assert not any(trace in b"".join(files(tmp_path).values()) for trace in traces)
    assert index.counts(["n"], NO_FILTER) == {"n": 83}
    planes = [np.unpackbits(x.planes, 1, x.count) for x in index._vectors.columns("n").segments]
    assert np.flatnonzero(~np.hstack(planes).any(axis=0)).tolist() == [row - 1]


def damage_segment_of(folder, row, damage):
    [(path, content)] = [item for item in files(folder).items() if id_of(row) in item[1]]
    path.unlink()
    at = 20 if damage == "front" else len(content) // 2
    flipped = content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]
    if damage != "missing":
        path.write_bytes({"cut": content[:at], "empty": b""}.get(damage, flipped))


@pytest.mark.parametrize("damage", ["front", "middle", "cut", "empty", "missing"])
@pytest.mark.parametrize("row", [1, 128])
def test_only_the_rows_of_a_damaged_segment_are_indexed_again(tmp_path, damage, row):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed(entries(1, 128))
    expected = ask(index)
    index.close()
    damage_segment_of(tmp_path, row, damage)
    index = SearchIndex(tmp_path, EMBEDDER)
    assert len(index.notices) == 1
    assert index.last_delta == id_of(index.last_row)
    assert index.feed(entries(index.complete_row + 1, 128)) == 64
    index.close()
    index = SearchIndex(tmp_path, EMBEDDER)
    assert (ask(index), index.notices) == (expected, ())


def test_a_purge_deletes_a_damaged_segment_and_no_query_uses_it(tmp_path):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed([entry(1, key="asthma"), *entries(2, 128)])
    index.close()
    damage_segment_of(tmp_path, 1, "middle")
    index = SearchIndex(tmp_path, EMBEDDER, is_lazy=True)
    index.forget([1])
    index.purge()
    assert b"asthma" not in b"".join(files(tmp_path).values())
    with pytest.raises(StoreError, match="damaged"):
        ask(index)
    assert SearchIndex(tmp_path, EMBEDDER).feed(entries(2, 128)) == 63


def damage_in_place(folder, row):
    """Changes a row's id in the file, so that a process that has mapped it sees the change."""
    [(path, content)] = [item for item in files(folder).items() if id_of(row) in item[1]]
    with path.open("r+b") as file:
        file.seek(content.index(id_of(row)))
        file.write(bytes(32))


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("rewrite", ["merge", "erasure", "compaction", "vector", "under way"])
def test_a_rewrite_does_not_copy_damage(tmp_path, monkeypatch, rewrite, restarts):
    monkeypatch.setattr(vectors, "FORGOTTEN_MIN", 0)
    last_row = 64 if rewrite == "merge" else 34
    forgotten = {"merge": [], "vector": [], "compaction": range(2, 30)}.get(rewrite, [2])
    kept = [row for row in entries(1, last_row) if row.row_id not in forgotten]
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed(entries(1, 32))
    index.snapshot()
    index.feed(kept[:-1])
    index.forget(forgotten)
    if rewrite == "vector":
        index.set_vectors({20: EMBEDDER.embed([entry(20).text])[0].tobytes()})
    if rewrite == "under way":
        during(segment.Segment, "source", index.purge, lambda: damage_in_place(tmp_path, 1))
    else:
        damage_in_place(tmp_path, 1)
        index.purge()
    index.feed(kept[-1:])
    if restarts:
        index.close()
        index = SearchIndex(tmp_path, EMBEDDER)
    assert len(index.notices or index.repair()) == 1
    assert index.feed(kept) == 32 - len(forgotten)
    assert index.select(["n"], NO_FILTER, 99) == [row.delta_id for row in reversed(kept)]


def test_a_good_copy_of_a_file_does_not_hide_damage_to_the_mapped_one(tmp_path):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed(entries(1, 32))
    index.snapshot()
    [path] = tmp_path.rglob("*.segment")
    good = path.read_bytes()
    damage_in_place(tmp_path, 1)
    path.unlink()
    path.write_bytes(good)
    index.forget([2])
    index.purge()
    assert len(index.repair()) == 1
    index.feed([entry(1), *entries(3, 32)])
    assert id_of(1) in index.select(["n"], NO_FILTER, 99)


@pytest.mark.parametrize("rewrite", ["erasure", "compaction"])
def test_renumbering_reads_no_row_ids_from_another_damaged_segment(tmp_path, monkeypatch, rewrite):
    monkeypatch.setattr(vectors, "FORGOTTEN_MIN", 0)
    forgotten = [2] if rewrite == "erasure" else range(2, 30)
    index = SearchIndex(tmp_path, EMBEDDER)
    for rows in (entries(1, 32), entries(33, 34)):
        index.feed(rows)
        index.snapshot()
    index.forget(forgotten)
    [(path, content)] = [item for item in files(tmp_path).items() if id_of(34) in item[1]]
    with path.open("r+b") as file:
        file.write(b"\x7f" * len(content))
    if rewrite == "erasure":
        damage_in_place(tmp_path, 1)
    index.purge()
    assert index.repair()
    kept = [row for row in entries(1, 34) if row.row_id not in forgotten]
    index.feed(kept)
    assert index.select(["n"], NO_FILTER, 99) == [row.delta_id for row in reversed(kept)]


def during(owner, name, slow, meanwhile):
    """Runs `meanwhile` while `slow` is stopped in its first call of a function."""
    original = getattr(owner, name)
    has_started = threading.Event()
    may_finish = threading.Event()

    def stopped(*arguments):
        has_started.set()
        assert may_finish.wait(60)
        return original(*arguments)

    with patch.object(owner, name, stopped), ThreadPoolExecutor(1) as pool:
        running = pool.submit(slow)
        assert has_started.wait(60)
        try:
            meanwhile()
        finally:
            may_finish.set()
        running.result()


@pytest.mark.parametrize("crashes", [False, True])
def test_reads_and_changes_go_on_during_a_save_and_are_not_lost(tmp_path, crashes):
    index = SearchIndex(tmp_path, Deferred(EMBEDDER))
    index.feed([*entries(1, 40), entry(41, namespace="m")])

    def meanwhile():
        assert ask(index)
        index.feed([*entries(42, 60), entry(61, namespace="m")])
        index.forget([2, 41])
        index.set_vectors({1: EMBEDDER.embed(["pump"]).tobytes()})

    during(segment, "write_arrays", index.purge, meanwhile)
    if not crashes:
        index.close()
    again = SearchIndex(tmp_path, Deferred(EMBEDDER))
    again.feed([*entries(42, 60), entry(61, namespace="m")])
    assert again.counts(["n", "m"], NO_FILTER) == {"n": 58, "m": 1}
    assert again.unembedded(0, 9, 1)[0][0] == (1 if crashes else 3)


def test_a_failed_save_is_completed_by_the_next(tmp_path):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed(entries(1, 20))
    with (
        patch.object(segment, "write_arrays", side_effect=OSError("full")),
        pytest.raises(OSError, match="full"),
    ):
        index.snapshot()
    index.snapshot()
    assert ask(SearchIndex(tmp_path, EMBEDDER)) == ask(index)


def test_a_small_namespace_answers_while_a_large_one_loads(tmp_path):
    index = SearchIndex(tmp_path, EMBEDDER)
    index.feed([entry(1, key="k"), entry(2, key="k"), *entries(3, 40), entry(41, "pump", "m")])
    index.close()
    index = SearchIndex(tmp_path, EMBEDDER, is_lazy=True)

    def meanwhile():
        assert ask(index, namespace="m")
        index.forget([2])
        assert index.unloaded == {"n"}

    during(MappedFile, "verify", lambda: index.load(["n"]), meanwhile)
    assert index.select(["n"], RecallFilter(key_prefix="k"), 9) == [id_of(1)]


def test_a_namespace_in_one_file_is_converted_without_embedding(tmp_path):
    chance = Chance(1)
    with without_segments():
        before = SearchIndex(tmp_path, EMBEDDER)
        before.feed(random_entry(chance, row) for row in range(1, 200))
        before.forget([5, 50])
        before.snapshot()
    with patch.object(StaticEmbedder, "embed", side_effect=AssertionError):
        SearchIndex(tmp_path, EMBEDDER).close()
    assert {path.suffix for path in files(tmp_path)} == {"", ".segment", ".segments"}
    after = SearchIndex(tmp_path, EMBEDDER)
    assert after.size_bytes < before.size_bytes / 3
    for filter in FILTERS:
        assert answers(after, filter) == answers(before, filter)


def test_a_graph_is_built_only_for_one_organisation_after_enough_queries(tmp_path):
    graphs = VectorsConfig(exact_items_max=20, graph_after_queries=2)
    config = SearchIndexConfig(exact_rows_max=20, vectors=graphs)
    index = SearchIndex(tmp_path, EMBEDDER, config)
    short_of_memory = SearchIndex(None, EMBEDDER, replace(config, graph_mib_max=0))
    for own, grown_count in ((index, 40), (short_of_memory, 0)):
        own.feed(entries(1, 40))
        ask(own)
        assert own.grow_graphs(99) == 0
        ask(own)
        assert own.grow_graphs(99) == grown_count
    index.snapshot()
    assert not list(tmp_path.glob("vectors/*.graph"))
    index.feed([entry(41, org=b"bell")])
    ask(index)
    assert (index.grow_graphs(99), index._vectors.graphed()) == (0, [])


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/self")
def test_a_segment_holds_no_descriptor_and_is_mapped_while_an_array_is_in_use(tmp_path):
    path = tmp_path / "one.segment"
    file = write_arrays(path, [], dict.fromkeys(FRONT_ARRAYS, np.arange(3)))
    rows = MappedFile(tmp_path, file).arrays["rows"]
    assert path not in [link.resolve() for link in Path("/proc/self/fd").iterdir()]
    assert str(path) in Path("/proc/self/maps").read_text()
    assert rows.tolist() == [0, 1, 2]
    del rows
    assert str(path) not in Path("/proc/self/maps").read_text()
