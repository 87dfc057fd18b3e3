"""Commands that reach the node through its control socket."""

import json
import threading

from click.testing import CliRunner

from cli.common.session import Session
from cli.main import main
from hive import Client


def run(served, *words):
    done = CliRunner().invoke(main, [*map(str, words), "--home", served.home, "--json"])
    assert done.exit_code == 0, (done.output, done.exception)
    return json.loads(done.stdout)


def test_import_edit_export_and_import_again(served, tmp_path):
    notes, exported = tmp_path / "notes.md", tmp_path / "all.jsonl"
    for text in ("Gate code is 11.\n\nSoup at noon.", "Gate code is 22."):
        notes.write_text(text)
        run(served, "import", notes, "-n", "home/notes")
    run(served, "export", "-n", "home/notes", "-o", exported)
    run(served, "import", exported, "-n", "home/copy")
    (copy,) = served.operator.memories(prefix="home/copy")
    assert (copy["text"], copy["source"]) == ("Gate code is 22.", "notes.md:1")


def test_a_slow_recall_does_not_claim_to_be_indexing(served, monkeypatch):
    said, has_said, call = [], threading.Event(), Client.call

    def slow(client, name, **arguments):
        assert has_said.wait(30)
        return call(client, name, **arguments)

    monkeypatch.setattr("cli.common.session.PATIENCE_S", 0)
    monkeypatch.setattr(Session, "say", lambda _, text: (said.append(text), has_said.set()))
    monkeypatch.setattr(Client, "call", slow)
    run(served, "recall", "gate")
    assert "index" not in said[0].lower()
