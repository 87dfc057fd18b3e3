import pytest

from hive.graph.model import checked_fact, fact_of, format_time
from hive.memory.deltas.bodies import parse_body_untrusted
from hive.memory.deltas.delta import Kind


@pytest.mark.parametrize(
    ("start", "end", "version"),
    [
        (None, None, 1),
        ("1970-01-01T00:00:00.001Z", "9999-12-31T23:59:59Z", 1),
        (None, "1970-01-01T00:00:00Z", 2),
        ("0001-01-01T00:00:00Z", None, 2),
    ],
)
def test_intervals_survive_signing_in_the_lowest_body_version(start, end, version):
    body = checked_fact("a", "r", "b", start, end).to_body(bytes(32))
    fact = fact_of(parse_body_untrusted(Kind.LINK, body.to_body()))
    assert version == body.VERSION
    assert (format_time(fact.valid_from_ms), format_time(fact.valid_until_ms)) == (start, end)
