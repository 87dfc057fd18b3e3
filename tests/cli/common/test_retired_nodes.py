import pytest

from cli.common.retired_nodes import coverage_gaps


@pytest.mark.parametrize(
    ("confirmed_count", "warning"),
    [(1, "may still have 2 of the entries"), (3, "key no longer verifies")],
)
def test_a_retired_node_is_named_with_the_reason_why_it_is_not_covered(confirmed_count, warning):
    node = {
        "name": "web",
        "org_name": "acme",
        "reason": "retired",
        "retired_at_ms": 86_400_000,
        "entry_count": 3,
        "confirmed_count": confirmed_count,
    }
    (line,) = coverage_gaps({"retired_nodes": [node]})
    assert line.startswith("Not covered: node web of acme, retired on 1970-01-02T00:00:00Z.")
    assert warning in line
