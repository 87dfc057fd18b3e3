import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.memory.scopes import SEGMENT_LENGTH_MAX, id_of, segment_of


@pytest.mark.parametrize(
    ("id", "segment"),
    [("alice", "alice"), ("ann@example.org", "u.ann_40example.org"), ("u.a", "u.u.a")],
)
def test_the_segments_of_stored_ids_do_not_change(id, segment):
    assert segment_of(id) == segment


@given(st.text(min_size=1, max_size=5))
def test_a_short_id_is_recovered_from_its_segment(id):
    assert id_of(segment_of(id)) == id


def test_long_ids_that_differ_only_at_the_end_get_different_hashes():
    segment = segment_of("a" * 100 + "1")
    assert segment != segment_of("a" * 100 + "2")
    assert len(segment) <= SEGMENT_LENGTH_MAX
    assert id_of(segment) is None


def test_an_empty_id_is_refused():
    with pytest.raises(ValueError, match="empty"):
        segment_of("")
