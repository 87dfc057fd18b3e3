"""The released `condition` of a shape accepts the same values as its check."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.errors import MalformedFrame
from hive.wire.codec import Array, Constant, Fields, Flag, Integer, Octets, Shape, Text

PARTS: tuple[Shape, ...] = (
    Integer(1, 300),
    Octets(2, 2),
    Octets(0, 3),
    Text(4),
    Flag(),
    Constant("label"),
    Constant(1),
    Array(Integer(0, 5), 2),
    Fields((Integer(), Text(2))),
)
VALUES = st.recursive(
    st.integers(-2, 2**65)
    | st.binary(max_size=4)
    | st.sampled_from(["", "abcd", "abcde", "é", "e\u0301", "ééé", "label", True, False, 1, None]),
    lambda inner: st.lists(inner, max_size=3).map(tuple),
    max_leaves=4,
)


def _passes(shape: Shape, value: object) -> bool:
    try:
        shape.check(value)
    except MalformedFrame:
        return False
    return True


@given(part=st.sampled_from(PARTS), value=VALUES)
def test_the_condition_of_a_shape_agrees_with_its_check(part: Shape, value: object):
    assert eval(part.condition("value"), {"value": value}) == _passes(part, value)
