"""The outbox, coordination tables, claims and departures that release a1652421 stored open whole.

`outbox_states.py` made the homes.
"""

from contextlib import suppress

import pytest

from hive import Conflict, HiveError, NotFound, connect
from hive.importers.exporting import export_lines
from tests.compatibility.life_cycle_states import texts
from tests.compatibility.outbox_states import NOTES, TASKS
from tests.compatibility.release import (
    PROTOCOL_8,
    eventually,
    keep_places,
    recorded,
    shift_clock,
    unpack,
)
from tests.compatibility.test_released_life_cycle import online

MADE = recorded(PROTOCOL_8, "outbox")
IDS = MADE["ids"]


@pytest.fixture
def homes(tmp_path, monkeypatch):
    unpack(PROTOCOL_8, "outbox", tmp_path)
    shift_clock(monkeypatch.setattr, MADE["made_at"] + 1)
    keep_places(monkeypatch.setattr, MADE)
    return tmp_path


def answer(function, *values, **named):
    """Repeats a call until the nodes have found each other."""

    def attempt():
        with suppress(HiveError):
            return function(*values, **named)

    return eventually(attempt, 180)


def assert_has_the_queued_writes(client):
    assert texts(client, "acme/notes") == [
        "door code 2222",
        "queued and new",
        "queued for a day",
        "second queued edit",
        "the server's edit",
    ]
    assert client.get(IDS["new"])["text"] == "queued and new"
    assert client.get(IDS["edited"])["text"] == "second queued edit"
    assert client.get(key="door", **NOTES)["text"] == "door code 2222"
    with pytest.raises(NotFound):
        client.get(IDS["forgotten"])


def test_a_full_outbox_opens_with_its_queued_and_refused_writes(homes):
    with connect(homes / "laptop") as laptop:
        listed = laptop.outbox_list()
        assert listed["counts"] == MADE["counts"]
        assert "the laptop's edit" in str(listed)
        assert_has_the_queued_writes(laptop)
        exported = "".join(export_lines(laptop, namespace="acme/notes").lines)
        assert all(text in exported for text in texts(laptop, "acme/notes"))
        assert len(laptop.history(IDS["edited"])["memories"]) == 3
        assert len(laptop.subject_find(term="first queued edit")["entries"]) == 3
        with pytest.raises(HiveError, match="outbox is limited"):
            laptop.remember("one too many", **NOTES)


def test_a_full_outbox_is_sent_and_keys_and_claims_keep_their_holders(homes):
    with online(homes / "a") as a, online(homes / "laptop", a.status()["node"]["address"]) as far:
        eventually(lambda: far.outbox_list()["counts"] == {"refused": 1}, 600)
        eventually(lambda: a.status()["replica_digest"] == far.status()["replica_digest"], 300)
        assert len(texts(a, "acme/bulk")) == 4_087
        assert a.kg_query("Pump")["links"]
        for name, node in (("a", a), ("laptop", far)):
            assert_has_the_queued_writes(node)
            assert answer(node.get, key="pump", **TASKS)["text"] == "repaired"
            assert texts(node, "acme/tasks") == ["open", "repaired"]
            with pytest.raises(NotFound):
                node.get(key="gate", **TASKS)
            with pytest.raises(Conflict):
                node.claim("held by a", **TASKS)
            fence = MADE["fences"][name]
            assert node.claim_renew(f"held by {name}", fence, **TASKS)["fence"] == fence


def test_a_departure_stays_in_force_on_both_sides(homes):
    with connect(homes / "cora") as cora, connect(homes / "a") as a:
        assert cora.subject_find(term="A private note of cora")["entries"]
        assert not cora.subject_find(term="acme stays")["entries"]
        with pytest.raises(HiveError):
            cora.remember("back again", namespace="commons")
        assert texts(a, "commons") == ["acme stays", "cora was here"]
