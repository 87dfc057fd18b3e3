from __future__ import annotations

import json
import os
import resource
import threading
import tracemalloc
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest

from hive import system
from hive.search.storage import vectors as vectors_module
from hive.search.storage.columns import Columns
from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.snapshots import SnapshotBroken, read_checked, write_checked
from hive.search.storage.vectors import MANIFEST, VectorIndex
from tests.search.storage.helpers import (
    DIMENSIONS,
    GRAPHED,
    SCANNED,
    TERMS,
    delta_id,
    grow,
    index_of,
    rows,
    vectors,
)


def test_idle_namespaces_are_encoded_and_stay_usable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vectors_module, "IDLE_USE_COUNT", 5)
    names, query = [f"n{number}" for number in range(40)], vectors(1, 2)[0]
    index = index_of(SCANNED, names, 80)
    expected = rows(index, query, names, 80)
    for _ in range(2):
        for _ in range(20):
            index.encode_idle()
            index.columns("n0")
        assert sum(isinstance(each, Columns) for each in index.stored()) == 1
        assert index.forget(expected.pop())
        assert rows(index, query, names, 80) == expected


def load(directory: Path, config: VectorsConfig, stamp: str = "s") -> tuple[VectorIndex, list[str]]:
    notices: list[str] = []
    return VectorIndex.load(directory, stamp, DIMENSIONS, config, notices.append), notices


def test_scan_equals_integer_arithmetic() -> None:
    columns = Columns(DIMENSIONS)
    matrix = vectors(5000)
    matrix[:10] = 127
    matrix[10:20] = -127
    for row, vector in enumerate(matrix, 1):
        columns.append(row, delta_id(row), vector, TERMS)
    for query in (matrix[0], matrix[4000]):
        expected = matrix.astype(np.int64) @ query.astype(np.int64)
        assert (columns.dots(query) == expected).all()


def test_ties_order_by_delta_id() -> None:
    index = VectorIndex(DIMENSIONS, SCANNED)
    same = vectors(1)[0]
    for row in range(1, 40):
        index.append("n", row, bytes([200 - row]) * 32, same, TERMS)
    assert rows(index, same, ["n"], 5) == [39, 38, 37, 36, 35]


def test_several_namespaces_merge_and_others_stay_out() -> None:
    names = ["a", "b", "c"]
    index, whole = index_of(SCANNED, names, 300), index_of(SCANNED, ["all"], 300)
    query = vectors(1, seed=4)[0]
    expected = [row for row in rows(whole, query, ["all"], 300) if row % 3 != 2][:10]
    assert rows(index, query, ["a", "b", "unknown"], 10) == expected


@pytest.mark.parametrize("config", [SCANNED, GRAPHED])
def test_fewer_than_asked_never_raises(config: VectorsConfig) -> None:
    index = index_of(config, ["n"], 60)
    query = vectors(1, seed=6)[0]
    assert len(index.nearest(query, ["n"], 1000)) == 60
    for row in range(1, 58):
        assert index.forget(row)
    assert sorted(rows(index, query, ["n"], 1000)) == [58, 59, 60]
    for row in range(58, 61):
        index.forget(row)
    assert index.nearest(query, ["n"], 10) == []
    assert index.nearest(query, [], 10) == []


def test_who_fills_one_namespace_does_not_keep_others_from_their_graphs(tmp_path: Path) -> None:
    index = VectorIndex(DIMENSIONS, GRAPHED)
    for row, vector in enumerate(vectors(400), 1):
        index.append("b" if 100 < row <= 200 else "a", row, delta_id(row), vector, TERMS)
        if row > 200:
            index.grow_graphs(1)
    index.snapshot(tmp_path, "s")
    assert len(list(tmp_path.glob("*.graph"))) == 2


def test_zero_vector_is_near_to_nothing() -> None:
    index = index_of(SCANNED, ["n"], 10)
    assert index.nearest(np.zeros(DIMENSIONS, dtype=np.int8), ["n"], 10) == []


@pytest.mark.parametrize("config", [SCANNED, GRAPHED])
def test_snapshot_brings_back_the_same_answers(tmp_path: Path, config: VectorsConfig) -> None:
    index = index_of(config, ["a", "b"], 400)
    index.forget(7)
    index.snapshot(tmp_path, "s")
    loaded, notices = load(tmp_path, config)
    assert notices == []
    assert loaded.last_row == 400
    for query in vectors(10, seed=8):
        assert loaded.nearest(query, ["a", "b"], 10) == index.nearest(query, ["a", "b"], 10)
    assert loaded.find(7) is None
    assert loaded.find(8) == index.find(8)
    assert list(live_above(loaded, 398)) == list(live_above(index, 398))


def test_loaded_index_goes_on_growing(tmp_path: Path) -> None:
    index_of(GRAPHED, ["a"], 100).snapshot(tmp_path, "s")
    loaded, _ = load(tmp_path, GRAPHED)
    for row, vector in enumerate(vectors(300, seed=9), 101):
        loaded.append("a", row, delta_id(row), vector, TERMS)
    grow(loaded)
    assert loaded.nearest(vectors(300, seed=9)[250], ["a"], 1)[0].row_id == 351
    loaded.snapshot(tmp_path, "s")
    assert load(tmp_path, GRAPHED)[0].last_row == 400
    assert len(list(tmp_path.iterdir())) == 3


@pytest.mark.parametrize("config", [SCANNED, VectorsConfig(exact_items_max=20)])
def test_who_forgets_as_much_as_it_learns_keeps_no_more_than_twice_what_lives(
    tmp_path: Path, config: VectorsConfig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vectors_module, "FORGOTTEN_MIN", 10)
    index, given = VectorIndex(DIMENSIONS, config), vectors(1_000)
    for row, vector in enumerate(given, 1):
        index.append("n", row, delta_id(row), vector, np.array([row] * (row % 3), dtype=np.uint32))
        index.grow_graphs(7)
        index.forget(row - 50)
        assert rows(index, vector, ["n"], 1) == [row]  # also while the graph is behind
        if row % 20 == 0:
            index.snapshot(tmp_path, "s")
            columns = index.columns("n")
            assert columns is not None
            assert columns.count <= 100
    loaded, _ = load(tmp_path, config)
    for each in (index, loaded):
        assert rows(each, given[970], ["n"], 1) == [971]
        assert sorted(rows(each, given[970], ["n"], 100)) == list(range(951, 1_001))
        held = [(row, terms) for row, _, terms in live_above(each, 0)]
        assert held == [(row, [row] * (row % 3)) for row in range(951, 1_001)]
        assert not each.forget(5)
    index.forget(1_000)
    assert index.delta_in(index.last_row) == delta_id(1_000)


def test_unchanged_namespaces_are_not_written_again(tmp_path: Path) -> None:
    index = index_of(SCANNED, ["a", "b"], 100)
    index.snapshot(tmp_path, "s")
    before = {path.name for path in tmp_path.iterdir()}
    index.append("a", 101, delta_id(101), vectors(1)[0], TERMS)
    index.snapshot(tmp_path, "s")
    assert len(before & {path.name for path in tmp_path.iterdir()}) == 2


def test_a_graph_that_only_lacks_what_was_forgotten_is_not_written_again(tmp_path: Path) -> None:
    index = index_of(GRAPHED, ["a"], 100)
    index.append("a", 101, delta_id(101), vectors(1)[0], TERMS)
    index.forget(101)
    index.snapshot(tmp_path, "s")
    before = {path.name for path in tmp_path.iterdir()}
    loaded, _ = load(tmp_path, GRAPHED)
    grow(loaded)
    loaded.snapshot(tmp_path, "s")
    assert {path.name for path in tmp_path.iterdir()} == before


def test_many_large_namespaces_are_saved_side_by_side(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No search is answered meanwhile: 3,000 of them, one after another, took 24 s."""
    names = [f"n{number}" for number in range(20)]
    index, fsync = index_of(SCANNED, names, 2_000), os.fsync
    waiting: dict[int, None] = {}
    met = threading.Event()

    def together(descriptor: int) -> None:
        waiting[threading.get_ident()] = None
        if len(waiting) == 2:
            met.set()
        assert met.wait(10)
        fsync(descriptor)

    monkeypatch.setattr(os, "fsync", together)
    index.snapshot(tmp_path, "s")
    loaded, notices = load(tmp_path, SCANNED)
    assert (sorted(loaded.namespaces), loaded.live_count(names), notices) == (
        sorted(names),
        2_000,
        [],
    )


def test_a_program_that_ends_and_may_start_no_thread_saves_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(thread: threading.Thread) -> None:
        raise RuntimeError("can't create new thread at interpreter shutdown")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    index_of(SCANNED, ["a", "b", "c"], 30).snapshot(tmp_path, "s")
    assert load(tmp_path, SCANNED)[0].live_count(["a", "b", "c"]) == 30


@pytest.mark.parametrize("ending", [MANIFEST, ".columns"])
@pytest.mark.parametrize("damage", ["flip", "cut", "empty", "missing"])
def test_broken_files_discard_all_and_say_so(tmp_path: Path, ending: str, damage: str) -> None:
    index_of(GRAPHED, ["a"], 100).snapshot(tmp_path, "s")
    hurt(next(path for path in tmp_path.iterdir() if path.name.endswith(ending)), damage)
    loaded, notices = load(tmp_path, GRAPHED)
    assert loaded.last_row == 0
    assert loaded.namespaces == []
    if (ending, damage) != (MANIFEST, "missing"):
        assert "rebuilt from the store" in notices[0]


@pytest.mark.parametrize("damage", ["flip", "cut", "empty", "missing"])
def test_broken_graph_is_made_again_from_its_columns(tmp_path: Path, damage: str) -> None:
    index = index_of(GRAPHED, ["a"], 100)
    index.snapshot(tmp_path, "s")
    hurt(next(path for path in tmp_path.iterdir() if path.suffix == ".graph"), damage)
    loaded, notices = load(tmp_path, GRAPHED)
    assert "graph rebuilt" in notices[0]
    query = vectors(1, seed=10)[0]
    assert loaded.nearest(query, ["a"], 5) == index.nearest(query, ["a"], 5)
    loaded.snapshot(tmp_path, "s")
    assert load(tmp_path, GRAPHED)[1] == []


def test_a_graph_is_saved_as_far_as_it_came_and_without_what_was_forgotten(tmp_path: Path) -> None:
    """Snapshots follow new rows, which no graph holds yet: a crash would else cost all of it."""
    index, given = index_of(GRAPHED, ["a"], 300), vectors(340)
    for row in range(301, 341):
        index.append("a", row, delta_id(row), given[row - 1], TERMS)
    index.grow_graphs(20)
    forgotten = (7, 310, 320, 321, 330, 340)
    for row in forgotten[::2]:
        index.forget(row)
    index.snapshot(tmp_path, "s")
    loaded, notices = load(tmp_path, GRAPHED)
    for row in forgotten[1::2]:
        loaded.forget(row)
    assert loaded.grow_graphs(20)
    assert not loaded.grow_graphs(20)
    loaded.snapshot(tmp_path, "s")
    graph = next(path for path in tmp_path.iterdir() if path.suffix == ".graph").read_bytes()
    for row, vector in enumerate(given, 1):
        assert (vector.astype(np.float32).tobytes() in graph) == (row not in forgotten)
        assert (rows(loaded, vector, ["a"], 1) == [row]) == (row not in forgotten)
    assert notices == []


@pytest.mark.parametrize("config", [SCANNED, GRAPHED])
def test_what_the_disk_takes_in_part_is_no_snapshot_and_does_not_stay(
    tmp_path: Path, config: VectorsConfig
) -> None:
    """hnswlib says nothing of a full disk, and whoever wants to write needs what room there is."""
    index = index_of(config, ["a"], 400)
    index.snapshot(tmp_path, "s")
    saved = {path.name: path.stat().st_size for path in tmp_path.iterdir()}
    index.append("a", 401, delta_id(401), vectors(1)[0], TERMS)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (max(saved.values()) - 1, limits[1]))
    try:
        with pytest.raises(OSError, match=r"partly written|too large"):
            index.snapshot(tmp_path, "s")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert {path.name for path in tmp_path.iterdir()} == set(saved)
    index.snapshot(tmp_path, "s")
    loaded, notices = load(tmp_path, config)
    assert (loaded.last_row, notices) == (401, [])


def test_another_embedder_discards_the_vectors(tmp_path: Path) -> None:
    index_of(SCANNED, ["a"], 10).snapshot(tmp_path, "one")
    loaded, notices = load(tmp_path, SCANNED, "other")
    assert loaded.last_row == 0
    assert "made by one" in notices[0]


def test_files_of_an_unfinished_snapshot_change_nothing(tmp_path: Path) -> None:
    index = index_of(SCANNED, ["a"], 50)
    index.snapshot(tmp_path, "s")
    (tmp_path / "stray-60.columns").write_bytes(b"half")
    (tmp_path / "manifest.new").write_bytes(b"half")
    loaded, notices = load(tmp_path, SCANNED)
    assert (loaded.last_row, notices) == (50, [])
    loaded.snapshot(tmp_path, "s")
    assert not (tmp_path / "stray-60.columns").exists()


def test_a_file_of_an_older_snapshot_is_not_taken_for_the_newest(tmp_path: Path) -> None:
    path = tmp_path / "x"
    older = write_checked(path, [b"older"])
    assert bytes(read_checked(path, older)) == b"older"
    write_checked(path, [b"newer"])
    with pytest.raises(SnapshotBroken):
        read_checked(path, older)


def hurt(path: Path, damage: str) -> None:
    content = bytearray(path.read_bytes())
    if damage == "missing":
        path.unlink()
        return
    if damage == "flip":
        content[len(content) // 2] ^= 1
    path.write_bytes(b"" if damage == "empty" else content[: -5 if damage == "cut" else None])


def test_a_snapshot_of_the_first_format_is_discarded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as before:
        before.setattr(vectors_module, "FORMAT", 1)
        index_of(GRAPHED, ["a"], 100).snapshot(tmp_path, "s")
    loaded, notices = load(tmp_path, GRAPHED)
    assert (loaded.last_row, len(notices)) == (0, 1)


def test_many_small_namespaces_share_files_that_keep_no_forgotten_row(tmp_path: Path) -> None:
    names, stored = [f"n{number}" for number in range(600)], vectors(1_200)
    index_of(SCANNED, names, 1_200).snapshot(tmp_path, "s")
    before = set(tmp_path.glob("*.columns"))
    assert len(before) == 3

    loaded, notices = load(tmp_path, SCANNED)
    assert notices == []
    assert any(stored[6].tobytes() in path.read_bytes() for path in before)
    assert loaded.forget(7)
    loaded.snapshot(tmp_path, "s")
    after = set(tmp_path.glob("*.columns"))
    assert (len(after), len(after & before)) == (3, 2)
    assert not any(stored[6].tobytes() in path.read_bytes() for path in after)

    again, notices = load(tmp_path, SCANNED)
    assert notices == []
    for row, vector in enumerate(stored, 1):
        assert (rows(again, vector, [names[row % 600]], 1) == [row]) == (row != 7)

    min(after).write_bytes(min(after).read_bytes()[1:])
    damaged, notices = load(tmp_path, SCANNED)
    assert (damaged.last_row, len(notices)) == (0, 1)


def test_a_packed_namespace_is_decoded_only_when_it_is_used(tmp_path: Path) -> None:
    names = [f"users/{number}" for number in range(40)]
    index = index_of(SCANNED, names, 120)
    index.forget(2)
    expected = [(each.count, each.live_count, each.term_count) for each in index.stored()]
    answer = rows(index, vectors(1)[0], names, 120)
    index.snapshot(tmp_path, "s")
    loaded, _ = load(tmp_path, SCANNED)
    for each in (index, loaded):
        assert [(x.count, x.live_count, x.term_count) for x in each.stored()] == expected
        assert (each.live_count(names), each.grow_graphs(1)) == (119, 0)
        assert each.forget(1)
        assert sum(isinstance(x, Columns) for x in each.stored()) == 1
    loaded.drop_empty()
    loaded.snapshot(tmp_path, "s")
    assert not any(isinstance(each, Columns) for each in loaded.stored())
    for each in (index, loaded, load(tmp_path, SCANNED)[0]):
        assert rows(each, vectors(1)[0], names, 120) == [row for row in answer if row != 1]


def test_an_idle_namespace_takes_little_memory_also_while_it_is_saved_and_loaded(
    tmp_path: Path,
) -> None:
    count = 3_000
    index_of(SCANNED, [f"users/{number}" for number in range(count)], count).snapshot(tmp_path, "s")
    saved_bytes = sum(path.stat().st_size for path in tmp_path.glob("*.columns"))
    tracemalloc.start()
    try:
        loaded, _ = load(tmp_path, SCANNED)
        kept, loading_peak = tracemalloc.get_traced_memory()
        tracemalloc.reset_peak()
        loaded.snapshot(tmp_path, "s")
        _, saving_peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert loaded.last_row == count
    assert kept - saved_bytes < 480 * count
    assert loading_peak - kept < 300 * count
    assert saving_peak - kept < 150 * count


@pytest.mark.parametrize(("count", "release_count"), [(40, 0), (300, 2)])
def test_free_heap_is_released_after_many_namespaces_are_saved_or_loaded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int, release_count: int
) -> None:
    release = Mock(wraps=system.release_free_heap)
    monkeypatch.setattr(system, "release_free_heap", release)
    index_of(SCANNED, [f"users/{number}" for number in range(count)], count).snapshot(tmp_path, "s")
    load(tmp_path, SCANNED)
    assert release.call_count == release_count


@pytest.mark.parametrize("count", [0, 1, 600])
def test_the_manifest_is_the_json_that_released_versions_write(tmp_path: Path, count: int) -> None:
    names, stamp = [f'"], [é{number}' for number in range(count)], 'a "stamp", [1]'
    index_of(SCANNED, names, count).snapshot(tmp_path, stamp)
    text = bytes(read_checked(tmp_path / MANIFEST)).decode()
    entries = json.loads(text)[3]
    assert text == json.dumps([4, stamp, count, entries])
    assert all(len(entry) == 7 for entry in entries)
    loaded, notices = load(tmp_path, SCANNED, stamp)
    assert (sorted(loaded.namespaces), notices) == (sorted(names), [])


def test_a_packed_namespace_gets_a_graph_when_a_lower_limit_makes_one_due(tmp_path: Path) -> None:
    index_of(SCANNED, [f"users/{number}" for number in range(16)], 16 * 60).snapshot(tmp_path, "s")
    assert load(tmp_path, GRAPHED)[0].grow_graphs(100) == 60


def live_above(index, row_id):
    """(row id, namespace, terms) of every live row above `row_id`, ascending."""
    for row, number, slot in index._places.above(row_id):
        held = index._numbered[number]
        if held.columns.live[slot]:
            yield row, held.name, held.columns.terms_of(slot)
