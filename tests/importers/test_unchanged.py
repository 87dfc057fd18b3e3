"""An import reads what changed, and gives the result of one that reads everything."""

import json
import subprocess
import sys
from contextlib import nullcontext

import pytest
from click.testing import CliRunner

from cli.common.session import Session
from cli.main import main
from hive import connect, initialise
from hive.errors import ConfigError
from hive.importers import files
from hive.wire.randomness import Stream
from tests.support.store.row_counts import counting_rows, update_indexes


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    initialise(home := tmp_path_factory.mktemp("cost") / "home")
    with connect(home) as client:
        yield home, client


@pytest.fixture
def client(opened):
    return opened[1]


@pytest.fixture
def load(opened, monkeypatch):
    """Imports through the open client. In `home/old`, it reads the agent's whole log."""
    home, client = opened
    call = type(client).call

    def unnarrowed_call(self, verb, **arguments):
        if "containing" in arguments and arguments["namespace"].startswith("home/old"):
            return {"versions": [], "cursor": ""}  # the node's answer if it does not search
        return call(self, verb, **arguments)

    def load(path, namespace, *options):
        words = ["import", str(path), "-n", namespace, "--home", str(home), "--json", *options]
        done = CliRunner().invoke(main, words)
        assert done.exit_code == 0, (done.output, done.exception)
        return json.loads(done.stdout)

    monkeypatch.setattr(type(client), "call", unnarrowed_call)
    monkeypatch.setattr(Session, "client", lambda self: nullcontext(client))
    return load


def test_an_import_reads_only_the_files_and_rows_that_changed(load, client, tmp_path, monkeypatch):
    def cost():
        update_indexes(client)
        parsed.clear()
        with counting_rows() as rows:
            done = load(tmp_path, "home/notes")
        assert len(rows) < 100
        return done["imported"], done["forgotten"], parsed

    for n in range(60):
        (tmp_path / f"nöte-{n}.md").write_text("\n\n".join(f"Fact {n}-{m}." for m in range(10)))
    assert load(tmp_path, "home/notes")["imported"] == 600
    parsed, read = [], files.read
    monkeypatch.setattr(files, "read", lambda *given: parsed.append(given[1]) or read(*given))
    assert cost() == (0, 0, [])
    (tmp_path / "new.md").write_text("One line.\n\nFact 1-1.")
    assert cost() == (2, 0, ["new.md"])
    client.call("forget_matching", namespace="home/notes", source="nöte-7.md:1")
    assert cost() == (0, 1, ["nöte-7.md"])
    assert cost() == (0, 1, ["nöte-7.md"])  # each import names the erased line
    (note := tmp_path / "nöte-7.md").write_text(note.read_text().replace("7-3.", "7-3, edited."))
    assert cost() == (1, 1, ["nöte-7.md"])
    (tmp_path / "nöte-8.md").rename(tmp_path / "moved.md")
    assert cost() == (0, 1, ["moved.md", "nöte-7.md"])

    parsed.clear()
    monkeypatch.setattr(files, "_readers_digest", lambda: "of the next release")
    with counting_rows() as rows:
        assert load(tmp_path, "home/notes")["known"] == 601
    assert (len(parsed), len(rows) < 100) == (61, True)


def test_the_import_command_does_not_load_the_node():
    modules = "hive.importers.writing, hive.importers.unchanged, hive.importers.exporting"
    code = f"import sys, {modules}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"hive.node.node", "hive.protocol.peer", "lmdb"}.intersection(loaded)


def test_a_narrowed_listing_leaves_out_other_versions_and_refuses_short_ids(client):
    client.remember("Bees dance", namespace="home/own")
    asked = {"namespace": "home/own", "containing": ["Wasps"]}
    assert client.call("authored", **asked)["versions"] == []
    with pytest.raises(ConfigError, match="invalid id"):
        client.call("authored", versions=["abc"])


NAMES = ("a.md", "b.md", "sub/a.md", "c.txt", "d.jsonl", "e.jsonl", "f.log")


def content_for(name, numbers):
    texts = [f"Topic{n // 2} has the value {n}" for n in numbers]
    if not name.endswith(".jsonl"):
        return "\n\n".join(texts)
    extras = [{}, {"source": "chat#1"}, {"metadata": {"import_id": 'é"id'}}, {"tags": ["x"]}]
    pairs = zip(texts, numbers, strict=True)
    return "\n".join(json.dumps({"text": text} | extras[n % 4]) for text, n in pairs)


@pytest.mark.parametrize("seed", range(2))
def test_random_edits_give_the_same_memories_as_with_the_whole_log(load, client, tmp_path, seed):
    def memories(namespace):
        """Two files can store an equal row. Such memories stay in the order of their writes.

        Their ids are random, so an order by id would pick different ones in the two namespaces.
        """
        found = [(x["text"], x["source"], x["id"]) for x in client.memories(prefix=namespace)]
        return sorted(found, key=lambda memory: memory[:2])

    def one_of(options):
        return options[chance.below(len(options))]

    chance, spaces = Stream(bytes([seed]), "imports"), (f"home/new{seed}", f"home/old{seed}")
    (tmp_path / "sub").mkdir()
    for step in range(40):
        file, action = tmp_path / one_of(NAMES), chance.below(8)
        if action < 4 or not file.exists():
            numbers = sorted(chance.sample(range(12), 1 + chance.below(4)))
            file.write_text(content_for(file.name, numbers))
        elif action == 4:
            file.rename(tmp_path / one_of([x for x in NAMES if x.endswith(file.suffix)]))
        elif action == 5:
            file.unlink()
        else:
            for found in filter(None, map(memories, spaces)):
                id = found[step % len(found)][2]
                if action == 6:
                    client.forget([id])
                else:
                    client.update(id, text=f"Corrected {step}", source="by hand")
        path = one_of([tmp_path, tmp_path, file if file.exists() else tmp_path / "sub"])
        options = one_of([(), (), (), (), ("--again",), ("--keep-old",)])
        new, old = (load(path, each, *options) for each in spaces)
        del new["namespaces"], old["namespaces"]
        assert new == old, step
        new, old = ([x[:2] for x in memories(each)] for each in spaces)
        assert new == old, step
