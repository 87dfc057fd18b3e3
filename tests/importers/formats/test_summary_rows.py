import pytest


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ("fan,2\npump,3\nGrand total:,$5", "a.csv:4 looks like a row of totals"),
        ("fan,2\npump,3\nhose,4\n,9", "a.csv:5 looks like a row of totals"),
        ("label,kg\nfan,2\npump,3", "a.csv:2 looks like a row of units"),
        ("fan,n/a\npump,3\nhose,4", ""),
    ],
)
def test_a_row_of_totals_or_units_is_pointed_out(parsed, rows, expected):
    warnings = parsed("a.csv", f"part,weight\n{rows}").warnings
    assert "".join(warning.partition(",")[0] for warning in warnings) == expected
