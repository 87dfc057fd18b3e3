from __future__ import annotations

import os
import resource
import signal
import subprocess
import sys
import threading
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from numpy.typing import NDArray

from hive.errors import ConfigError, StateError
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import Entry, Hits, SearchIndex, SearchIndexConfig
from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.tombstones import TombstoneLog

EMBEDDER = StaticEmbedder()
APPROXIMATE = SearchIndexConfig(exact_rows_max=0, vectors=VectorsConfig(exact_items_max=30))
TOPICS = [
    "the surgeon operated on the patient's heart",
    "the kernel schedules threads on two cores",
    "bread dough rises in a warm kitchen",
    "the court ruled on the appeal of the tenant",
    "a comet passed close to the outer planets",
]


def delta_id(row: int) -> bytes:
    return (row * 7919 % 65521).to_bytes(32, "big")


def entry(row: int, namespace: str = "n", text: str = "") -> Entry:
    text = text or f"{TOPICS[row % len(TOPICS)]}, note number {row}"
    return Entry(row, delta_id(row), namespace, text)


def entries(first: int, last: int, namespace: str = "n") -> list[Entry]:
    return [entry(row, namespace) for row in range(first, last + 1)]


def rows(hits: Hits) -> list[int]:
    return [hit.row_id for hit in hits.hits]


def answers(projection: SearchIndex) -> list[Hits]:
    return [projection.search(topic, ["n"], 10, exact=True) for topic in TOPICS]


def test_hits_carry_row_delta_ranks_and_integer_scores() -> None:
    projection = SearchIndex(None, EMBEDDER)
    assert projection.feed(entries(1, 20)) == 20
    hits = projection.search("heart surgery", ["n"], 3)
    assert hits.exact
    assert [row % 5 for row in rows(hits)] == [0, 0, 0]
    best = hits.hits[0]
    assert best.delta_id == delta_id(best.row_id)
    assert best.namespace == "n"
    assert best.score > hits.hits[1].score
    assert best.words_rank >= 1
    assert best.vectors_rank >= 1


def test_exact_answers_are_equal_whatever_the_order_of_arrival_and_the_storage(
    tmp_path: Path,
) -> None:
    memory = SearchIndex(None, EMBEDDER)
    memory.feed(entries(1, 60))
    stored = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    shuffled = sorted(range(1, 61), key=delta_id)
    texts = {row: entry(row).text for row in range(1, 61)}
    stored.feed(
        Entry(place, delta_id(row), "n", texts[row]) for place, row in enumerate(shuffled, 1)
    )
    stored.feed(entries(61, 200, "other"))
    for topic in TOPICS:
        one = memory.search(topic, ["n"], 10)
        other = stored.search(topic, ["n"], 10, exact=True)
        assert [(hit.delta_id, hit.score) for hit in one.hits] == [
            (hit.delta_id, hit.score) for hit in other.hits
        ]
    stored.close()


def test_large_holdings_answer_approximately_and_say_so(tmp_path: Path) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    projection.feed(entries(1, 100))
    projection.flush()
    hits = projection.search("comet planets", ["n"], 5)
    assert not hits.exact
    assert [row % 5 for row in rows(hits)] == [4] * 5
    assert all(hit.words_rank and hit.vectors_rank for hit in hits.hits)
    assert projection.search("comet planets", ["n"], 5, exact=True).exact
    projection.close()


@pytest.mark.parametrize("exact", [True, False])
def test_one_percent_of_the_rows_does_not_starve(tmp_path: Path, exact: bool) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    projection.feed(entry(row, "rare" if row % 100 == 0 else "loud") for row in range(1, 2001))
    projection.flush()
    hits = projection.search(TOPICS[0], ["rare"], 15, exact)
    assert len(hits.hits) == 15
    assert {hit.namespace for hit in hits.hits} == {"rare"}
    assert any(hit.words_rank for hit in hits.hits)
    projection.close()


def test_no_namespace_no_hit(tmp_path: Path) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    projection.feed(entries(1, 40))
    projection.flush()
    assert projection.search(TOPICS[0], [], 5).hits == ()
    assert projection.search(TOPICS[0], ["unknown"], 5).hits == ()
    assert projection.search(TOPICS[0], ["n", "n"], 0).hits == ()
    assert len(projection.search(TOPICS[0], ["n", "n"], 500).hits) == 40
    projection.close()


@given(st.text(max_size=200), st.lists(st.text(max_size=20), max_size=3), st.booleans())
@settings(max_examples=60, deadline=None)
def test_no_query_raises(text: str, namespaces: list[str], exact: bool) -> None:
    hits = SHARED.search(text, ["n", *namespaces], 5, exact)
    assert len(hits.hits) <= 5


SHARED = SearchIndex(None, EMBEDDER)
SHARED.feed(entries(1, 30))


def test_rows_fed_twice_are_skipped(tmp_path: Path) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER)
    assert projection.feed(entries(1, 10)) == 10
    assert projection.feed(entries(5, 12)) == 2
    assert projection.last_row == 12
    projection.close()


@pytest.mark.parametrize("config", [SearchIndexConfig(), APPROXIMATE])
def test_restart_answers_as_before_without_replay(
    tmp_path: Path, config: SearchIndexConfig
) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, config)
    projection.feed(entries(1, 120))
    before = answers(projection)
    projection.close()
    projection.close()
    with pytest.raises(StateError):
        projection.search("x", ["n"], 1)
    again = SearchIndex(tmp_path, EMBEDDER, config)
    assert (again.last_row, again.notices, again.unsaved_count) == (120, (), 0)
    assert answers(again) == before
    assert len(again.search(TOPICS[1], ["n"], 10).hits) == 10
    again.close()


def killed(directory: Path, code: str) -> None:
    """Runs `code` on a projection `p` with `feed(first, last)`, then kills the process."""
    program = f"""
import pathlib, sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from {__name__} import *
p = SearchIndex(pathlib.Path({str(directory)!r}), EMBEDDER, APPROXIMATE)
feed = lambda first, last: p.feed(entries(first, last))
{code}
print("ready", flush=True); input()
"""
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stdin=subprocess.PIPE) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == b"ready\n"
        os.kill(child.pid, signal.SIGKILL)


def test_tail_is_replayed_after_a_kill(tmp_path: Path) -> None:
    killed(tmp_path, "feed(1, 50); p.snapshot(); feed(51, 70); p.flush(); feed(71, 80)")
    again = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    assert (again.last_row, again.notices) == (50, ())
    again.feed(entries(1, 80))
    again.flush()
    whole = SearchIndex(None, EMBEDDER)
    whole.feed(entries(1, 80))
    assert answers(again) == answers(whole)
    worded = [hit for hit in again.search("kernel", ["n"], 80).hits if hit.words_rank]
    assert len(worded) == len({hit.row_id for hit in worded}) == 16
    again.close()


def test_forgetting_survives_a_kill(tmp_path: Path) -> None:
    killed(tmp_path, "feed(1, 50); p.snapshot(); feed(51, 60); p.forget([3, 55, 70])")
    again = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    again.feed(entries(51, 75))
    again.flush()
    again.snapshot()
    for exact in (True, False):
        found = again.search(" ".join(TOPICS), ["n"], 100, exact)
        assert set(rows(found)) == set(range(1, 76)) - {3, 55, 70}
    again.close()
    last = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    assert 3 not in rows(last.search(" ".join(TOPICS), ["n"], 100, exact=True))
    last.close()


def test_a_torn_record_of_forgetting_is_cut_off(tmp_path: Path) -> None:
    killed(tmp_path, "feed(1, 10); p.snapshot(); p.forget([3, 4])")
    log = tmp_path / "forgotten"
    log.write_bytes(log.read_bytes()[:-5])
    again = SearchIndex(tmp_path, EMBEDDER)
    again.forget([5])
    assert log.stat().st_size == 24
    assert set(rows(again.search(TOPICS[0], ["n"], 20))) == set(range(1, 11)) - {3, 5}
    again.close()


def test_what_is_forgotten_after_a_full_disk_tore_a_record_stays_forgotten(tmp_path: Path) -> None:
    log, limits = TombstoneLog(tmp_path / "forgotten"), resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (18, limits[1]))
    try:
        with pytest.raises(OSError, match="large"):
            log.append([1, 2])
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    log.append([2, 3])
    assert TombstoneLog(tmp_path / "forgotten").rows() == [1, 2, 3]


@pytest.mark.parametrize("damage", ["flip", "remove"])
def test_broken_files_are_named_and_rebuilt(tmp_path: Path, damage: str) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    projection.feed(entries(1, 60))
    before, quick = answers(projection), projection.search(TOPICS[2], ["n"], 10)
    projection.close()
    victim = max(
        (p for p in (tmp_path / "vectors").iterdir() if p.suffix == ".columns"),
        key=lambda p: p.stat().st_size,
    )
    content = bytearray(victim.read_bytes())
    content[len(content) // 2] ^= 1
    victim.write_bytes(content)
    if damage == "remove":
        victim.unlink()
    again = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    assert again.notices
    assert again.last_row == 0
    again.feed(entries(again.last_row + 1, 60))
    again.flush()
    assert answers(again) == before
    assert len(again.search(TOPICS[2], ["n"], 10).hits) == len(quick.hits)
    again.close()


def test_searches_and_feeds_of_several_threads_do_not_disturb_each_other(tmp_path: Path) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    projection.feed(entries(1, 50))
    faults: list[BaseException] = []

    def guarded(work: object) -> None:
        try:
            assert callable(work)
            work()
        except BaseException as fault:  # noqa: BLE001 - the test reports whatever comes
            faults.append(fault)

    def search() -> None:
        for number in range(60):
            hits = projection.search(TOPICS[number % 5], ["n"], 10, number % 2 == 0)
            assert len(hits.hits) == 10

    def feed() -> None:
        projection.feed(entries(51, 400))
        projection.snapshot()

    def forget() -> None:
        for row in range(1, 20):
            projection.forget([row])

    threads = [threading.Thread(target=guarded, args=(w,)) for w in (search, search, feed, forget)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert faults == []
    expected = SearchIndex(None, EMBEDDER)
    expected.feed(entries(20, 400))
    assert answers(projection) == answers(expected)
    projection.close()


def test_settings_out_of_range_are_refused() -> None:
    with pytest.raises(ConfigError):
        SearchIndexConfig(feed_rows_max=0)
    with pytest.raises(ConfigError):
        SearchIndexConfig(exact_rows_max=-1)


class Mirrored:
    """Another embedder: the default's vectors backwards, and not the same everywhere."""

    name = "mirrored"
    dimensions = EMBEDDER.dimensions
    is_reproducible = False

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        return EMBEDDER.embed(texts)[:, ::-1]


def test_another_embedder_makes_everything_anew_and_back_again(tmp_path: Path) -> None:
    projection = SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)
    projection.feed(entries(1, 60))
    before = answers(projection)
    projection.close()
    for embedder in (Mirrored(), EMBEDDER):
        again = SearchIndex(tmp_path, embedder, APPROXIMATE)
        assert again.last_row == 0
        assert any("made by" in notice for notice in again.notices)
        assert rows(again.search(TOPICS[0], ["n"], 10)) == []
        again.feed(entries(1, 60))
        assert [rows(found) for found in answers(again)] == [rows(found) for found in before]
        again.close()
    assert answers(SearchIndex(tmp_path, EMBEDDER, APPROXIMATE)) == before


def test_no_answer_is_exact_where_vectors_differ_between_machines() -> None:
    projection = SearchIndex(None, Mirrored())
    projection.feed(entries(1, 10))
    assert not any(found.exact for found in answers(projection))
