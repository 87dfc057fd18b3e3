"""A sync sends its edits in batches, and the next sync finishes an interrupted one."""

import signal
import subprocess
import sys
from collections import Counter

import pytest

from hive import connect
from hive.client.client import Client
from hive.errors import ConfigError, NotFound, Refused, StoreError
from hive.importers import patience
from hive.importers.rows.storing import batched_edits
from hive.importers.rows.storing.batched_edits import Edit, send_edits
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")
BATCH_VERBS = ("import_updates", "import_invalidations")
KILLED_SYNC = """
import os, signal, sys
from hive.cli.main import main
from hive.protocol.peer import Peer
from hive.store.lmdb.store import LmdbStore

handle, last_row = Peer.handle, LmdbStore.last_row
rows = []

def noting(store):
    rows.append(last_row(store))
    return rows[-1]

def killing(peer, *arguments):
    if rows and rows[-1] > rows[0]:
        os.kill(os.getpid(), signal.SIGKILL)
    return handle(peer, *arguments)

LmdbStore.last_row, Peer.handle = noting, killing
main(sys.argv[1:])
"""


def table(keys, value):
    return "\n".join(["id,text", *(f"{key},pump {key} runs at {value}" for key in keys)])


def sync(space, keys, value, has_links):
    """Syncs, and checks that the store then equals the file."""
    if has_links:
        rows = [f"pump,has,{key},2020,{2100 + value}" for key in keys]
        report = space.load_links("a.csv", rows, *SYNC)
        found = [(int(x["object"]), int(x["valid_until"][:4]) - 2100) for x in space.links()]
    else:
        report = space.load("a.csv", table(keys, value), *SYNC)
        found = [(int(text.split()[1]), int(text.split()[-1])) for text in space.texts()]
    assert sorted(found) == [(key, value) for key in keys]
    return report


def delta_count(space):
    return len(space.client.call("log", namespace=space.name, count=1_000)["entries"])


def intercept(monkeypatch, on_batch):
    """`on_batch(send, items)` replaces each batch. Returns the counts of all calls by verb."""
    verbs = Counter()
    call = Client.call

    def intercepted(client, verb, **arguments):
        verbs[verb] += 1
        if verb not in BATCH_VERBS:
            return call(client, verb, **arguments)
        items = arguments.pop("items")
        return on_batch(lambda some: call(client, verb, items=some, **arguments), items)

    monkeypatch.setattr(Client, "call", intercepted)
    return verbs


@pytest.mark.parametrize("has_links", [False, True])
def test_changed_and_ended_rows_are_written_in_batches(space, monkeypatch, has_links):
    sync(space, range(90), 1, has_links)
    verbs = intercept(monkeypatch, lambda send, items: send(items))
    report = sync(space, range(60), 2, has_links)
    keys = ("updated", "ended" if has_links else "removed")
    assert [report[key] for key in keys] == [60, 30]
    assert verbs["update"] + verbs["kg_invalidate"] == 0
    assert sum(verbs[verb] for verb in BATCH_VERBS) <= 2


@pytest.mark.parametrize("has_links", [False, True])
@pytest.mark.parametrize("stored_count", [0, 1, 4, 6])
def test_the_next_sync_finishes_a_partly_stored_batch(space, monkeypatch, has_links, stored_count):
    budget = [stored_count]

    def fail_midway(send, items):
        result = send(items[: budget[0]])
        budget[0] -= len(items)
        if budget[0] <= 0:
            raise StoreError("the node was killed")
        return result

    sync(space, range(6), 1, has_links)
    with monkeypatch.context() as patched:
        intercept(patched, fail_midway)
        with pytest.raises(AssertionError, match="was killed"):
            sync(space, range(3), 2, has_links)
    sync(space, range(3), 2, has_links)
    assert delta_count(space) == 6 + 6 + 3 * has_links  # nothing was written twice
    sync(space, range(6), 1, has_links)


def test_a_sync_that_is_killed_inside_a_batch_loses_nothing(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("home", "init")
    write("a.csv", table(range(200), 1))
    run("home", "import", "a.csv")
    write("a.csv", table(range(190), 2))
    command = [sys.executable, "-c", KILLED_SYNC, "import", "a.csv", *SYNC, "--home", "home"]
    assert subprocess.run(command, capture_output=True).returncode == -signal.SIGKILL
    report = run("home", "import", "a.csv", *SYNC)
    assert report["updated"] < 190
    with connect(tmp_path / "home") as client:
        texts = [memory["text"] for memory in client.memories()]
        assert len(client.call("log", count=1_000)["entries"]) == 400
    assert sorted(texts) == sorted(f"pump {key} runs at 2" for key in range(190))


@pytest.mark.parametrize("has_links", [False, True])
@pytest.mark.parametrize("error", [ConfigError, NotFound])
def test_a_batch_that_is_refused_whole_is_sent_in_single_calls(
    space, monkeypatch, has_links, error
):
    def refuse(send, items):
        raise error("refused")

    sync(space, range(6), 1, has_links)
    verbs = intercept(monkeypatch, refuse)
    sync(space, range(4), 2, has_links)
    assert verbs["update"] + verbs["kg_invalidate"] == 6


class Node:
    """Writes each item as its id, and stops a batch at those that need their own call."""

    def __init__(self, singles=(), refused_after=0):
        self.singles = singles
        self.refused_after = refused_after
        self.batches = []

    def call(self, verb, items, agent):
        ids = [item["id"] for item in items]
        self.batches.append(ids)
        if self.refused_after and len(self.batches) == 1:
            error = Refused("not_fresh", 7)
            error.ids = ids[: self.refused_after]
            raise error
        return {
            "ids": ids[: min((at for at, id in enumerate(ids) if id in self.singles), default=None)]
        }


def sent(client, count, text=""):
    edits = [Edit({"id": str(number), "text": text}, "a.csv") for number in range(count)]
    return list(send_edits(client, "update", edits, "me", lambda _, edit: edit.arguments["id"]))


@pytest.mark.parametrize("step", [1, 2, 7, 300])
def test_edits_that_need_their_own_call_keep_the_order_and_the_work_linear(step):
    ids = list(map(str, range(600)))
    node = Node(singles=set(ids[::step]))
    assert sent(node, 600) == ids
    assert sum(map(len, node.batches)) <= 4 * 600


def test_a_batch_is_limited_in_bytes(monkeypatch):
    monkeypatch.setattr(batched_edits, "BATCH_BYTES_MAX", 100)
    node = Node()
    assert len(sent(node, 9, text="x" * 30)) == 9
    assert list(map(len, node.batches)) == [3, 3, 3]


def test_a_batch_that_an_outage_interrupts_continues_after_its_stored_items(monkeypatch):
    monkeypatch.setattr(patience, "PAUSE_S", 0)
    node = Node(refused_after=2)
    assert sent(patience.PatientCaller(node, lambda text: None), 4) == ["0", "1", "2", "3"]
    assert node.batches[1:] == [["2", "3"]]
