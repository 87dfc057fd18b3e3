"""Other users of the machine cannot read the files that have memories or links."""

import os

import pytest

from hive import connect


@pytest.fixture
def umask():
    before = os.umask(0o022)
    yield
    os.umask(before)


def test_every_file_with_memories_or_links_is_private(umask, laptop, folder):
    (notes := folder / "notes.md").write_text("Ada has an ear infection\n\nBob is well")
    laptop.ask("import", str(notes))
    laptop.ask("kg", "link", "Ada", "has", "infection")
    with connect(laptop.home) as client:
        client.forget([client.search("Bob")["hits"][0]["id"]])
    outputs = {
        "held.bundle": ("export", "-n", "home", "-o"),
        "all.jsonl": ("export", "-o"),
        "graph.graphml": ("kg", "export", "-o"),
        "graph.jsonl": ("kg", "export", "-o"),
        "ada.json": ("subject", "export", "infection", "-o"),
        "monday": ("backup",),
    }
    for name, words in outputs.items():
        laptop.ask(*words, name)
    files = [path for path in folder.rglob("*") if path.is_file() and path.stat().st_size]
    readable = {path.name for path in files if path.stat().st_mode & 0o077}
    assert {path.relative_to(folder).parts[0] for path in files} >= outputs.keys()
    assert readable <= {"notes.md", "config.toml", ".gitignore", "hive.store"}
