"""Syncs each CSV file of a folder in turn, and compares the present and the past with the files.

    python -m tests.importers.replay FOLDER [KEY_COLUMN]

Without a key column, the files are graphs with the columns subject, relation and object.
"""

import csv
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import patch

from cli.common.session import Session
from hive import connect, initialise
from hive.node import clocks
from tests.importers.spaces import run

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


def main(folder, key=""):
    with tempfile.TemporaryDirectory() as temporary:
        initialise(home := Path(temporary, "home"), upgraded=True)
        with (
            connect(home) as client,
            patch.object(Session, "client", lambda _: nullcontext(client)),
        ):
            replay(home, client, sorted(Path(folder).glob("*.csv")), key)


if __name__ == "__main__":
    main(*sys.argv[1:])
