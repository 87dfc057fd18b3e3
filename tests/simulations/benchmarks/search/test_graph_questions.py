"""`hive bench quality --graphs`."""

import json

from simulations.benchmarks.search.quality import measure


def test_only_a_whole_chain_counts_as_an_answer(tmp_path):
    (tmp_path / "2H-kb.txt").write_text("ann_lee\tspouse\tbo\nbo\tprofession\tchef\n")
    path = "ann_lee#spouse#bo#profession#chef#<end>#chef"
    (tmp_path / "PQ-2H.txt").write_text(
        f"job of ann_lee 's husband ?\tchef\t{path}\nchef\tchef\t{path}"
    )
    question = {"text": "Who heads Ops?", "paths": [["Ops", "leads_inverse"]]}
    own = {"links": [["Ann", "leads", "Ops"]], "sets": {"own": [question]}}
    (tmp_path / "own.graph.json").write_text(json.dumps(own))
    report = measure(graphs=tmp_path)
    shares = {title: score.an_answer for title, score in report.sets.items()}
    assert shares == {"PathQuestion, 2 steps": 0.5, "own": 1}
    assert "50.0%" in report.text()
    assert report.as_dict()["goal_met"] is False
