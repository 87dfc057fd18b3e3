"""Published figures come from saved output."""

import json
import runpy
import tomllib

import pytest

from simulations.benchmarks.federation.load_report import chart_svg
from simulations.benchmarks.search.side_by_side import ANSWERED_ROWS, ROWS
from tests.docs.docs_pages import ROOT

FIGURES = runpy.run_path(str(ROOT / "docs/figures.py"))
SAVED = {"recall": {"p95: us": 10_400}, "peer": None, "origin": {"commit": "0123abcd4567"}}
P95_MS = "recall['p95: us'] / 1000"
TABLE = {
    "section": "Speed",
    "command": "hive bench latency",
    "commit": "0123abcd",
    "host": "slow host",
    "source": "saved.json",
    "columns": ["Figure", "Result"],
    "rows": [["Recall, p95", f"{{{P95_MS}:.0f}} ms"]],
}


@pytest.fixture
def fill(tmp_path):
    """Fills `TABLE` with some keys changed. None removes a key."""
    (tmp_path / "saved.json").write_text(json.dumps(SAVED))

    def filled(**changes):
        table = {key: value for key, value in (TABLE | changes).items() if value is not None}
        return FIGURES["fill"](table, tmp_path)

    return filled


def test_a_table_shows_the_saved_values_and_their_origin(fill):
    table = fill()
    assert table.rows == [("Recall, p95", "10 ms")]
    assert table.origin == "`hive bench latency`; slow host; commit `0123abcd`."


def test_a_headline_shows_the_saved_value(fill):
    assert fill(headline=TABLE["rows"]).headline_rows == [("Recall, p95", "10 ms")]


def test_a_comparison_marks_the_lowest_time_and_the_highest_share(fill, tmp_path):
    systems = [
        {"name": name, "version": "1", "cpu_ms": dict.fromkeys(ROWS, figure)}
        | {"answered": dict.fromkeys(ANSWERED_ROWS, figure / 100)}
        for name, figure in (("hive", 10), ("peer", 9))
    ]
    saved = {"memories_count": 1, "question_count": 1, "texts": "", "missing": {}}
    (tmp_path / "saved.json").write_text(json.dumps({"search": saved | {"systems": systems}}))
    table = fill(comparison="search", columns=None, rows=None)
    assert table.columns[1:] == ("hive", "peer")
    assert table.rows[0] == ("A memory of a bulk load", "10.00", "**9.00**")
    assert table.rows[-1][1:] == ("**10.0%**", "9.0%")


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"command": None}, "lacks command"),
        ({"commit": None}, "lacks commit"),
        ({"host": ""}, "lacks host"),
        ({"rows": []}, "lacks rows"),
        ({"commit": "unknown"}, "not a commit hash"),
        ({"commit": "ffffffff"}, "records another commit"),
        ({"source": None}, "lacks source"),
        ({"source": "absent.json"}, "No such file"),
        ({"more_rows": [["Hidden", ""]]}, "unknown keys: more_rows"),
        ({"rows": [["Recall"]]}, "one cell for each column"),
        ({"rows": [["Recall", "9 ms"]]}, "typed figure"),
        ({"headline": [["Recall", "9 ms"]]}, "typed figure"),
        ({"rows": [["Recall", "{recall.p50}"]]}, "no value for `recall.p50`"),
        ({"rows": [["Recall", "{peer}"]]}, "no value for `peer`"),
        ({"headline": [["Recall"]]}, "a measurement and its result"),
    ],
)
def test_an_invalid_table_is_refused(fill, changes, message):
    with pytest.raises(SystemExit, match=message):
        fill(**changes)


def test_every_saved_output_is_published():
    folder = FIGURES["RESULTS"]
    tables = tomllib.loads((folder / "figures.toml").read_text(encoding="utf-8"))["table"]
    assert {path.name for path in folder.glob("*.json*")} <= {x.get("source") for x in tables}


def test_the_load_curve_is_drawn_from_its_saved_output():
    saved = json.loads((FIGURES["RESULTS"] / "bench-replication-load.json").read_bytes())
    drawn = (ROOT / "docs/images/load-curve.svg").read_text(encoding="utf-8")
    assert drawn == chart_svg(saved), "run: python docs/generate.py"


def test_the_readme_has_the_current_figures():
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    tables = FIGURES["load"]()
    rows = "".join(f"| {' | '.join(row)} |\n" for table in tables for row in table.headline_rows)
    assert f"|---|---|\n{rows}\n" in readme, "run: python docs/generate.py"
    for table in filter(lambda table: table.is_in_readme, tables):
        rows = "".join(f"| {' | '.join(row)} |\n" for row in table.rows)
        assert rows in readme, "run: python docs/generate.py"
