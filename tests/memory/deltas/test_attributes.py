"""Follows "Add a field" of the contributing page on a copy of the source."""

import os
import re
import shutil
import subprocess
import sys

from tests.support.architecture.source_tree import ROOT

PROGRAM = """
import pytest

import hive
from hive.errors import ConfigError, DeltaTooLarge
from hive.node.home import initialise

assert "copy" in hive.__file__
initialise("home", listen="127.0.0.1:0")
with hive.connect("home") as client:
    first = client.remember("Bonjour", language="fr")["id"]
    client.call("update", id=first, stars=4)
    (plain,) = client.call("remember_many", items=[{"text": "Hello"}])["ids"]
    client.remember("Hola", key="greeting", language="es")
    client.remember("Goodbye", key="farewell")
    with pytest.raises(DeltaTooLarge, match="language"):
        client.remember("x", language="far too long" * 3)
    with pytest.raises(ConfigError, match="stars"):
        client.remember("x", stars=6)

    found = client.call("get", id=first)
    assert (found["text"], found["language"], found["stars"]) == ("Bonjour", "fr", 4)
    assert not {"language", "stars"} & set(client.call("get", id=plain))
    assert client.call("get", key="greeting")["language"] == "es"
    assert client.call("get", key="farewell")["text"] == "Goodbye"
    client.remember("Adieu", key="farewell", language="fr")
    client.remember("Hi", key="greeting")
    listed = sorted(memory["text"] for memory in client.call("list")["memories"])
    assert listed == ["Adieu", "Bonjour", "Hello", "Hi"]
"""
SECOND_FIELD = 'stars: Annotated[int, "A rating.", Stored(0, 4, 5)]'


def insert(file, text, *, before):
    source = file.read_text()
    assert source.count(before) == 1
    file.write_text(source.replace(before, text + before))


def test_a_field_added_by_the_guide_works_for_keyed_and_plain_memories(tmp_path):
    page = (ROOT / "docs/internals/contributing.md").read_text()
    section = page.partition("\n## Add a field\n")[2].partition("\n## ")[0]
    field, classes, table = re.findall(r"```py\n(.*?)```", section, re.DOTALL)
    (row,) = re.findall(r"^ +\d+: .*\n", table, re.MULTILINE)
    deltas = shutil.copytree(ROOT / "hive", tmp_path / "copy/hive") / "memory/deltas"
    insert(deltas / "attributes.py", f"    {field}    {SECOND_FIELD}\n", before="\n\nATTRIBUTES:")
    insert(deltas / "bodies.py", f"{classes}\n\n", before="Body = (\n")
    insert(deltas / "bodies.py", row, before='}\n"""For each body version')

    done = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(tmp_path / "copy")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
