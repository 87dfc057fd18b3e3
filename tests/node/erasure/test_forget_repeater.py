"""What a seal cuts off reaches its organisation from any holder, and its forgets stay in force."""

from dataclasses import replace

import pytest

from hive.errors import StateError
from hive.memory.deltas.delta import parse_delta_untrusted
from hive.protocol.recovery.branches import BranchFetcher


async def texts(world, node):
    return sorted(each["text"] for each in (await world.call(node, "list"))["memories"])


async def cut_off(world, node="acme-1"):
    return sorted(each["kind"] for each in (await world.call(node, "cut_off_list"))["entries"])


async def is_warned(world):
    findings = (await world.call("acme-1", "doctor"))["findings"]
    return any(each["code"] == "writes_cut_off" for each in findings)


async def revoke_while_the_holder_is_away(world, reason):
    """Only bell receives the last write and forget of acme-2."""
    old = await world.call("acme-2", "remember", text="gate code", namespace="commons")
    await world.settle()
    world.partition("acme-2", "bell-1")
    await world.call("acme-2", "forget", ids=[old["id"]])
    await world.call("acme-2", "remember", text="trade", namespace="commons", durability="quorum:2")
    await world.stop("acme-2")
    await world.stop("bell-1")
    await world.call("acme-1", "revoke", name="acme-2", reason=reason, wait_s=1)
    await world.advance(1)  # cora learns the revocation before the stalled streams reach it
    world.heal()
    await world.restart("bell-1")
    await world.advance(20)


def test_a_forget_beyond_a_seal_reaches_every_node_without_an_operator(in_world):
    @in_world
    async def scenario(world):
        grants = (await world.call("acme-2", "capabilities", agent=""))["grants"]
        await world.call("acme-2", "agent_issue", name="temp", capabilities=grants)
        old = await world.call("acme-2", "remember", "temp", text="gate code", namespace="commons")
        await world.settle()
        world.partition("acme-2")
        await world.call("acme-2", "forget", "temp", ids=[old["id"]])
        await world.revoke_agent("acme-2", "temp")
        await world.settle()
        assert [await texts(world, name) for name in world.names] == [[]] * 4
        assert not await is_warned(world)


@pytest.mark.parametrize("reason", ["retired", "compromised"])
def test_entries_return_from_a_holder_that_was_away(in_world, reason):
    @in_world
    async def scenario(world):
        await revoke_while_the_holder_is_away(world, reason)
        is_suspect = reason == "compromised"  # a thief could have signed the forget afterwards
        assert await texts(world, "cora-1") == ["gate code" if is_suspect else "trade"]
        assert await cut_off(world) == ["forget", "memory"] * is_suspect
        if is_suspect:
            assert not world.files_containing("cora-1", "trade")
            assert await is_warned(world)
            await world.call("acme-1", "cut_off_restore", all=True)
        await world.settle()
        assert [await texts(world, name) for name in world.members] == [["trade"]] * 3
        assert not await is_warned(world)


def test_a_dropped_entry_is_not_fetched_again(in_world):
    @in_world
    async def scenario(world):
        await revoke_while_the_holder_is_away(world, "compromised")
        assert (await world.call("acme-1", "cut_off_drop", all=True, local=True))["entries"]
        await world.stop("acme-1")
        await world.restart("acme-1")
        await world.advance(20)
        assert await cut_off(world) == []


def test_an_entry_with_a_forged_signature_is_not_kept(in_world, monkeypatch):
    honest, sent = BranchFetcher._page, []

    def forged(envelope):
        sent.append(delta := parse_delta_untrusted(envelope))
        return envelope.replace(delta.proof.signature, delta.proof.signature[::-1])

    def page(self, *request):
        found = honest(self, *request)
        return replace(found, envelopes=tuple(map(forged, found.envelopes)))

    monkeypatch.setattr(BranchFetcher, "_page", page)

    @in_world
    async def scenario(world):
        await revoke_while_the_holder_is_away(world, "retired")
        assert sent
        assert await cut_off(world) == []
        assert await texts(world, "acme-1") == ["gate code"]


def test_the_hint_of_a_refused_move_works_on_a_stopped_node(in_world):
    @in_world
    async def scenario(world):
        await revoke_while_the_holder_is_away(world, "compromised")
        ids = [entry["id"] for entry in (await world.call("acme-1", "cut_off_list"))["entries"]]
        await world.stop("acme-1")
        call = world.machines["acme-1"].call_stopped
        with pytest.raises(StateError, match="keeps cut-off entries") as caught:
            await call("move_survey", None, {})
        assert "`hive cut-off drop --local ID`" in caught.value.hint
        await call("cut_off_drop", None, {"ids": ids, "local": True})
        assert (await call("move_survey", None, {}))["org"] == "acme"
