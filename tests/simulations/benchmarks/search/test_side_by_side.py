"""The table of search systems in `hive bench compare`. Those that are installed take part."""

import json
import shutil

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.fixtures.search_peers import LANCEDB, search_peer
from simulations.benchmarks.search.question_sets import read_locomo
from simulations.benchmarks.search.side_by_side import compare_search, pooled
from simulations.benchmarks.single_node.compare import CompareReport


@pytest.fixture
def locomo(tmp_path):
    samples = [
        {
            "conversation": {
                "session_1_date_time": "1:56 pm on 8 May, 2023",
                "session_1": [{"dia_id": "D1:1", "speaker": "Ann", "text": f"I adopted a {pet}."}],
            },
            "qa": [{"question": f"Who adopted a {pet}?", "evidence": ["D1:1"], "category": 1}],
        }
        for pet in ("puppy", "parrot")
    ]
    path = tmp_path / "locomo.json"
    path.write_text(json.dumps(samples))
    return path


def test_pooled_conversations_keep_their_answers_and_share_no_source(locomo):
    collection = pooled(read_locomo(locomo))
    assert [question.answers for question in collection.questions] == [{0}, {1}]
    assert len({text.source for text in collection.texts}) == 2


def test_a_store_too_small_for_the_conversations_is_refused(locomo):
    with pytest.raises(ConfigError, match="has 2 turns"):
        compare_search(1, 1, locomo)


@pytest.mark.parametrize("python", ["/no/such/python", shutil.which("false")])
def test_a_peer_that_does_not_run_is_named_with_its_variable(tmp_path, monkeypatch, python):
    monkeypatch.setenv(LANCEDB.variable, python)
    with (
        pytest.raises(ConfigError, match="cannot run LanceDB") as caught,
        search_peer(LANCEDB, str(tmp_path)) as peer,
    ):
        peer.update_indexes()
    assert LANCEDB.variable in caught.value.hint


@pytest.mark.slow
@pytest.mark.release
def test_each_system_is_timed_and_scored_on_the_same_store(locomo):
    comparison = compare_search(300, 21, locomo)
    assert comparison.systems[0].name == "hive"
    for system in comparison.systems:
        assert system.locomo_any_at_10 == 1
        assert min(system.plain.p50_ms, system.after_write.cpu_ms) > 0
    assert "300 memories, 2 questions" in CompareReport([], comparison).text()
