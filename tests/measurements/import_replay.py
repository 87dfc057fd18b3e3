"""Syncs each CSV file of a folder in turn, and compares the present and the past with the files.

    python -m tests.measurements.import_replay FOLDER [KEY_COLUMN]

Without a key column, the files are graphs with the columns subject, relation and object.
If FOLDER has folders, each is a revision of some notes, and the least similar updates are printed.
"""

import csv
import sys
import tempfile
from contextlib import nullcontext
from difflib import SequenceMatcher
from pathlib import Path
from unittest.mock import patch

from cli.common.session import Session
from hive import connect, initialise
from hive.importers.files import read
from hive.node import clocks
from tests.support.importers.spaces import run

TRIPLE = ("subject", "relation", "object")


def expected(path, key):
    with path.open(newline="") as file:
        rows = list(csv.DictReader(file))
    if key:
        lines = ([f"{name}: {x.strip()}" for name, x in row.items() if x] for row in rows)
        return sorted(map("\n".join, lines))
    triples = {tuple(" ".join(row[name].split()) for name in TRIPLE) for row in rows}
    return sorted(filter(all, triples))


def stored(client, key, **filters):
    if key:
        return sorted(memory["text"] for memory in client.memories(**filters))
    pages = [client.call("kg_links", count=1_000, **filters)]
    while cursor := pages[-1]["cursor"]:
        pages.append(client.call("kg_links", count=1_000, cursor=cursor, **filters))
    return sorted(tuple(map(link.get, TRIPLE)) for page in pages for link in page["links"])


def replay(home, client, files, key):
    words = ["import", "--key", key] if key else ["kg", "import"]
    past = []
    for path in [*files, files[0]]:
        done = run(home, *words, path, "--source", "replay", "--sync", "--yes")
        print(path.name, {name: count for name, count in done.items() if count}, flush=True)
        assert stored(client, key) == expected(path, key), path
        past.append((clocks.read().wall_us // 1_000, path))
    for at_ms, path in past:
        assert stored(client, key, as_of=at_ms) == expected(path, key), path
    print(f"{len(past)} present and past states equal their files")


def replay_notes(home, client, revisions):
    texts = {}
    updates = set()
    for folder in revisions:
        done = run(home, "import", folder, "--source", "replay", "--sync", "--yes")
        print(folder.name, {name: count for name, count in done.items() if count}, flush=True)
        notes = [read(path, f"replay/{path.relative_to(folder)}") for path in folder.rglob("*.md")]
        memories = list(client.memories())
        found = sorted((memory["source"].rpartition(":")[0], memory["text"]) for memory in memories)
        assert found == sorted({(note.name, item.text) for note in notes for item in note.items})
        for memory in memories:
            texts[memory["id"]] = memory["text"]
            if (old := texts.get(memory.get("supersedes"), memory["text"])) != memory["text"]:
                updates.add((old, memory["text"]))
    print(
        f"{len(revisions)} states equal their files. The least similar of {len(updates)} updates:"
    )
    for pair in sorted(
        updates, key=lambda pair: SequenceMatcher(None, *map(str.split, pair)).ratio()
    )[:15]:
        print(*map(repr, pair), "", sep="\n")


def main(folder, key=""):
    with tempfile.TemporaryDirectory() as temporary:
        initialise(home := Path(temporary, "home"))
        with (
            connect(home) as client,
            patch.object(Session, "client", lambda _: nullcontext(client)),
        ):
            if revisions := sorted(filter(Path.is_dir, Path(folder).iterdir())):
                replay_notes(home, client, revisions)
            else:
                replay(home, client, sorted(Path(folder).glob("*.csv")), key)


if __name__ == "__main__":
    main(*sys.argv[1:])
