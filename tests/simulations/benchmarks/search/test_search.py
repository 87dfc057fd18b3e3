"""`hive bench quality` on question sets."""

import json
import pkgutil
from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.search import question_answering, real_text, rules, short_facts
from simulations.benchmarks.search.quality import measure

HOTPOTQA = {
    "question": "Which town hosts the company that Mara Lind founded?",
    "paragraphs": [
        {"title": "Mara Lind", "text": "She founded Norvik Freight.", "supporting": True},
        {"title": "Norvik Freight", "text": "Its trucks leave from Bodo.", "supporting": True},
        {"title": "Rye", "text": "A grain.", "supporting": False},
    ],
}
LOCOMO = {
    "conversation": {
        "session_1_date_time": "1:56 pm on 8 May, 2023",
        "session_1": [{"speaker": "Ann", "dia_id": "D1:1", "text": "I adopted a kitten."}],
    },
    "qa": [
        {"question": "What did Ann adopt?", "evidence": ["D1:1"], "category": 1},
        {"question": "What did Bob adopt?", "evidence": ["D1:1"], "category": 5},
    ],
}


def test_both_sets_are_measured_for_each_number_of_organisations(tmp_path, monkeypatch):
    monkeypatch.setattr(question_answering, "FLOOD_COUNT", 15)
    (tmp_path / "train.jsonl").write_text(json.dumps(HOTPOTQA) + "\n\n")
    (tmp_path / "locomo.json").write_text(json.dumps([LOCOMO]))
    report = measure(hotpotqa=tmp_path, locomo=tmp_path / "locomo.json")
    multi_hop, chat = json.loads(json.dumps(report.as_dict()))["sets"]
    assert (multi_hop["bm25"]["recall_at_5"], chat["question_count"]) == (0.5, 1)
    for each in (multi_hop, chat):
        assert each["strong_unrelated"] == 0
        assert [
            (row["org_count"], row["plain"]["recall_at_5"], row["flooded"]["any_at_10"])
            for row in each["sharing"]
        ] == [(1, 1, 1), (5, 1, 1), (10, 1, 1)]
    assert "organisations: 10" in report.text()


def test_stores_are_measured_with_floods_and_without_a_rule(tmp_path, monkeypatch):
    texts = "Ann lives in Paris", "Ann moved to Berlin", "Bo drives a red van"
    questions = [
        {"text": "Where does Ann live?", "kind": "update", "answers": [1], "outdated": [0]},
        {"text": "What is Bo allergic to?", "kind": "unknown", "answers": []},
    ]
    memories = [{"text": text, "created_at_ms": at} for at, text in enumerate(texts, 1)]
    (path := tmp_path / "own.json").write_text(
        json.dumps([{"memories": memories, "questions": questions}])
    )
    monkeypatch.setattr(rules, "RULES", {"updates": rules.RULES["updates"]})
    report = measure(stores=tmp_path, ablate=1)
    assert report.gains["updates"]["own: update, the newer is first"] == 1
    assert report.figures["own: no answer, a hit is strong"] == 0
    assert report.counts[f"all floods: {real_text.IN_HITS}"] == 5
    assert "own: update, both in the first three" in report.text()
    path.write_text(path.read_text().replace("[1]", "[3]"))
    with pytest.raises(ConfigError, match="unknown kind or position"):
        measure(stores=path)


@pytest.mark.slow
def test_recall_meets_its_goals_on_text_that_people_wrote():
    folder = Path(__file__).parents[5] / "shared" / "data" / "recall"
    if not folder.exists():
        pytest.skip("needs ../shared/data/recall")
    report = measure(stores=folder)
    assert set(real_text.GOALS) <= set(report.figures)
    assert report.goal_met, report.text()


@pytest.mark.parametrize("option", ["hotpotqa", "locomo", "stores"])
@pytest.mark.parametrize(
    "content", [b"", b"[]", b"[1]", b"{}", b"\xff\xfe\x00", b"[" * 9_999], ids=range(6)
)
def test_another_kind_of_file_is_refused(tmp_path, option, content):
    (path := tmp_path / "set.json").write_bytes(content)
    with pytest.raises(ConfigError, match=r"set\.json"):
        measure(**{option: path})


@pytest.mark.integration
@pytest.mark.release
def test_templated_records_are_measured_and_a_rule_can_be_switched_off(monkeypatch):
    for target, _ in rules.RULES.values():
        pkgutil.resolve_name(f"hive.search.{target}")
    monkeypatch.setattr(rules, "RULES", {"updates": rules.RULES["updates"]})
    some, sections = short_facts.facts()[::10], short_facts.subjects()
    monkeypatch.setattr(short_facts, "facts", lambda **_: some)
    monkeypatch.setattr(
        short_facts, "subjects", lambda **_: {x: sections[x][:10] for x in ("en", "ru")}
    )
    busy = short_facts.histories()
    monkeypatch.setattr(
        short_facts, "histories", lambda **_: {x: busy[x][:12] for x in ("en", "ru")}
    )
    for name in ("everyday", "kinds"):
        few = {x: getattr(short_facts, name)()[x][:6] for x in ("en", "ru")}
        monkeypatch.setattr(short_facts, name, lambda few=few, **_: few)
    report = measure(records=20, ablate=1)
    assert report.goal_met
    gains = json.loads(json.dumps(report.as_dict()))["gains"]["updates"]
    assert min(gains["light updates, English"], gains["light updates, others"]) > 0.3
    assert report.figures["unknown subject, others"] > 0.85
    assert "two, by subject" in report.text()
