"""An import gives an entry no readers and no author that it did not have."""

import json

import pytest

from hive import connect
from hive.importers.exporting import Placements
from hive.node import config
from tests.support.cli.shell import Laptop


@pytest.fixture
def laptop(tmp_path):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init")
    return laptop


def texts(laptop, namespace):
    return sorted(memory["text"] for memory in laptop.ask("list", "-n", namespace)["memories"])


def exported(file, *records):
    provenance = {"id": "0" * 64, "namespace": "home/shop", "author_name": "me"}
    file.write_text("".join(json.dumps(provenance | record) + "\n" for record in records))
    return str(file)


def test_a_partners_memory_is_imported_only_into_a_named_namespace(laptop, tmp_path):
    partners = (
        {"text": "by bob", "org_name": "bob"},
        {"text": "by a namesake", "org_name": "home", "foreign": True},
        {"text": "in bob's", "org_name": "bob", "namespace": "bob/notes"},
    )
    refused = laptop.type("import", exported(tmp_path / "theirs.jsonl", *partners))
    assert (bool(refused.exit_code), "--namespace" in refused.stderr) == (True, True)
    file = exported(tmp_path / "shop.jsonl", {"text": "mine", "org_name": "home"}, *partners)
    for _ in range(2):
        assert "entries by bob" in str(laptop.ask("import", file)["left_out"])
        assert texts(laptop, "home") == ["mine"]
    assert laptop.ask("import", file, "-n", "home/copy")["imported"] == 4


def test_an_export_from_before_a_move_is_still_ones_own(laptop, tmp_path):
    config.amend(laptop.home / "config.toml", namespace_aliases=("old=home/old",))
    record = {"text": "mine", "org_name": "old", "namespace": "old/shop"}
    laptop.ask("import", exported(tmp_path / "shop.jsonl", record))
    assert texts(laptop, "home/old/shop") == ["mine"]


@pytest.mark.parametrize("name", ["graph.jsonl", "graph.graphml"])
def test_a_partners_link_is_marked_in_an_export_and_stays_out(laptop, tmp_path, monkeypatch, name):
    def as_partners(self, link):
        return placed(self, link | {"org": "00"} if link["subject"] == "Bob" else link)

    placed = Placements.of
    monkeypatch.setattr(Placements, "of", as_partners)
    for subject in ("Ann", "Bob"):
        laptop.ask("kg", "link", subject, "owns", "shop")
    laptop.ask("kg", "export", "-o", file := str(tmp_path / name))
    other = Laptop(tmp_path / "other")
    other.ask("init")
    assert "only `--namespace`" in other.type("kg", "import", file).stderr
    with connect(other.home) as client:
        assert [link["subject"] for link in client.call("kg_links")["links"]] == ["Ann"]


def test_private_entries_stay_out_of_a_shared_namespace_also_after_an_export(laptop, tmp_path):
    memories = [
        {"id": "a", "content": "open", "metadata": {"scope": "team"}},
        {"id": "b", "content": "in the record", "scope": "private"},
        {"id": "c", "content": "in the metadata", "metadata": {"scope": "private"}},
        {"content": "without an id", "metadata": {"scope": "private"}},
    ]
    links = [{"source_id": "a", "relation": "cites", "target_id": "b"}]
    (file := tmp_path / "a.json").write_text(json.dumps({"memories": memories, "links": links}))
    report = laptop.ask("import", str(file), "-n", "commons/first")
    assert (sorted(report["left_out"].values()), report["withheld"]) == ([1, 3], [])
    report = laptop.ask("import", str(file))
    assert (report["imported"], report["links"], report["left_out"]) == (4, 1, {})
    laptop.ask("export", "-n", "home", "-o", again := str(tmp_path / "home.jsonl"))
    laptop.ask("import", again, "-n", "commons/second")
    assert texts(laptop, "commons") == ["open", "open"]
    (table := tmp_path / "hosts.csv").write_text("text,scope\n10.0.0.1,private\n")
    assert laptop.ask("import", str(table), "-n", "commons/hosts")["imported"] == 1
