"""Forgetting makes room, unless the texts are shorter than the signed forgets that replace them."""

import sqlite3
from contextlib import closing
from itertools import product
from pydoc_data.topics import topics

import pytest

from hive import connect, initialise
from hive.graph.storage.index import FILE_NAME
from hive.memory.deltas.delta import BATCH_COUNT_MAX
from hive.node.home import Home
from hive.node.identity.records import compact
from hive.wire.randomness import Stream
from tests.support.store.row_counts import update_indexes

pytestmark = pytest.mark.integration

WORDS = [word for word in " ".join(topics.values()).split() if word.isalpha()]
CALL_BYTES = 350
"""What a forget keeps: two signatures, a salt, timestamps, and a row in two indexes."""
TARGET_BYTES = 20
ROUNDING_BYTES = 6 * 4_096
"""Each table that changes ends in a partly filled page."""
BATCH_ROUNDING_BYTES = 4_096 // 2
"""A full batch is one value in whole pages, so it frees nothing until it needs a page less."""


def texts(count, word_count):
    starts = range(0, 7 * count, 7)
    return [" ".join(WORDS[start : start + word_count]) for start in starts]


def in_batches(client, word_count):
    items = [{"text": text} for text in texts(1_000, word_count)]
    return client.remember_many(items)


def one_by_one(client, word_count):
    return [client.remember(text)["id"] for text in texts(100, word_count)]


def in_turns(client, word_count):
    written = enumerate(texts(100, word_count))
    return [client.remember(text, namespace=f"home/{n % 3}")["id"] for n, text in written]


def as_links(client, word_count):
    return [client.link(text, "is", "known")["id"] for text in texts(100, word_count)]


def forget_together(client, ids):
    for first in range(0, len(ids), 250):
        client.forget(ids[first : first + 250])


def forget_half(client, ids):
    forget_together(client, ids[::2])


def forget_each(client, ids):
    for id in ids:
        client.forget([id])


def compacted_bytes(path):
    compact(Home(path))
    return (path / "store" / "data.mdb").stat().st_size


@pytest.mark.parametrize(
    ("write", "word_count", "forget"),
    [
        (in_batches, 3, forget_together),
        (in_batches, 5, forget_together),
        (in_batches, 20, forget_half),
        (in_batches, 200, forget_together),
        (one_by_one, 3, forget_together),
        (in_turns, 20, forget_each),
        (as_links, 3, forget_together),
    ],
)
def test_a_forget_makes_room(tmp_path, write, word_count, forget):
    initialise(path := tmp_path / "home")
    with connect(path) as client:
        ids = write(client, word_count)
    before = compacted_bytes(path)
    with connect(path) as client:
        forget(client, ids)
    assert compacted_bytes(path) <= before
    with connect(path) as client:
        assert len(list(client.memories())) == (len(ids) // 2 if forget is forget_half else 0)


def requested_compaction_bytes(path):
    with connect(path) as client:
        return client.call("compact")["bytes"]


def in_groups(items, size):
    return [items[first : first + size] for first in range(0, len(items), size)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("word_count", "written_together", "forgotten_together"),
    list(product((3, 20, 150), (1, 10, 250), (1, 250))),
)
def test_a_store_grows_only_by_what_its_forgets_exceed_their_texts(
    tmp_path, word_count, written_together, forgotten_together
):
    seeded = Stream(b"room", f"{word_count} {written_together} {forgotten_together}")
    count = 150 if 1 in (written_together, forgotten_together) else 750
    lengths = [word_count // 2 + seeded.below(word_count + 2) for _ in range(count)]
    words = ([WORDS[seeded.below(len(WORDS))] for _ in range(length)] for length in lengths)
    items = [{"text": " ".join(text)} for text in words]
    initialise(path := tmp_path / "home")
    live = {}
    with connect(path) as client:
        for group in in_groups(items, written_together):
            live |= zip(client.remember_many(group), (item["text"] for item in group), strict=True)
    full_batch_count = sum(
        len(group) // BATCH_COUNT_MAX for group in in_groups(items, written_together)
    )
    rounding_bytes = ROUNDING_BYTES + BATCH_ROUNDING_BYTES * full_batch_count
    for percent in (3, 10 + seeded.below(80), 100):
        before = requested_compaction_bytes(path)
        ids = seeded.sample(list(live), percent * len(live) // 100)
        calls = in_groups(ids, forgotten_together)
        with connect(path) as client:
            for targets in calls:
                client.forget(targets)
        freed = sum(len(live.pop(id)) - TARGET_BYTES for id in ids)
        allowed = max(0, CALL_BYTES * len(calls) + rounding_bytes - freed)
        assert requested_compaction_bytes(path) - before <= allowed
        with connect(path) as client:
            assert {memory["id"]: memory["text"] for memory in client.memories()} == live


def test_a_requested_compaction_packs_the_few_rows_that_an_automatic_pass_leaves(tmp_path):
    initialise(path := tmp_path / "home")
    with connect(path) as client:
        ids = one_by_one(client, 200)
    before = requested_compaction_bytes(path)
    with connect(path) as client:
        forget_each(client, ids[:31])
    after_the_pass = (path / "store" / "data.mdb").stat().st_size
    assert requested_compaction_bytes(path) < min(before, after_the_pass)


def test_an_expiry_makes_room(tmp_path, skew):
    initialise(path := tmp_path / "home")
    with connect(path) as client:
        client.remember_many([{"text": text, "ttl_s": 60} for text in texts(1_000, 3)])
    before = compacted_bytes(path)
    skew.ms = 61_000
    with connect(path) as client:
        client.call("compact")
    assert compacted_bytes(path) < before


def test_the_graph_keeps_only_the_blinded_id_of_a_forgotten_memory_or_link(tmp_path):
    initialise(path := tmp_path / "home")
    with connect(path) as client:
        ids = client.remember_many([{"text": text, "key": text} for text in set(texts(20, 5))])
        ids.append(client.link("Pump", "made_by", "Acme")["id"])
        update_indexes(client)
        client.forget(ids)
        client.call("compact")
    with closing(sqlite3.connect(path / "graph" / FILE_NAME)) as db:
        tables = [
            name for (name,) in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")
        ]
        counts = {name: db.execute(f"SELECT count(*) FROM {name}").fetchone()[0] for name in tables}
    assert {name for name, count in counts.items() if count > 1} == {"blinded"}


def test_forgetting_batched_memories_of_sixty_words_one_by_one_makes_room(tmp_path):
    initialise(path := tmp_path / "home")
    with connect(path) as client:
        ids = client.remember_many([{"text": text} for text in texts(384, 60)])
    before = compacted_bytes(path)
    with connect(path) as client:
        forget_each(client, ids)
    assert compacted_bytes(path) <= before


@pytest.mark.parametrize("has_keys", [True, False])
def test_a_compaction_frees_the_graph_pages_of_forgotten_memories(tmp_path, has_keys):
    initialise(path := tmp_path / "home")
    with connect(path) as client:
        ids = []
        for word_count in (3, 20):
            items = [
                {"text": text, "key": str(key)} if has_keys else {"text": text}
                for key, text in enumerate(texts(300, word_count))
            ]
            ids += client.remember_many(items)
        update_indexes(client)
        client.forget(ids)
        client.call("compact")
    with closing(sqlite3.connect(path / "graph" / FILE_NAME)) as db:
        assert db.execute("PRAGMA freelist_count").fetchone() == (0,)
