"""What a subject erasure keeps out of ADK's sessions, against a real node and without ADK."""

from datetime import UTC, datetime

import pytest

from hive import connect, initialise
from hive.client.adapters.collection import Collection, key_prefix_of
from hive.client.adapters.session_events import SessionEvents
from hive.store.erased_passages import Digests

pytestmark = pytest.mark.filterwarnings("ignore:events that name an erased subject")

EARLIER = datetime(2020, 1, 1, tzinfo=UTC)
LATER = datetime(2200, 1, 1, tzinfo=UTC)


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("events") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as client:
        yield client


class User:
    def __init__(self, hive, namespace):
        self.hive = hive
        self.items = Collection(hive, "adk.memory", namespace, None)

    def add(self, session, texts, at=EARLIER):
        metadata = {"session_id": session, "timestamp": at.isoformat(), "custom": {}}
        events = {id: {"text": text, "metadata": metadata} for id, text in texts.items()}
        SessionEvents(self.items, key_prefix_of("shop", "annika"), session).store(events, set())

    def erase(self, term):
        self.hive.call("subject_erase", term=term, prefix=self.items.namespace)

    def texts(self):
        return sorted(memory["text"][:40] for memory in self.items.list())


def test_an_event_whose_key_is_taken_after_the_read_gets_its_second_key(hive, monkeypatch):
    user = User(hive, "home/race")
    rival = User(hive, "home/race")
    check = user.items.subjects_erased_ms

    def overtaken(texts):
        rival.add("first", {"1": "the rival's"})
        return check(texts)

    monkeypatch.setattr(user.items, "subjects_erased_ms", overtaken)
    user.add("second", {"1": "its own", "2": "another"})
    assert user.texts() == ["another", "its own", "the rival's"]


def test_a_long_session_is_stored_once(hive):
    user = User(hive, "home/long")
    events = {f"{number}": f"event {number}" for number in range(200)}
    user.add("first", events)
    user.add("first", events | {"199": "edited"})
    assert user.texts() == sorted((events | {"199": "edited"}).values())


def test_events_that_had_the_term_within_a_word_stay_out(hive):
    user = User(hive, "home/within")
    first = {"1": "Dora Vogels Hund", "2": "hum " * 20_000 + "Dora Vogels Katze", "3": "kept"}
    second = {"1": "Isadora Vogel called"}  # it is stored under its second key
    user.add("first", first)
    user.add("second", second)
    user.erase("Dora Vogel")
    for at in (EARLIER, LATER):
        user.add("first", first, at)
        user.add("second", second, at)
        assert user.texts() == ["kept"]
    user.add("third", {"1": "another event with that id"})
    assert user.texts() == ["another event with that id", "kept"]


@pytest.mark.parametrize("term", ["Dora Vogel", "annika"])
def test_a_term_keeps_out_earlier_events_but_no_later_ones(hive, term):
    user = User(hive, f"home/later-{len(term)}")
    user.add("first", {"1": "Dora Vogel is ill"})
    user.erase(term)
    user.add("first", {"1": "Dora Vogel is ill", "2": "Dora Vogel was never stored"})
    user.add("second", {"3": "Dora Vogel is back"}, LATER)
    assert user.texts() == ["Dora Vogel is back"]


def test_a_term_without_a_date_keeps_out_later_events_until_it_is_repeated(hive, monkeypatch):
    monkeypatch.setattr(Digests, "date_item", lambda *arguments, **options: "")
    user = User(hive, "home/undated")
    user.add("first", {"1": "Dora Vogel is ill"})
    user.erase("Dora Vogel")
    user.add("first", {"2": "Dora Vogel is back", "3": "kept"}, LATER)
    assert user.texts() == ["kept"]
    monkeypatch.undo()
    user.erase("Dora Vogel")
    user.add("first", {"2": "Dora Vogel is back"}, LATER)
    assert user.texts() == ["Dora Vogel is back", "kept"]
