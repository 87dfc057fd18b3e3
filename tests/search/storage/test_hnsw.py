from __future__ import annotations

import numpy as np
import pytest
from numpy.typing import NDArray

from hive.search.storage.columns import Columns
from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.vectors import VectorIndex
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


def test_graph_proposes_what_the_scan_finds() -> None:
    graphed = index_of(GRAPHED, ["n"], 3000)
    scanned = index_of(SCANNED, ["n"], 3000)
    hits = 0
    for query in vectors(50, seed=2):
        hits += len(set(rows(graphed, query, ["n"], 10)) & set(rows(scanned, query, ["n"], 10)))
    assert hits >= 0.9 * 500


def test_graph_scores_are_exact_integers() -> None:
    graphed = index_of(GRAPHED, ["n"], 500)
    scanned = index_of(SCANNED, ["n"], 500)
    query = vectors(1, seed=3)[0]
    exact = {near.row_id: near.score for near in scanned.nearest(query, ["n"], 500)}
    assert all(exact[near.row_id] == near.score for near in graphed.nearest(query, ["n"], 10))


def test_a_one_percent_namespace_does_not_starve() -> None:
    index = VectorIndex(DIMENSIONS, VectorsConfig(exact_items_max=200))
    for row, vector in enumerate(vectors(5000), 1):
        index.append("rare" if row % 100 == 0 else "big", row, delta_id(row), vector, TERMS)
    grow(index)
    found = index.nearest(vectors(1, seed=5)[0], ["rare"], 50)
    assert len(found) == 50
    assert all(near.namespace == "rare" for near in found)


def test_a_graph_nearly_all_forgotten_still_answers() -> None:
    index = index_of(VectorsConfig(exact_items_max=0), ["n"], 400)
    for row in range(1, 399):
        index.forget(row)
    assert sorted(rows(index, vectors(1)[0], ["n"], 10)) == [399, 400]


@pytest.mark.parametrize("config", [SCANNED, GRAPHED])
def test_forgotten_rows_are_overwritten_not_only_hidden(config: VectorsConfig) -> None:
    index = index_of(config, ["n"], 100)
    vector = vectors(100)[41]
    assert 42 in rows(index, vector, ["n"], 10)
    assert index.forget(42)
    assert not index.forget(42)
    assert 42 not in rows(index, vector, ["n"], 100)
    columns = index.columns("n")
    assert columns is not None
    assert not columns.vectors[41].any()
    assert columns.terms_of(41) == [0, 0]
    assert index.find(42) is None


def test_graph_grows_beyond_its_first_size() -> None:
    index = index_of(GRAPHED, ["n"], 100)
    for row, vector in enumerate(vectors(900, seed=7), 101):
        index.append("n", row, delta_id(row), vector, TERMS)
        grow(index)
    assert len(index.nearest(vectors(1)[0], ["n"], 50)) == 50


def test_a_search_compares_only_what_the_graph_does_not_hold_yet(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Whoever asks while others write would else wait for all rows to be compared, each time."""
    index, fresh = index_of(GRAPHED, ["n"], 500), vectors(3, seed=11)
    for row, vector in enumerate(fresh, 501):
        index.append("n", row, delta_id(row), vector, TERMS)
    compared: list[int] = []
    dots = Columns.dots

    def watched(columns: Columns, vector: NDArray[np.int8], first: int = 0) -> NDArray[np.int32]:
        compared.append(columns.count - first)
        return dots(columns, vector, first)

    monkeypatch.setattr(Columns, "dots", watched)
    assert [rows(index, vector, ["n"], 1) for vector in fresh] == [[501], [502], [503]]
    assert rows(index, vectors(500)[70], ["n"], 1) == [71]
    assert compared == [3] * 4
