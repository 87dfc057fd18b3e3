"""hive's own JSON Lines export returns with its keys and expiry."""

import json
from pathlib import Path

import pytest

from tests.support.importers.spaces import Space, run, write

FIELDS = ("text", "key", "expires_at_ms", "tags", "title", "kind", "metadata", "source", "indexed")


@pytest.fixture
def is_named():
    return False


@pytest.fixture
def origin(space):
    return Space(space.home, space.client)


def remember(space, text, **fields):
    return space.client.remember(text, namespace=space.name, **fields)["id"]


def export(space):
    Path("all.jsonl").unlink(missing_ok=True)
    run(space.home, "export", "-n", space.name, "--no-children", "-o", "all.jsonl")


def fields_of(space):
    return sorted(json.dumps([memory.get(x) for x in FIELDS]) for memory in space.memories())


def test_keys_and_expiry_return_also_where_the_texts_are_equal(origin, space):
    remember(origin, "on", key="light")
    remember(origin, "on", key="heating", ttl_s=7_200, tags=["a,b"], metadata={"floor": 2})
    remember(origin, "on", ttl_s=3_600)
    remember(origin, "on")
    remember(origin, "", key="empty", verbatim=True, indexed=False)
    export(origin)
    assert space.load("all.jsonl")["imported"] == 5
    assert fields_of(space) == fields_of(origin)
    assert space.load("all.jsonl")["imported"] == origin.load("all.jsonl")["imported"] == 0


def test_a_later_export_updates_values_and_expiry(origin, space):
    remember(origin, "4471", key="door", ttl_s=3_600)
    remember(origin, "1200", key="safe")
    note = remember(origin, "The lift is out of order", ttl_s=7_200)
    export(origin)
    space.load("all.jsonl")
    remember(origin, "9000", key="door")
    remember(origin, "1200", key="safe", ttl_s=600)
    space.client.update(note, ttl_s=900)
    export(origin)
    assert space.load("all.jsonl")["updated"] == 3
    assert fields_of(space) == fields_of(origin)


def test_a_sync_ends_a_key_that_the_export_lacks_and_restores_it(origin, space):
    for key in ("door", "gate", "safe"):
        remember(origin, f"code of the {key}", key=key)
    export(origin)
    whole = Path("all.jsonl").read_text()
    space.load("all.jsonl")
    assert space.load("all.jsonl", whole.partition("\n")[2], "--sync")["removed"] == 1
    ended = space.client.get(key="door", namespace=space.name)
    assert (ended["text"], bool(ended["valid_until_ms"])) == ("code of the door", True)
    space.load("all.jsonl", whole, "--sync")
    assert not space.client.get(key="door", namespace=space.name)["valid_until_ms"]


def test_an_expired_row_stays_out(origin, space):
    remember(origin, "4471", key="door", ttl_s=3_600)
    export(origin)
    row = json.loads(Path("all.jsonl").read_text()) | {"expires_at": "2020-01-01T00:00:00Z"}
    write("all.jsonl", json.dumps(row))
    assert "all.jsonl:1: it has expired" in space.said("import", "all.jsonl")
    assert space.texts() == []


def test_a_key_that_is_in_use_keeps_its_value(origin, space):
    remember(origin, "old", key="door")
    remember(origin, "first", key="gate")
    space.client.remember("second", key="gate", namespace=f"{origin.name}/annex")
    rows = []
    for name in (origin.name, f"{origin.name}/annex"):
        run(space.home, "export", "-n", name, "--no-children", "-o", file := f"{len(rows)}.jsonl")
        rows.append(Path(file).read_text())
    remember(space, "new", key="door")
    report = space.load("all.jsonl", "".join(rows))
    keys = {memory["text"]: memory.get("key") for memory in space.memories()}
    assert keys == {"new": "door", "old": None, "first": "gate", "second": None}
    assert report["left_out"]["a key that is in use, or that this agent may not read"] == 2
