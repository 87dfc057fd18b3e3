"""Each export and subject search says when a damaged entry may be missing from it."""

from __future__ import annotations

import json
import shutil
from functools import partial
from pathlib import Path

import pytest

from hive import connect
from tests.support.cli.shell import Laptop


def damage(laptop):
    data = laptop.home / "store/data.mdb"
    data.write_bytes(data.read_bytes().replace(b"Schmidt", b"Schmidx"))


@pytest.mark.parametrize(
    "line",
    [
        "subject export Schmidt -o -",
        "kg export",
        "subject find Schmidt",
        "subject erase Schmidt --dry-run",
    ],
)
def test_an_export_warns_of_a_damaged_link(laptop, line):
    laptop.ask("kg", "link", "Schmidt", "has", "otitis")
    assert "damaged entries" not in laptop.type(*line.split()).stderr
    damage(laptop)
    shutil.rmtree(laptop.home / "graph", ignore_errors=True)
    result = laptop.type(*line.split())
    assert (result.exit_code, result.stderr.count("damaged entries")) == (0, 1)


def test_an_export_by_id_reports_a_damaged_memory(laptop, tmp_path):
    damaged = laptop.ask("remember", "Call Anna Schmidt")["id"]
    intact = laptop.ask("remember", "Valve two sticks")["id"]
    damage(laptop)
    bundle = laptop.ask("export", damaged, intact, "-o", f"{tmp_path}/both.bundle")
    assert (bundle["count"], bundle["damaged"]) == (1, 1)
    for format in ("bundle", "jsonl"):
        assert "hive repair" in laptop.type("export", damaged, "--format", format, "-o", "-").stderr


@pytest.mark.parametrize("is_in_block", [True, False], ids=["block", "small namespace"])
def test_a_subject_search_warns_of_damage_within_the_term(laptop, tmp_path, is_in_block):
    texts = [f"Reading {number}" for number in range(40)]
    flags = []
    if is_in_block:
        texts[20] = "Call Anna Schmidt"
    else:
        flags = ["--namespace", laptop.ask("remember", "Valve two sticks")["namespace"] + "/calls"]
        laptop.ask("remember", "Call Anna Schmidt", *flags)
    batch = tmp_path / "batch.jsonl"
    batch.write_text("\n".join(json.dumps({"text": text}) for text in texts))
    laptop.ask("import", str(batch))
    assert "damaged entries" not in laptop.type("subject", "find", "Schmidt", *flags).stderr
    damage(laptop)
    assert laptop.type("subject", "find", "Schmidt", *flags).stderr.count("damaged entries") == 1


@pytest.mark.parametrize("is_indexed", [True, False])
def test_an_export_says_that_it_left_out_a_damaged_entry(laptop, tmp_path, is_indexed):
    laptop.ask("remember", "Pump seven leaks")
    laptop.ask("remember", "Valve two sticks")
    assert "warnings" not in laptop.ask("export", "-o", f"{tmp_path}/intact.jsonl")
    data = laptop.home / "store/data.mdb"
    data.write_bytes(data.read_bytes().replace(b"Pump seven", b"Pump sever"))
    if not is_indexed:
        shutil.rmtree(laptop.home / "recall")
    lines = laptop.type("export", "--format", "jsonl", "-o", "-")
    assert (len(lines.stdout.splitlines()), "damaged" in lines.stderr) == (1, True)
    bundle = laptop.ask("export", "-n", "home", "-o", f"{tmp_path}/home.bundle")
    assert (bundle["count"], bundle["damaged"]) == (1, 1)


def test_an_export_to_stdout_is_not_mixed_with_other_output(laptop: Laptop, tmp_path: Path) -> None:
    laptop.ask("remember", "Otters hold hands")
    made = laptop.type("export", "--namespace", "home", "-o", "-")
    (tmp_path / "otters.bundle").write_bytes(made.stdout_bytes)
    assert laptop.ask("verify", str(tmp_path / "otters.bundle"))["is_valid"] is True
    assert "Exported 1 memory to" in made.stderr
    assert laptop.type("verify", "-", stdin=made.stdout_bytes).exit_code == 0


def test_an_export_of_a_namespace_with_children_needs_a_choice(laptop, tmp_path, monkeypatch):
    monkeypatch.setattr("hive.api.exports.DELTA_COUNT_MAX", 2)
    laptop.ask("remember", "Otters hold hands")
    laptop.ask("forget", laptop.ask("remember", "Gone", "--namespace", "home/emptied")["id"])
    for user in ("ann", "bo", "ann-2"):
        laptop.ask("remember", "Wants invoices by post", "--scope-id", user)
    for suffix in ("bundle", "jsonl"):
        export = partial(laptop.ask, "export", "-n", "home", "-o")
        refused = laptop.type("export", "-n", "home", "-o", str(file := tmp_path / f"a.{suffix}"))
        assert (refused.exit_code, file.exists()) == (1, False)
        assert all(text in refused.stderr for text in ("(3)", "--children", "--no-children"))
        assert export(str(file), "--no-children")["count"] == 1
        made = export(str(tmp_path / f"b.{suffix}"), "--children")
        assert (made["count"], made["below"]) == (4, [])
        assert all(laptop.ask("verify", part["file"])["is_valid"] for part in made.get("parts", ()))


def test_a_namespace_too_large_for_a_bundle_goes_into_several_that_verify(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    notes = tmp_path / "notes.txt"
    notes.write_text("\n\n".join(f"Otter {number}" for number in range(300)))
    laptop.ask("import", str(notes))
    monkeypatch.setattr("hive.api.exports.DELTA_COUNT_MAX", 128)
    output = tmp_path / "otters.bundle"
    made = laptop.ask("export", "--namespace", "home", "-o", str(output))
    assert [part["count"] for part in made["parts"]] == [128, 128, 44]
    assert made["count"] == 300
    assert made["parts"][2]["file"] == str(tmp_path / "otters-3.bundle")
    for part in made["parts"]:
        assert laptop.ask("verify", part["file"])["totals"] == {"valid": part["count"]}
    assert not output.exists()
    piped = laptop.type("export", "--namespace", "home", "-o", "-")
    assert (piped.exit_code, "write to files" in piped.stderr) == (2, True)


def test_a_projects_present_namespace_is_no_child_of_its_former_name(laptop, tmp_path):
    repository = {"name": "shop", "folder": "shop", "path": "a" * 16, "origin": "a" * 16}
    with connect(laptop.home) as hive:
        former = hive.call("project", repository=repository)["namespace"]
        id = hive.remember("Deploy with make ship", namespace=former)["id"]
        hive.call("project_bind", repository=repository, namespace="commons/shop")
        hive.update(id, text="Deploy with make release")
    file = tmp_path / "shop.jsonl"
    laptop.ask("export", "-n", former, "-o", str(file))
    assert json.loads(file.read_text())["text"] == "Deploy with make release"

    laptop.ask("remember", "Pin the version", "-n", "commons/shop/api")
    refused = laptop.type("export", "-n", former, "-o", str(tmp_path / "again.jsonl"))
    assert "(1), such as commons/shop/api" in refused.stderr
