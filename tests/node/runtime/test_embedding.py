"""A missing embedder is reported at once, and a new one rebuilds the index."""

from __future__ import annotations

from pathlib import Path

import pytest

from hive.client.client import connect
from hive.errors import ConfigError
from hive.node.home import initialise
from hive.search import models

TEXTS = ("otters hold hands while they sleep", "the kernel schedules threads on two cores")


def test_a_home_with_a_missing_embedder_does_not_open_and_gives_a_hint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    monkeypatch.setenv("HIVE_EMBEDDER", "minilm")
    monkeypatch.setattr(models, "MINILM_PACKAGES", ("no_such_wheel",))
    with pytest.raises(ConfigError, match="not installed") as caught, connect(tmp_path / "home"):
        pass
    assert "[minilm]" in caught.value.hint
    monkeypatch.delenv("HIVE_EMBEDDER")
    with connect(tmp_path / "home") as hive:
        assert hive.remember(TEXTS[0])["sequence"] == 1


@pytest.mark.slow
def test_a_new_embedder_finds_earlier_memories_and_reports_inexact_results(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    try:
        models.require_installed(models.MINILM)
    except ConfigError:
        pytest.skip("the extra [minilm] (120 MB of wheels) is not installed")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        for text in TEXTS:
            hive.remember(text)
        assert hive.recall("sleeping animals")["exact"]
    monkeypatch.setenv("HIVE_EMBEDDER", "minilm")
    with connect(tmp_path / "home") as hive:
        found = hive.recall("mammals asleep together", exact=True)
        assert (found["hits"][0]["text"], found["exact"]) == (TEXTS[0], False)
    monkeypatch.delenv("HIVE_EMBEDDER")
    with connect(tmp_path / "home") as hive:
        found = hive.recall("processor", exact=True)
        assert (found["hits"][0]["text"], found["exact"]) == (TEXTS[1], True)
    monkeypatch.setenv("HIVE_RERANK_COUNT", "10")
    with connect(tmp_path / "home") as hive:
        answer = hive.remember("The population of Oslo is about 700,000.")["id"]
        hive.remember(  # too long for the classifier of short facts
            "Many people enjoy live music, and many people say that a live band in an Oslo club "
            "is the best way for people to spend an evening."
        )
        question = "How many people live in Oslo?"
        assert hive.recall(question, exact=True)["hits"][0]["id"] != answer
        found = hive.recall(question)
        assert (found["hits"][0]["id"], found["exact"]) == (answer, False)
