"""Goal: who answers for personal data can show where it may be, and that it is gone."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.cli.shell import Laptop


def test_an_exported_memory_that_was_forgotten_is_proven_to_be(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By itself too: who asks for the proof is to read nobody else's memories for it."""
    ids = [laptop.ask("remember", f"Otter {number}")["id"] for number in range(3)]
    laptop.ask("forget", ids[0], "--reason", "asked by its subject")
    made = laptop.ask("export", ids[0], "-o", str(tmp_path / "one.bundle"))
    told = laptop.ask("verify", made["file"])
    assert (made["count"], told["totals"]) == (1, {"forgotten": 1, "valid": 1})
    (forget,) = (each for each in told["deltas"] if each["kind"] == "forget")
    assert forget["fields"]["reason"] == "asked by its subject"
    assert laptop.ask("show", ids[0])["forgotten_by"] == [forget["id"]]
    monkeypatch.setattr("hive.api.exports.PAGE_COUNT", 1)
    monkeypatch.setattr("hive.api.exports.DELTA_COUNT_MAX", 2)
    made = laptop.ask("export", "--namespace", "home", "-o", str(tmp_path / "all.bundle"))
    assert [part["count"] for part in made["parts"]] == [1, 2, 1]
    assert laptop.ask("verify", made["parts"][0]["file"])["totals"] == told["totals"]


def test_who_compacts_is_told_where_a_replaced_store_still_has_the_forgotten(
    laptop: Laptop, tmp_path: Path
) -> None:
    secret = "the old gate code is 1234"
    told = laptop.ask("remember", secret)["id"]
    assert laptop.type("backup", str(tmp_path / "monday")).exit_code == 0
    assert laptop.type("restore", str(tmp_path / "monday")).exit_code == 0
    laptop.ask("forget", told)
    (named,) = laptop.ask("compact")["as_is"]
    files = [path for path in laptop.home.rglob("*") if path.is_file()]
    holding = [path.parent for path in files if secret.encode() in path.read_bytes()]
    assert holding == [Path(named)]
    assert named in laptop.type("compact").stderr

    def findings() -> dict[str, str]:
        return {each["code"]: each["detail"] for each in laptop.ask("doctor")["findings"]}

    assert findings()["replaced_stores"] == named
    partial = laptop.home / "store.restored.partial"  # as a killed restore leaves it
    Path(named).rename(partial)
    assert findings()["replaced_stores"] == str(partial)
    shutil.rmtree(partial)
    assert list(findings()) == ["enrolled_from_copy"]


def test_evidence_says_to_which_regions_it_is_bound(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file leaves the node: whoever carries it is told where it may go."""
    monkeypatch.setenv("HIVE_RESIDENCY", "home/patients=local")
    laptop.ask("remember", "bed seven has a fever", "--namespace", "home/patients")
    bundle = str(tmp_path / "patients.bundle")
    made = laptop.type("export", "--namespace", "home/patients", "-o", bundle)
    assert "home/patients may be stored only in local" in made.stderr
    told = laptop.type("verify", bundle).stdout
    assert "bound to regions:\n  home/patients: local" in told
