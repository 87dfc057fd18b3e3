"""An operator can show where personal data may be stored, and prove that it was erased."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.support.cli.shell import Laptop


def test_an_export_proves_that_a_memory_was_forgotten(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The proof can be exported alone, so that its recipient sees no other memories."""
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


def test_compact_warns_of_replaced_stores_that_still_hold_forgotten_text(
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


def test_an_export_reports_its_residency_restrictions(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file leaves the node's control, so the operator must know where it may be stored."""
    monkeypatch.setenv("HIVE_RESIDENCY", "home/patients=local")
    laptop.ask("remember", "bed seven has a fever", "--namespace", "home/patients")
    bundle = str(tmp_path / "patients.bundle")
    made = laptop.type("export", "--namespace", "home/patients", "-o", bundle)
    assert "home/patients may be stored only in local" in made.stderr
    told = laptop.type("verify", bundle).stdout
    assert "bound to regions:\n  home/patients: local" in told
