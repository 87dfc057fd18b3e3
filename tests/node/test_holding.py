"""Each way in which a node loses a namespace and regains it."""

from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from hive.errors import HiveError, StoreError
from hive.node import config
from hive.protocol.policy.handover import Handover
from simulations.nodes import operators
from tests.node.test_residency import is_told, listened
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "bell-1")
HOLDER = "acme-1"
SPACE = "acme/clinic"
RULE = (f"{SPACE}=local",)
SHARED = 'audit_reads = true\nholders = ["bell"]\nreaders = ["bell"]'
FORGOTTEN = "Ines Roth has a fever"
KEPT = "The ward closes at nine"


async def add_far_node(world):
    await operators.enrol_node(world.machines[HOLDER], world.add("acme-2"), region="far")
    await world.advance(10)


async def set_policy(world, rules):
    source = f'namespace = "{SPACE}"\n{rules}'
    await world.call(HOLDER, "policy_propose", source=source, approve=True)
    await world.advance(15)


async def configure(world, node, **settings):
    await world.stop(node)
    home = world.machines[node].home
    config.write(home.config_file, home.settings(**settings))
    await world.restart(node)
    await world.advance(15)


async def write(world, node, text, namespace=SPACE, **more):
    id = (await world.call(node, "remember", text=text, namespace=namespace, **more))["id"]
    await world.advance(2)
    return id


async def texts(world, node, prefix=SPACE):
    return {each["text"] for each in (await world.call(node, "list", prefix=prefix))["memories"]}


async def is_on_disk(world, node, text):
    await world.call(node, "compact")
    return bool(world.files_containing(node, text))


def own_heads(world, node, at=None):
    writer = world.node(node).own.inception
    heads = world.node(at or node).store.heads(SPACE)
    return {head.chain: head.sequence for head in heads if head.writer == writer}


@dataclass
class ByPolicy:
    node: str
    without: str
    again: str

    async def lose(self, world):
        await set_policy(world, self.without)

    async def regain(self, world):
        await set_policy(world, self.again)


@dataclass
class BySetting:
    where: str
    settings: dict
    node: str = "acme-2"

    async def lose(self, world):
        await configure(world, self.where, **self.settings)

    async def regain(self, world):
        defaults = {name: type(value)() for name, value in self.settings.items()}
        await configure(world, self.where, **defaults)


ERASING = {
    "regions": ByPolicy("acme-2", f'{SHARED}\nregions = ["local"]', SHARED),
    "holders": ByPolicy("bell-1", "audit_reads = true", SHARED),
    "own residency": BySetting("acme-2", {"residency": RULE}),
}


KEEPING = {
    "peer's residency": BySetting(HOLDER, {"residency": RULE}),
    "interest": BySetting("acme-2", {"interest": ("acme/other",), "strict_interest": True}),
}


async def share_and_audit(world):
    await add_far_node(world)
    await set_policy(world, SHARED)


@pytest.mark.parametrize("way", ERASING)
def test_a_node_erases_a_lost_namespace_and_extends_no_log_before_it_is_back(in_world, way):
    loss = ERASING[way]
    node = loss.node

    async def scenario(world):
        await write(world, HOLDER, KEPT)
        for _ in range(3):
            assert (await world.call(node, "recall", text="ward", prefix=SPACE))["hits"]
        await world.advance(2)
        before = own_heads(world, node)
        assert before
        await loss.lose(world)
        await world.advance(10)
        assert SPACE not in world.node(node).store.namespaces()
        assert not await is_on_disk(world, node, KEPT)
        assert own_heads(world, node, at=HOLDER) == before

        others = [name for name in world.running if name != node]
        for name in others:
            world.node(name).peer.replication.received_raw = lambda *args, **more: []
        await loss.regain(world)
        with pytest.raises(HiveError, match="has not got it back"):
            await world.call(node, "recall", text="ward", prefix=SPACE)
        assert not own_heads(world, node)

        for name in others:
            del world.node(name).peer.replication.received_raw
        await world.advance(60)
        assert (await world.call(node, "recall", text="ward", prefix=SPACE))["hits"]
        await world.advance(5)
        after = own_heads(world, node, at=HOLDER)
        assert all(after[chain] > length for chain, length in before.items())
        assert not any(world.node(name).store.forks() for name in world.running)
        assert "reverted" not in [line["event"] for line in world.log(node)]

    in_world(scenario, names=NAMES, setup=share_and_audit)


def test_a_held_edit_is_handed_over_with_its_namespace(in_world):
    async def scenario(world):
        call = partial(world.call, "acme-2")
        world.partition("acme-2")
        id = await write(world, "acme-2", FORGOTTEN, tags=["draft"])
        await call("update", id=id, text=KEPT, tags=["final"])
        await call("forget", ids=[id], hold_edits=True)
        await world.advance(5)
        (held,) = (await call("cut_off_list"))["entries"]
        for node in (HOLDER, "acme-2"):
            await configure(world, node, residency=RULE)
        world.heal()
        await world.advance(40)
        assert not await is_on_disk(world, "acme-2", KEPT)
        await world.call(HOLDER, "cut_off_restore", ids=[held["id"]])
        assert await texts(world, HOLDER) == {KEPT}

    in_world(scenario, names=(HOLDER,), setup=add_far_node, is_governed=False)


def test_a_setting_never_erases_the_only_copy(in_world):
    async def scenario(world):
        world.partition("acme-2")
        await write(world, "acme-2", KEPT)
        await configure(world, "acme-2", residency=RULE)
        await configure(world, HOLDER, residency=(f"{SPACE}=far",))
        world.heal()
        await world.advance(40)
        assert await is_on_disk(world, "acme-2", KEPT)
        (waiting,) = (await world.call("acme-2", "status"))["policy"]["handover"]
        assert waiting["deltas_confirmed"] == 0

        await configure(world, HOLDER, residency=RULE)
        await world.advance(15)
        assert await texts(world, HOLDER) == {KEPT}
        assert not await is_on_disk(world, "acme-2", KEPT)
        with pytest.raises(HiveError, match="outside_residency"):
            await write(world, "acme-2", FORGOTTEN)

        for node in (HOLDER, "acme-2"):
            await configure(world, node, residency=())
        await write(world, "acme-2", FORGOTTEN)
        assert await texts(world, HOLDER) == {KEPT, FORGOTTEN}

    in_world(scenario, names=(HOLDER,), setup=add_far_node, is_governed=False)


@pytest.mark.parametrize("way", [*ERASING, *KEEPING])
def test_a_node_that_still_stores_the_text_gets_its_forgets(in_world, way, monkeypatch):
    loss = (ERASING | KEEPING)[way]
    node = loss.node

    async def scenario(world):
        id = await write(world, HOLDER, FORGOTTEN)
        await write(world, HOLDER, KEPT)
        monkeypatch.setattr(Handover, "_answer", lambda *args: [])  # no handover can finish
        await loss.lose(world)
        await world.call(HOLDER, "forget", ids=[id])
        await world.advance(8)
        assert not await is_on_disk(world, node, FORGOTTEN)
        assert await is_on_disk(world, node, KEPT)

        await loss.regain(world)
        if way != "peer's residency":  # the forget has signed that rule into the namespace
            await world.advance(30)
            assert await texts(world, node) == {KEPT}
        assert not await is_on_disk(world, node, FORGOTTEN)

    in_world(scenario, names=NAMES, setup=share_and_audit)


def test_a_former_holder_gets_missed_forgets_but_none_of_later_memories(in_world):
    async def scenario(world):
        earlier = await write(world, HOLDER, FORGOTTEN)
        await world.stop("acme-2")
        await configure(world, HOLDER, residency=RULE)
        later = await write(world, HOLDER, KEPT)
        for id in (later, earlier):
            await world.call(HOLDER, "forget", ids=[id])
        await world.stop(HOLDER)
        await world.restart("acme-2")
        heard = listened(SimpleNamespace(node=world.node("acme-2")))
        await world.restart(HOLDER)
        await world.advance(15)
        assert not await texts(world, "acme-2")
        assert not await is_on_disk(world, "acme-2", FORGOTTEN)
        assert is_told(heard, bytes.fromhex(earlier))
        assert not is_told(heard, bytes.fromhex(later)[:8])
        await world.call(HOLDER, "compact")
        status = await world.call(HOLDER, "forget_status", id=earlier)
        assert status["certificate"]["is_complete"]

    in_world(scenario, names=(HOLDER,), setup=add_far_node, is_governed=False)


def test_an_outside_node_without_a_copy_does_not_fetch_the_forget(in_world):
    async def scenario(world):
        id = await write(world, HOLDER, FORGOTTEN)
        await configure(world, HOLDER, residency=RULE)
        await add_far_node(world)
        heard = listened(SimpleNamespace(node=world.node("acme-2")))
        await world.call(HOLDER, "forget", ids=[id])
        await world.advance(5)
        assert not is_told(heard, bytes.fromhex(id)[:8])

    in_world(scenario, names=(HOLDER,), is_governed=False)


def test_a_peers_rule_that_nothing_was_signed_under_can_be_taken_back(in_world):
    async def scenario(world):
        await write(world, "acme-2", KEPT)
        await KEEPING["peer's residency"].lose(world)
        await write(world, "acme-2", FORGOTTEN)
        assert await texts(world, "acme-2") == {KEPT, FORGOTTEN}
        await KEEPING["peer's residency"].regain(world)
        await write(world, "acme-2", "Visits end at six")
        assert len(await texts(world, HOLDER)) == 3

    in_world(scenario, names=(HOLDER,), setup=add_far_node, is_governed=False)


def test_forgets_reach_a_node_that_stopped_sharing_and_it_can_resume(in_world):
    async def scenario(world):
        ann = Clone(world, HOLDER)
        bob = await ann.add_colleague("bob")
        shared = await ann.namespace()
        id = await ann.store(FORGOTTEN)
        await bob.store(KEPT)
        await bob.gets(FORGOTTEN)
        await bob.call("project_unshare")
        await world.advance(5)
        await ann.call("forget", ids=[id])
        await world.advance(5)
        assert not await bob.has_on_disk(FORGOTTEN)

        await bob.call("project_bind", namespace=shared)
        await bob.store("Visits end at six")
        await ann.gets("Visits end at six")
        assert not any(world.node(name).store.forks() for name in world.running)

    in_world(scenario, names=(HOLDER,), is_governed=False)


def test_a_recall_brings_the_read_log_back_to_a_node_with_a_narrow_interest(in_world):
    async def scenario(world):
        await write(world, HOLDER, KEPT)
        await world.call("acme-2", "recall", text="ward", prefix=SPACE)
        await ERASING["own residency"].lose(world)
        await configure(world, "acme-2", residency=(), interest=("acme/other",))
        with suppress(HiveError):
            await world.call("acme-2", "recall", text="ward", prefix=SPACE)
        await world.advance(30)
        assert (await world.call("acme-2", "recall", text="ward", prefix=SPACE))["hits"]
        assert not world.node(HOLDER).store.forks()

    in_world(scenario, names=NAMES, setup=share_and_audit)


@pytest.mark.parametrize("is_disk_full", [False, True])
def test_a_handover_is_listed_until_its_text_is_off_the_disk(in_world, is_disk_full):
    async def handovers(world):
        return (await world.call("acme-2", "status"))["policy"]["handover"]

    async def scenario(world):
        await write(world, HOLDER, KEPT)
        assert world.files_containing("acme-2", KEPT)
        if is_disk_full:
            with patch("hive.node.erasure.eraser.rewrite", side_effect=StoreError("disk full")):
                await set_policy(world, 'regions = ["local"]')
                await world.crash("acme-2")
                await world.restart("acme-2")
                assert not world.node("acme-2").store.heads(SPACE)
                assert [each["state"] for each in await handovers(world)] == ["erasing"]
            await world.advance(70)
        else:
            await set_policy(world, 'regions = ["local"]')
        assert not world.files_containing("acme-2", KEPT)
        await world.call("acme-2", "forget", ids=[await write(world, "acme-2", "x", "acme")])
        await world.advance(70)
        assert not await handovers(world)
        assert world.node("acme-2").storage.eraser.pending_count  # no further pass has run

    in_world(scenario, names=(HOLDER,), setup=add_far_node)
