"""A forget by filter takes what a list shows, or is refused before any effect."""

import itertools
import json
import shlex
from collections import Counter

import pytest

from hive import ConfigError, NotPermitted, connect, initialise
from hive.api.erasure import similar
from hive.api.erasure.filtering import ForgetFilter
from hive.api.erasure.other_types import with_other_types
from hive.api.erasure.steps import matching
from hive.api.service import Api
from hive.store.lmdb.reader import LmdbReader
from tests.api.erasure.erasure_world import Client, scenario
from tests.support.node import offline

_numbers = itertools.count()


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("matching") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as client:
        rights = [{"prefix": "home", "actions": ["remember", "recall", "forget_own"]}]
        client.agent_issue(name="cleaner", capabilities=rights)
        yield client


@pytest.fixture
def space():
    return f"home/case{next(_numbers)}"


def texts(hive, space):
    return sorted(memory["text"] for memory in hive.memories(namespace=space))


@pytest.mark.parametrize("dry_run", [True, False])
def test_a_colleagues_match_refuses_the_forget_also_beyond_the_limit(
    hive, space, monkeypatch, dry_run
):
    monkeypatch.setattr(matching, "ITEM_COUNT_MAX", 2)
    place = {"namespace": space, "scope_id": "ann"}
    hive.remember("A colleague wrote this", **place)
    for number in range(3):
        hive.remember(f"Own {number}", **place, agent="cleaner")
    with pytest.raises(NotPermitted, match="nothing was erased") as refused:
        hive.forget_matching(**place, agent="cleaner", dry_run=dry_run)
    assert len(texts(hive, space)) == 4
    assert "--author cleaner" in refused.value.hint
    while hive.forget_matching(**place, agent="cleaner", author="cleaner")["more"]:
        pass
    assert texts(hive, space) == ["A colleague wrote this"]


def test_with_its_own_name_an_agent_skips_what_it_may_not_erase(hive, space):
    hive.remember("First", namespace=space, key="k")
    rights = [{"prefix": "home", "actions": ["remember", "supersede", "recall", "forget_own"]}]
    hive.agent_issue(name="reviser", capabilities=rights)
    hive.remember("Second", namespace=space, key="k", agent="reviser")
    done = hive.forget_matching(namespace=space, agent="reviser", author="reviser")
    assert (done["targets"], done["skipped"]) == ([], 1)


@pytest.mark.parametrize(("stored", "typed"), [(1042, "1042"), ("1042", 1042), (True, "true")])
def test_a_value_in_the_other_type_is_refused_with_a_list_as_the_hint(hive, space, stored, typed):
    hive.remember("An order", namespace=space, metadata={"order": stored, "shop": "7"})
    with pytest.raises(ConfigError, match="another type") as refused:
        hive.forget_matching(namespace=space, where={"order": typed, "shop": "7"})
    *command, where = shlex.split(refused.value.hint.split("`")[1])
    assert command == ["hive", "list", "--where"]
    assert json.loads(where) == {"order": stored, "shop": "7"}
    for count in (1, 0):  # a repeat is no mistake
        done = hive.forget_matching(namespace=space, where=json.loads(where))
        assert len(done["targets"]) == count


def test_a_partners_value_in_the_other_type_refuses_nothing():
    @scenario
    async def _(world, one, two):
        await Client(world, "bell-1").write("An order", "commons/orders", metadata={"order": 1042})
        await world.settle()
        assert not (await one.forget_matching(where={"order": "1042"}))["targets"]


@pytest.mark.parametrize(
    ("where", "others"),
    [
        ({"a": "007", "b": "1e3", "c": "ann", "d": {"$ne": "3"}, "e": {"$gte": 3}}, []),
        ({"a": {"b": {"$in": ["1", "x", 2.5]}}}, [{"a": {"b": {"$in": [1, "x", "2.5"]}}}]),
        ({"$or": [{"a": {"$lt": "3"}}]}, [{"$or": [{"a": {"$lt": 3}}]}]),
        ({"a": 1, "b": "2"}, [{"a": "1", "b": 2}, {"a": "1", "b": "2"}, {"a": 1, "b": 2}]),
    ],
)
def test_only_the_same_spelling_counts_as_the_other_type(where, others):
    assert list(with_other_types(where)) == others


def test_memories_that_change_during_the_scan_are_tested_again(hive, space, monkeypatch):
    def write(text, tag):
        return hive.remember(text, namespace=space, tags=[tag])["id"]

    corrected, reworded, erased = (write(text, "draft") for text in ("Offer", "Plan", "Memo"))
    reopened = write("Note", "final")

    async def scan_and_wait(self, where):
        assert not self._call.shared.editing.locked()
        await scan(self, where)
        api = Api(self._call.node)
        await api.update(corrected, text="Signed offer", tags=["final"])
        await api.update(reworded, text="Another plan")
        await api.update(reopened, tags=["draft"])
        await api.forget([erased])

    scan = matching.Matching.scan
    monkeypatch.setattr(matching.Matching, "scan", scan_and_wait)
    done = hive.forget_matching(namespace=space, tags=["draft"])
    taken = sorted(target["text"] for target in done["targets"])
    assert taken == ["Another plan", "Note", "Note", "Plan"]
    assert texts(hive, space) == ["Signed offer"]


def test_a_change_of_the_outbox_does_not_repeat_the_scan(monkeypatch):
    @offline.run
    async def _(world, laptop, office):
        async def write(node, text, tag):
            return (await node("remember", text=text, tags=[tag]))["id"]

        corrected = await write(office, "Offer", "draft")
        reopened = await write(office, "Note", "final")
        undone = await write(office, "Plan", "draft")
        await offline.disconnect(world)
        await write(laptop, "Memo", "draft")
        await laptop("link", subject="Depot", relation="serves", object="Shop")
        discarded = await write(laptop, "Sketch", "draft")
        undoing = (await laptop("update", id=undone, tags=["final"]))["id"]

        async def scan_and_wait(self, where):
            await scan(self, where)
            monkeypatch.delattr(ForgetFilter, "groups")
            await laptop("outbox_discard", ids=[discarded, undoing])
            await offline.reconnect(world)
            await offline.disconnect(world)
            await laptop("update", id=corrected, text="Signed offer", tags=["final"])
            await laptop("update", id=reopened, tags=["draft"])

        scan = matching.Matching.scan
        monkeypatch.setattr(matching.Matching, "scan", scan_and_wait)
        done = await laptop("forget_matching", tags=["draft"])
        assert {target["text"] for target in done["targets"]} == {"Memo", "Note", "Plan"}
        await offline.reconnect(world)
        assert await offline.texts(office) == ["Signed offer"]


def test_a_forget_of_links_reads_no_erased_link(hive, space, monkeypatch):
    links = [{"subject": "Depot", "relation": "serves", "object": f"Shop {n}"} for n in range(100)]
    erased = hive.link_many(links, namespace=space)["ids"]
    hive.forget(erased)
    hive.link("Depot", "serves", "Late", namespace=space)
    hive.kg_query(entity="Depot")
    hive.list(namespace=space)
    read = []

    def held(*arguments, **options):
        found = original(*arguments, **options)
        read.append(found.delta.id.hex())
        return found

    original = LmdbReader._held
    monkeypatch.setattr(LmdbReader, "_held", held)
    assert len(hive.forget_matching(namespace=space, links=True)["targets"]) == 1
    assert read
    assert set(erased).isdisjoint(read)


def test_the_search_for_copies_frees_the_index_between_pages(hive, space, monkeypatch):
    texts = [f"The pump in hall {number} leaks at its lower seal" for number in range(5)]
    for tags in (["old"], ["old", "kept"]):
        hive.remember_many([{"text": text, "tags": tags} for text in texts], namespace=space)
    ids = [x["id"] for x in hive.list(namespace=space)["memories"] if x["tags"] == ["old"]]
    counts = Counter()
    copies_of = similar._copies_of

    def counted(search, *arguments):
        counts[search] += 1  # each read of the index has its own search
        return copies_of(search, *arguments)

    monkeypatch.setattr(similar, "LOOKUP_COUNT", 2)
    monkeypatch.setattr(similar, "_copies_of", counted)
    copies = hive.forget(ids, dry_run=True)["copies"]
    assert sorted(copy["text"] for copy in copies) == texts
    assert list(counts.values()) == [2, 2, 1]
