"""The released method `condition` of the codec's shapes."""

from __future__ import annotations

from hive.wire.codec import Array, Constant, Fields, Flag, Integer, Octets, Shape, Text


def condition(self: Shape, it: str) -> str:
    """A Python expression over `it` that is true exactly where `check` does not raise."""
    match self:
        case Integer(lowest, highest):
            return f"type({it}) is int and {lowest} <= {it} <= {highest}"
        case Octets(bytes_min, bytes_max):
            return f"type({it}) is bytes and {bytes_min} <= len({it}) <= {bytes_max}"
        case Text(size):
            return f"type({it}) is str and len({it}.encode('utf-8', 'surrogatepass')) <= {size}"
        case Flag():
            return f"type({it}) is bool"
        case Constant(value):
            return f"type({it}) is {type(value).__name__} and {it} == {value!r}"
        case Array(item, count_max):
            items = f"all([{_of(item, 'item')} for item in {it}])"
            return f"type({it}) is tuple and len({it}) <= {count_max} and {items}"
        case Fields(fields):
            each = [_of(shape, f"{it}[{place}]") for place, shape in enumerate(fields)]
            return " and ".join((f"type({it}) is tuple and len({it}) == {len(each)}", *each))
    raise NotImplementedError(f"{type(self).__name__} must define `condition`")


def _of(shape: Shape, it: str) -> str:
    """A program's own shape has its own method."""
    return str(shape.condition(it))  # type: ignore[attr-defined]
