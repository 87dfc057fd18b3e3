from __future__ import annotations

from hive.protocol.state.place import Place


def test_a_records_cell_field_is_parsed_as_cluster_and_cell() -> None:
    assert Place.of("eu", "c3/7") == Place("eu", "c3", "7")
    assert Place.of("eu", "cell-1") == Place("eu", "cell-1", "")
    assert Place.of("eu", "c3/7").shares_cluster(Place.of("eu", "c3/8"))


def test_different_places_have_different_scopes() -> None:
    assert Place("eu/a", "b", "c").cell_scope != Place("eu", "a/b", "c").cell_scope
    assert Place("eu", "a", "").cell_scope != Place("eu", "a", "").cluster_scope
