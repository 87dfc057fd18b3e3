"""A forget also takes the updates that another node made before it heard of the forget."""

from dataclasses import replace
from hashlib import sha256

import pytest
import trio

from hive.api.erasure.late_edits import HOLD_WAIT_S, LateEdits
from hive.api.erasure.steps import checking
from hive.api.memories import upserts
from hive.memory.deltas import forget_marks
from hive.memory.parts import PARTS_FIELD, parts_prefix
from tests.api.erasure.erasure_world import EDITS, FORGETS, SECRET, Client, scenario
from tests.support.node import offline

SHARED = "commons/notes"


async def come_to_rest(world):
    await world.settle()
    await world.advance(5)
    await world.settle()


async def apart(world, one, namespace=SHARED, **fields):
    """Stores a memory on every node, and then disconnects the second one."""
    id = await one.write(f"{SECRET} rests at noon", namespace, **fields)
    await world.settle()
    world.partition("acme-2")
    return id


@pytest.mark.parametrize(
    ("operation", "selection"),
    [
        ("forget", None),
        ("forget_matching", {"prefix": "commons", "source": "ward"}),
        ("subject_erase", {"term": SECRET}),
    ],
)
def test_concurrent_updates_are_erased_on_every_node(operation, selection):
    @scenario
    async def _(world, one, two):
        await one.write("A bystander", SHARED)
        id = await apart(world, one, source="ward")
        await getattr(one, operation)(**selection or {"ids": [id]})
        await two.update(id=id, tags=["keeps the text"])
        await two.update(id=id, text=f"{SECRET} rests at one")
        await two.update(id=id, text=f"{SECRET} rests at two")
        await come_to_rest(world)
        for name in world.names:
            listed = (await world.call(name, "list", include_superseded=True))["memories"]
            assert [each["text"] for each in listed] == ["A bystander"]
            await world.call(name, "compact")
            assert not world.files_containing(name, SECRET)


def test_an_update_under_a_key_is_erased_and_a_newer_put_is_spared():
    @scenario
    async def _(world, one, two):
        alone = await one.write(f"{SECRET} sleeps at noon", SHARED, key="sleep")
        id = await apart(world, one, key="rest")
        await two.update(id=alone, tags=["keeps the text"])
        await two.update(id=alone, text=f"{SECRET} sleeps at one")
        await two.update(id=id, text=f"{SECRET} rests at one")
        await one.forget(ids=[id, alone])
        await one.write("Somebody else rests", SHARED, key="rest")
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == ["Somebody else rests"]
        assert not await two.traces()


def test_many_late_edits_share_a_second_forget():
    @scenario
    async def _(world, one, two):
        items = [{"text": f"Patient {number} is in ward 4"} for number in range(20)]
        ids = (await one.remember_many(items=items, namespace=SHARED))["ids"]
        await world.settle()
        world.partition("acme-2")
        for number, id in enumerate(ids):
            await two.update(id=id, text=f"Patient {number} is in ward 5")
        await one.forget(ids=ids)
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == []
        log = (await one.log(namespace=SHARED, count=100))["entries"]
        assert sum(entry["kind"] == "forget" for entry in log) < len(ids) // 2


async def held_texts(node):
    entries = (await node.cut_off_list())["entries"]
    assert {entry["cause"] for entry in entries} <= {"forget"}
    return {entry["text"]: entry["id"] for entry in entries}


def test_after_a_forget_by_content_a_new_text_is_held_until_a_person_decides():
    @scenario
    async def _(world, one, two):
        ids = [await one.write(f"Draft {n}", SHARED, tags=["draft"]) for n in range(4)]
        signed = await apart(world, one, key="offer", tags=["draft"])
        retagged, dropped, erased, renamed = ids
        await two.update(id=signed, text="The offer is signed", tags=["final"])
        await two.update(id=retagged, tags=["final"])
        await two.update(id=dropped, text="An earlier wording")
        await two.update(id=dropped, text=f"{SECRET} to drop")
        await two.update(id=erased, text=f"{SECRET} to forget")
        await two.update(id=renamed, text=f"{SECRET} about Dora Vogel")
        await one.forget_matching(tags=["draft"])
        await come_to_rest(world)
        held = await held_texts(one)
        endings = ("to drop", "to forget", "about Dora Vogel")
        assert set(held) == {"The offer is signed", *(f"{SECRET} {end}" for end in endings)}
        assert await held_texts(two) == held
        for name in world.names:
            assert not (await world.call(name, "list", include_superseded=True))["memories"]
            await world.call(name, "compact")
        assert not world.files_containing("bell-1", SECRET)
        assert next(iter(held.values()))[:12] in str(await one.doctor())
        pending = {"acme-1": "pending", "acme-2": "pending", "bell-1": "erased"}
        assert await one.receipts(dropped) == pending

        everything = await one.cut_off_restore(all=True)
        assert not everything["restored_count"]
        assert "not restored (4)" in str(everything["warnings"])
        await one.cut_off_restore(ids=[held["The offer is signed"]])
        await one.cut_off_drop(ids=[held[f"{SECRET} to drop"]])
        await two.forget(ids=[erased])
        assert "the outbox of acme-2" in str(
            (await one.subject_find(term="Dora Vogel"))["warnings"]
        )
        request = await one.subject_erase(term="Dora Vogel")
        await come_to_rest(world)
        assert (await two.get(key="offer", namespace=SHARED))["tags"] == ["final"]
        for node in (one, two):
            assert await node.texts(SHARED) == ["The offer is signed"]
            assert not await held_texts(node)
            assert "writes_cut_off" not in str(await node.doctor())
            assert not await node.traces()
        assert not await one.outstanding(request)
        for id in (signed, dropped):
            assert set((await one.receipts(id)).values()) == {"erased"}


def test_a_held_edit_is_no_sealed_write_of_its_revoked_author():
    @scenario
    async def _(world, one, two):
        await two.agent_issue(name="editor")
        id = await apart(world, one, "acme/notes")
        await two.update(id=id, text=f"{SECRET} rests at one", agent="editor")
        await one.forget(ids=[id], hold_edits=True)
        await come_to_rest(world)
        await world.revoke_agent("acme-2", "editor")
        await come_to_rest(world)
        for name in ("acme-1", "acme-2"):
            node = world.node(name)
            (kept,) = node.store.cut_offs(2)
            assert not node.history.awaits_restore(kept)


@pytest.mark.parametrize("key", [None, "rest"])
def test_a_cut_off_edit_with_a_new_text_is_held(key):
    @scenario
    async def _(world, one, two):
        await two.agent_issue(name="editor")
        notes = "acme/notes"
        retagged = await one.write(f"{SECRET} sleeps", notes, tags=["draft"])
        reverted = await one.write(f"{SECRET} eats", notes, tags=["draft"])
        ended = await one.write("Somebody sleeps", notes)
        id = await apart(world, one, notes, tags=["draft"], key=key)
        await two.update(id=id, text="Somebody rests at one", tags=["new"], agent="editor")
        await two.update(id=id, tags=["final"], agent="editor")
        await two.update(id=retagged, tags=["final"], agent="editor")
        await two.update(id=reverted, text="Another wording", agent="editor")
        await two.update(id=reverted, text=f"{SECRET} eats", tags=["final"], agent="editor")
        await two.update(id=ended, text=f"{SECRET} wakes", agent="editor")
        await world.revoke_agent("acme-2", "editor")
        await come_to_rest(world)
        assert len((await one.cut_off_list())["entries"]) == 6
        await one.forget(ids=[ended])
        await one.forget_matching(tags=["draft"])
        await come_to_rest(world)
        held = await held_texts(one)
        assert list(held) == ["Somebody rests at one"]
        assert await held_texts(two) == held
        assert not await one.traces()
        assert not await two.traces()
        assert (await one.receipts(id))["acme-2"] == "pending"
        await one.cut_off_restore(ids=list(held.values()))
        await come_to_rest(world)
        assert [x["tags"] for x in (await two.list(prefix=notes))["memories"]] == [["final"]]
        assert set((await one.receipts(id)).values()) == {"erased"}


@pytest.mark.parametrize("key", [None, "rest"])
def test_an_edit_that_awaits_approval_is_kept_in_its_outbox(key):
    @scenario
    async def _(world, one, two):
        ids = [await one.write(f"{SECRET} {n}", EDITS, tags=["draft"]) for n in range(3)]
        id = await one.write(f"{SECRET} rests", EDITS, tags=["draft"], key=key)
        retagged, matching, erased = ids
        await world.settle()
        action = await two.request("update", id=id, text="Somebody rests", tags=["final"])
        await two.request("update", id=retagged, tags=["final"])
        await two.request("update", id=matching, text=f"{SECRET} is still a draft")
        await two.request("update", id=erased, text=f"{SECRET} to erase", tags=["final"])
        await one.forget_matching(tags=["draft"])
        await come_to_rest(world)
        entries = (await two.outbox_list())["entries"]
        assert [entry["state"] for entry in entries] == ["refused"] * 2
        assert "outbox" in str(await two.doctor())
        assert await one.state(action) != "pending"
        assert await two.texts(EDITS) == []
        assert (await one.receipts(id))["acme-2"] == "pending"
        await one.forget(ids=[erased])
        await come_to_rest(world)
        assert not await one.traces()
        assert not await two.traces()
        await two.outbox_retry(overwrite=True)
        await come_to_rest(world)
        assert await one.texts(EDITS) == ["Somebody rests"]
        assert set((await one.receipts(id)).values()) == {"erased"}


def test_every_node_gets_a_held_copy_although_the_edit_reached_it_erased(monkeypatch):
    async def only_on_second(self, edits):
        return await forget_if_late(self, edits) if self._node.own.name == "acme-2" else []

    forget_if_late = LateEdits._forget_if_late
    monkeypatch.setattr(LateEdits, "_forget_if_late", only_on_second)

    @scenario
    async def _(world, one, two):
        id = await apart(world, one, tags=["draft"], scope_id="bob")
        await two.update(id=id, text=f"{SECRET} rests at one", tags=["final"])
        await one.forget_matching(tags=["draft"])
        await come_to_rest(world)
        await come_to_rest(world)
        assert list(await held_texts(one)) == [f"{SECRET} rests at one"]
        assert not world.node("bell-1").store.cut_offs(1)
        await one.forget_matching(namespace=SHARED, scope_id="bob")
        await come_to_rest(world)
        assert not await one.traces()
        assert not await two.traces()


def test_an_edit_between_a_listing_and_the_forget_of_its_ids_is_held():
    @scenario
    async def _(world, one, two):
        first = await one.write(f"{SECRET} offer", SHARED, tags=["draft"])
        listed = (await one.update(id=first, text=f"{SECRET} better offer"))["id"]
        retagged = await one.write(f"{SECRET} plan", SHARED, tags=["draft"])
        replaced = await one.write(f"{SECRET} door", SHARED, tags=["draft"], key="door")
        await one.update(id=listed, text="The offer is signed", tags=["final"])
        await one.update(id=retagged, tags=["final"])
        await one.write("Another door", SHARED, key="door")
        done = await one.forget(ids=[listed, retagged, replaced], hold_edits=True)
        assert "edited after they were listed" in str(done["warnings"])
        await come_to_rest(world)
        assert list(await held_texts(one)) == ["The offer is signed"]
        assert await two.texts(SHARED) == ["Another door"]
        assert not await one.traces()


def test_a_forget_of_listed_ids_takes_a_keys_value_that_had_already_lost():
    @scenario
    async def _(world, one, two):
        await apart(world, one, key="rest")
        await two.write(f"{SECRET} rests at one", SHARED, key="rest")
        await world.advance(1)
        listed = await one.write(f"{SECRET} rests at two", SHARED, key="rest")
        await come_to_rest(world)
        await one.forget(ids=[listed], hold_edits=True)
        assert not await one.traces()


def test_another_node_leaves_a_held_edit_to_its_writer_at_first(monkeypatch):
    forget = LateEdits._forget
    waits_s = []

    async def only_on_first(self, edits):
        if self._node.own.name == "acme-1":
            waits_s.append(trio.current_time() - self._found_at_s[edits[0].version.id])
            await forget(self, edits)

    monkeypatch.setattr(LateEdits, "_forget", only_on_first)

    @scenario
    async def _(world, one, two):
        id = await apart(world, one)
        await two.update(id=id, text="A correction")
        await one.forget(ids=[id], hold_edits=True)
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == []
        assert min(waits_s) >= HOLD_WAIT_S


def test_a_put_that_repeats_a_held_text_is_held_with_its_own_tags():
    @scenario
    async def _(world, one, two):
        id = await apart(world, one, key="price", tags=["draft"])
        await two.update(id=id, text="The price is 120")
        await two.write("The price is 120", SHARED, key="price", tags=["final"])
        for _ in range(2):
            await one.forget_matching(tags=["draft"])
            await come_to_rest(world)
        (held,) = (await one.cut_off_list())["entries"]
        await one.cut_off_restore(ids=[held["id"]])
        assert (await one.get(key="price", namespace=SHARED))["tags"] == ["final"]


def test_a_partner_can_leave_no_held_copy_on_a_node():
    @scenario
    async def _(world, one, two):
        partner = Client(world, "bell-1")
        for node, text in ((partner, SECRET), (two, "A correction")):
            id = await node.write("A draft", SHARED)
            await node.update(id=id, text=text)
            await node.forget(ids=[id], hold_edits=True)
        await come_to_rest(world)
        assert list(await held_texts(partner)) == [SECRET]
        assert not await one.traces()

        node = world.node("acme-1")
        (own,) = node.store.cut_offs(2)
        (foreign,) = world.node("bell-1").store.cut_offs(2)
        altered = replace(own.delta, body=foreign.delta.body)
        for copy, sender, is_kept in (
            (own.delta, "acme-2", True),
            (own.delta, "bell-1", False),
            (foreign.delta, "bell-1", False),
            (foreign.delta, "acme-2", False),
            (altered, "acme-2", False),
        ):
            peer = world.node(sender).own.peer
            assert node.peer.healing.branches._is_own_held_copy(copy, peer) == is_kept


def test_each_filter_on_content_holds_and_a_confirmed_repeat_spares_the_copies():
    @scenario
    async def _(world, one, two):
        ids = [
            await one.write("Eva's plan", SHARED),
            await one.write("An offer", SHARED, kind="sketch"),
        ]
        ids.append(await apart(world, one, metadata={"state": "draft"}))
        for number, id in enumerate(ids):
            await two.update(id=id, text=f"Correction {number}")
        await one.forget_matching(contains="Eva")
        await one.forget_matching(kinds=["sketch"])
        await one.forget_matching(where={"state": "draft"})
        await come_to_rest(world)
        await one.forget(ids=ids, hold_edits=True)
        assert len(await held_texts(one)) == 3


def test_a_dropped_edit_is_not_held_by_a_node_that_gets_it_later(monkeypatch):
    async def do_nothing(*_):
        pass

    monkeypatch.setattr(LateEdits, "_forget", do_nothing)

    @scenario
    async def _(world, one, two):
        id = await apart(world, one)
        await two.update(id=id, text="A correction")
        await two.forget(ids=[id], hold_edits=True)
        await world.advance(2)
        await two.cut_off_drop(ids=[(await held_texts(two))["A correction"]])
        await come_to_rest(world)
        assert not world.node("acme-1").store.cut_offs(1)


FILES = "acme/anthropic.files"


def a_file(path):
    return {"key": path, "kind": "anthropic.files", "verbatim": True}


async def edit_file(node, path, text, **fields):
    """The memory tool's `str_replace`."""
    condition = {"if_version": (await node.get(key=path, namespace=FILES))["id"]}
    await node.write(text, FILES, check_locally=True, **condition, **a_file(path), **fields)


def test_an_adapters_edit_does_not_revive_a_deleted_item_and_a_new_item_stays():
    @scenario
    async def _(world, one, two):
        for path in ("/theirs", "/ours"):
            await one.write(f"{SECRET} rests at noon", FILES, **a_file(path))
        await apart(world, one, FILES, **a_file("/gone"))
        for path in ("/gone", "/theirs", "/ours"):
            await one.forget(key=path, namespace=FILES)
        await one.write("Our new file", FILES, **a_file("/ours"))
        for path in ("/gone", "/ours"):
            await edit_file(two, path, f"{SECRET} rests at one")
        await two.forget(key="/theirs", namespace=FILES)
        await two.write("Their first wording", FILES, **a_file("/theirs"))
        await edit_file(two, "/theirs", "Their new file")
        await come_to_rest(world)
        for node in (one, two):
            assert sorted(await node.texts(FILES)) == ["Our new file", "Their new file"]
            assert not await node.traces()


def test_an_adapters_edit_survives_a_concurrent_rename():
    @scenario
    async def _(world, one, two):
        id = await apart(world, one, FILES, **a_file("/old"))
        await edit_file(two, "/old", "An edit")
        await one.forget(key="/old", namespace=FILES, if_version=id, check_locally=True)
        await come_to_rest(world)
        assert await one.texts(FILES) == await two.texts(FILES) == ["An edit"]


def test_beside_an_older_node_no_edit_revives_a_file_and_old_survivors_stay(monkeypatch):
    @scenario
    async def _(world, one, two):
        for path in ("/old-editor", "/old-deleter"):
            await one.write(f"{SECRET} rests at noon", FILES, **a_file(path))
        await apart(world, one, FILES, **a_file("/both-old"))
        await one.forget(key="/old-editor", namespace=FILES)
        await edit_file(two, "/old-deleter", "Deleted or renamed")
        with monkeypatch.context() as older_node:
            older_node.setattr(forget_marks, "_DELETION", b"")
            older_node.setattr(upserts, "_is_adapter_edit", lambda *_: False)
            for path in ("/old-deleter", "/both-old"):
                await one.forget(key=path, namespace=FILES)
            for hour in ("one", "two"):
                await edit_file(two, "/old-editor", f"{SECRET} rests at {hour}")
            await edit_file(two, "/both-old", "A survivor")
        await come_to_rest(world)
        await edit_file(two, "/both-old", "An edited survivor")
        await come_to_rest(world)
        for node in (one, two):
            assert await node.texts(FILES) == ["An edited survivor"]
            assert list(await held_texts(node)) == ["Deleted or renamed"]
            assert not await node.traces()


def large_file(path, start, rest, **condition):
    """The items in which an adapter stores a text with one further part."""
    prefix = f"{parts_prefix(path)}{sha256((start + rest).encode()).hexdigest()[:32]}/"
    part = {"key": f"{prefix}1", "text": rest, "kind": "anthropic.files.part", "verbatim": True}
    head = {**a_file(path), "text": start, "metadata": {PARTS_FIELD: [prefix, 1]}, **condition}
    return {"items": [part, head], "namespace": FILES, "check_locally": True}


async def edit_large_file(node, path, start, rest):
    version = (await node.get(key=path, namespace=FILES))["id"]
    await node.remember_many(**large_file(path, start, rest, if_version=version))


def test_an_edit_of_a_deleted_split_item_is_erased_with_its_parts():
    @scenario
    async def _(world, one, two):
        paths = "/start", "/rest", "/created-again"
        for path in paths:
            await one.remember_many(**large_file(path, f"{SECRET} start", f"{SECRET} rest"))
        await world.settle()
        world.partition("acme-2")
        await edit_large_file(two, "/start", f"{SECRET} new start", f"{SECRET} rest")
        for rest in ("new rest", "newer rest"):
            await edit_large_file(two, "/rest", f"{SECRET} start", f"{SECRET} {rest}")
        await edit_large_file(two, "/created-again", "Equal start", "Equal rest")
        for path in paths:
            await one.forget(key=path, namespace=FILES)
        await one.remember_many(**large_file("/created-again", "Equal start", "Equal rest"))
        await come_to_rest(world)
        for node in (one, two):
            assert await node.texts(FILES) == ["Equal rest", "Equal start"]
            assert not await node.traces()


def test_a_held_split_item_is_restored_or_dropped_whole():
    @scenario
    async def _(world, one, two):
        for name in ("restored", "dropped", "reverted"):
            await one.remember_many(**large_file(f"/{name}", f"Start {name}", f"{SECRET} rest"))
        await world.settle()
        world.partition("acme-2")
        await edit_large_file(two, "/restored", "Start restored", "A new rest")
        await edit_large_file(two, "/dropped", "Start dropped", f"{SECRET} new rest")
        for rest in ("Another rest", f"{SECRET} rest"):
            await edit_large_file(two, "/reverted", "Start reverted", rest)
        await one.forget_matching(namespace=FILES, kinds=["anthropic.files"])
        await come_to_rest(world)
        assert await one.texts(FILES) == await two.texts(FILES) == []
        held = await held_texts(one)
        assert set(held) == {"Start restored", "A new rest", "Start dropped", f"{SECRET} new rest"}
        await one.cut_off_restore(ids=[held["Start restored"]])
        await one.cut_off_drop(ids=[held["Start dropped"]])
        await come_to_rest(world)
        for node in (one, two):
            assert await node.texts(FILES) == ["A new rest", "Start restored"]
            assert not await held_texts(node)
            assert not await node.traces()


def test_an_edit_that_returns_to_a_forgotten_text_is_erased():
    @scenario
    async def _(world, one, two):
        keyed = await one.write("A first wording", SHARED, key="door", tags=["draft"])
        for text in (f"{SECRET} door", "A third wording"):
            await one.update(id=keyed, text=text)
        corrected = await one.write(f"{SECRET} plan", SHARED, tags=["draft"])
        plain = await apart(world, one, tags=["draft"])
        for text in ("Another wording", f"{SECRET} rests at noon"):
            await two.update(id=plain, text=text)
        await two.update(id=plain, tags=["final"])
        await two.update(id=keyed, text=f"{SECRET} door")
        for text in ("A correction", f"{SECRET} plan", "A correction"):
            await two.update(id=corrected, text=text)
        await one.forget_matching(tags=["draft"])
        await come_to_rest(world)
        for node in (one, two):
            assert await node.texts(SHARED) == []
            assert list(await held_texts(node)) == ["A correction"]
            assert not await node.traces()


def test_a_held_edit_that_two_separated_nodes_restore_is_listed_once():
    @scenario
    async def _(world, one, two):
        ids = [await one.write("A draft", SHARED), await apart(world, one)]
        for id, text in zip(ids, ("A correction", "An outdated correction"), strict=True):
            await two.update(id=id, text=text)
        await one.forget(ids=ids, hold_edits=True)
        await come_to_rest(world)
        held = await held_texts(one)
        world.partition("acme-2")
        for node in (one, two):
            await node.cut_off_restore(ids=list(held.values()))
        await two.update(id=held["An outdated correction"], text="An update")
        await come_to_rest(world)
        for node in (one, two):
            assert await node.texts(SHARED) == ["A correction", "An update"]
        (listed,) = (x for x in (await one.list())["memories"] if x["text"] == "A correction")
        await one.update(id=listed["id"], text="A later update")
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == ["A later update", "An update"]


def test_a_put_survives():
    @scenario
    async def _(world, one, two):
        await apart(world, one, key="rest")
        await two.write("Somebody rests at one", SHARED, key="rest")
        await one.forget(key="rest", namespace=SHARED)
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == ["Somebody rests at one"]


def test_what_survived_a_forget_without_the_mark_stays_and_can_be_updated(monkeypatch):
    @scenario
    async def _(world, one, two):
        id = await apart(world, one)
        await two.update(id=id, text="Somebody rests at one")
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(checking, "ending", lambda draft: draft)
            await one.forget(ids=[id])
        await come_to_rest(world)
        await one.update(id=id, text="Somebody rests at two")
        await world.crash("acme-1")
        await world.restart("acme-1")
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == ["Somebody rests at two"]


def test_a_node_that_stopped_before_its_second_forget_writes_it_after_a_start(monkeypatch):
    async def do_nothing(*_):
        return []

    @scenario
    async def _(world, one, two):
        id = await apart(world, one)
        await two.update(id=id, text=f"{SECRET} rests at one")
        await one.forget(ids=[id])
        with monkeypatch.context() as stuck:
            stuck.setattr("hive.api.erasure.late_edits.LateEdits._forget_if_late", do_nothing)
            await come_to_rest(world)
        assert await two.texts(SHARED)
        await world.crash("acme-2")
        await world.restart("acme-2")
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == []


def test_approvers_get_one_request_for_the_late_edit():
    @scenario
    async def _(world, one, two):
        id = await apart(world, one, FORGETS)
        await two.update(id=id, text=f"{SECRET} rests at one")
        await one.policy_approve(id=await one.request("forget", ids=[id]), wait_s=0)
        await world.advance(5)
        await come_to_rest(world)
        (action,) = (await one.policy_pending())["actions"]
        await one.policy_approve(id=action["id"])
        await come_to_rest(world)
        assert await one.texts(FORGETS) == await two.texts(FORGETS) == []


@pytest.mark.parametrize("key", [None, "rest"])
def test_a_queued_update_is_erased_in_its_outbox(key):
    @offline.run
    async def _(world, laptop, office):
        id = (await office("remember", text=f"{SECRET} rests at noon", key=key))["id"]
        await offline.disconnect(world)
        for hour in ("one", "two"):
            assert (await laptop("update", id=id, text=f"{SECRET} rests at {hour}"))["queued"]
        await office("forget", ids=[id])
        await offline.reconnect(world)
        assert (await offline.texts(office), await offline.states(laptop)) == ([], {})
        await laptop("compact")
        assert not world.files_containing(offline.LAPTOP, SECRET)


def test_an_outbox_erases_a_return_to_the_forgotten_text_and_the_parts_of_a_late_edit():
    @offline.run
    async def _(world, laptop, office):
        id = (await office("remember", text=f"{SECRET} rests", tags=["draft"]))["id"]
        _, head = (await office("remember_many", **large_file("/large", "Start", "Rest")))["ids"]
        await offline.disconnect(world)
        for text in ("Another wording", f"{SECRET} rests", "A correction"):
            assert (await laptop("update", id=id, text=text))["queued"]
        edit = large_file("/large", "Start", f"{SECRET} rest", if_version=head)
        assert (await laptop("remember_many", **edit))["queued"]
        await office("forget_matching", tags=["draft"])
        await office("forget", key="/large", namespace=FILES)
        await offline.reconnect(world)
        kept = [entry["content"]["text"] for entry in (await laptop("outbox_list"))["entries"]]
        assert (await offline.texts(office), kept) == ([], ["Another wording", "A correction"])
        await laptop("compact")
        assert not world.files_containing(offline.LAPTOP, SECRET)
