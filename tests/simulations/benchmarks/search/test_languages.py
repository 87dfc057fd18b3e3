"""`hive bench quality --languages`."""

import json

from simulations.benchmarks.search.quality import measure
from tests.simulations.benchmarks.search.helpers import ARTICLES


def test_each_language_gets_a_row(tmp_path):
    for code, pairs in ARTICLES.items():
        data = [{"paragraphs": [{"context": x, "qas": [{"question": y}]}]} for x, y in pairs]
        (tmp_path / f"xquad.{code}.json").write_text(json.dumps({"data": data}))
    report = measure(minilm=0, languages=tmp_path)
    rows = report.as_dict()["rows"]
    assert [(x["language"], x["bm25"], x["recall"]) for x in rows] == [("en", 1, 1), ("ru", 1, 1)]
    assert report.goal_met
    assert "missed" not in report.text()
