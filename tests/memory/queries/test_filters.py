from hive.memory.queries.filters import Corrections, RecallFilter


def test_a_filter_can_include_replaced_versions_but_not_forgotten_ones():
    corrections = Corrections(forgotten=frozenset({b"gone"}), replaced=frozenset({b"old"}))
    assert corrections.left_out(RecallFilter()) == {b"gone", b"old"}
    assert corrections.left_out(RecallFilter(include_superseded=True)) == {b"gone"}


def test_the_end_of_validity_is_exclusive():
    corrections = Corrections(ends_ms=frozenset({(b"ended", 10)}))
    assert not corrections.left_out(RecallFilter(valid_at_ms=9))
    assert corrections.left_out(RecallFilter(valid_at_ms=10)) == {b"ended"}
