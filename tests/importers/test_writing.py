import pytest

from hive import connect, initialise
from hive.errors import NotPermitted, Refused
from hive.importers.earlier import Marks
from hive.importers.model import Item
from hive.importers.writing import Importer
from hive.node import config
from tests.importers.products.helpers import lines
from tests.support.importers.marks import as_release_8


def test_a_file_that_an_earlier_release_imported_is_neither_duplicated_nor_revived(
    parsed, tmp_path
):
    initialise(tmp_path / "home")
    with connect(tmp_path / "home") as client, Marks(tmp_path / "marks") as marks:
        content = lines({"text": "a", "yard": "east"}, {"text": "b", "yard": "west"})
        earlier = parsed("a.jsonl", content)
        earlier.items = [Item(item.text, item.source) for item in earlier.items]
        with as_release_8():
            Importer(client, marks, [earlier]).run()
        assert Importer(client, marks, [parsed("a.jsonl", content)]).run().updated == 2
        assert sorted(each["metadata"]["yard"] for each in client.memories()) == ["east", "west"]

        text = "Frost.\ue200cite\ue202turn0\ue201"
        chat = [{"title": "t", "mapping": {"a": {"message": {"content": {"parts": [text]}}}}}]
        earlier = parsed("b.json", chat)
        earlier.items = [Item(text, item.source) for item in earlier.items]
        with as_release_8():
            Importer(client, marks, [earlier]).run()
        client.forget_matching(contains="Frost")
        assert Importer(client, marks, [parsed("b.json", chat)]).run().forgotten == 1


def test_an_import_whose_links_would_be_refused_writes_no_memory(parsed, tmp_path):
    relation = {"source": "ann", "relationship": "keeps", "target": "bees"}
    export = {"results": [{"id": "1", "memory": "Keeps bees"}], "relations": [relation]}
    initialise(tmp_path / "home")
    with connect(tmp_path / "home") as client, Marks(tmp_path / "marks") as marks:
        client.agent_issue(
            name="scribe", capabilities=[{"prefix": "home", "actions": ["remember"]}]
        )
        with pytest.raises(NotPermitted, match="needs the right `link`"):
            Importer(client, marks, [parsed("a.json", export)], agent="scribe").run()
        assert not list(client.memories())


def test_an_import_that_exceeds_a_quota_writes_none_of_its_batches(parsed, tmp_path):
    def export(count):
        records = ({"text": f"{n} {'x' * 2_500}", "indexed": False} for n in range(count))
        return [parsed("a.jsonl", lines(*records))]

    initialise(tmp_path / "home")
    config.amend(tmp_path / "home" / "config.toml", quota_namespace_mib_max=1)
    with connect(tmp_path / "home") as client, Marks(tmp_path / "marks") as marks:
        with pytest.raises(Refused, match="over_quota"):
            Importer(client, marks, export(360)).run()
        assert not list(client.memories())
        assert Importer(client, marks, export(335)).run().imported == 335
