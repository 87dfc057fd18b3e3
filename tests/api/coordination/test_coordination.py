"""Coordinated namespaces and claims, on whole nodes of three organisations in virtual time."""

from contextlib import suppress
from functools import partial

import pytest
import trio

from hive.errors import (
    Conflict,
    NotFound,
    NotPermitted,
    QuorumNotMet,
    Refused,
    StateError,
)
from hive.protocol.coordination import orderer, transfer
from simulations.nodes.coordination.templates import NAMESPACE, coordinate


@pytest.fixture
def coordinated(in_world):
    """Runs `scenario(world, call)`, where `call` works in a coordinated namespace."""
    return lambda scenario: in_world(
        lambda world: scenario(world, partial(world.call, namespace=NAMESPACE)), setup=coordinate
    )


async def winners(nodes, call, operation, **arguments):
    won = {}

    async def attempt(node):
        with suppress(Conflict):
            won[node] = await call(node, operation, **arguments)

    async with trio.open_nursery() as nursery:
        for node in nodes:
            nursery.start_soon(attempt, node)
    return won


async def replicas(world):
    orderers = (await world.call("acme-1", "governance_status"))["orderers"]
    return orderers[NAMESPACE]


async def set_policy(world, lines, namespace="acme/jobs"):
    source = f'namespace = "{namespace}"\n{lines}'
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.settle()


def test_a_condition_and_a_claim_have_one_winner_among_three_organisations(coordinated):
    @coordinated
    async def _(world, call):
        race = partial(winners, world.names, call)
        (first,) = (await race("remember", text="open", key="k", if_absent=True)).values()
        (won,) = (await race("remember", text="taken", key="k", if_version=first["id"])).values()
        assert [(await call(x, "get", key="k"))["id"] for x in world.names] == [won["id"]] * 4
        assert len((await call("acme-1", "list", include_superseded=True))["memories"]) == 2
        assert len(await race("forget", key="k", if_version=won["id"])) == 1
        assert len(await race("remember", text="again", key="k", if_absent=True)) == 1
        assert len(await race("claim", name="k")) == 1


def test_updates_and_batches_are_ordered(coordinated):
    @coordinated
    async def _(world, call):
        items = [{"text": "x", "key": key, "if_absent": True} for key in "ab"]
        (batch,) = (await winners(world.names[:2], call, "remember_many", items=items)).values()
        edit = {"id": batch["ids"][0], "text": "y", "if_current": True}
        (won,) = (await winners(world.names[:2], call, "update", **edit)).values()
        assert (await call("cora-1", "get", key="a"))["id"] == won["id"]
        await call("bell-1", "remember", text="z", key="a")
        with pytest.raises(Conflict):
            await call("acme-1", "update", **edit | {"id": won["id"]})
        assert (await call("acme-1", "remember", text="y", key="a"))["changed"]
        assert (await call("cora-1", "get", key="a"))["text"] == "y"
        with pytest.raises(Conflict):
            await call("bell-1", "remember_many", items=[{"text": "x", "key": "c"}, *items])
        with pytest.raises(NotFound):
            await call("bell-1", "get", key="c")


def test_a_batch_of_edits_leaves_a_key_to_the_orderer(coordinated):
    @coordinated
    async def _(world, call):
        items = [{"text": "plain"}, {"text": "keyed", "key": "k"}]
        ids = (await call("acme-1", "remember_many", items=items))["ids"]
        edits = [{"id": id, "text": "new"} for id in ids]
        assert len((await world.call("acme-1", "import_updates", items=edits))["ids"]) == 1
        assert (await call("acme-1", "get", key="k"))["text"] == "keyed"


def test_expiry_and_a_forget_by_id_free_a_key(coordinated):
    @coordinated
    async def _(world, call):
        await call("bell-1", "remember", text="old", key="k")
        await call("cora-1", "remember", text="brief", key="k", ttl_s=2)
        await world.advance(3)
        done = await call("acme-2", "remember", text="next", key="k", if_absent=True)
        await call("acme-2", "forget", ids=[done["id"]])
        await world.settle()
        won = await winners(world.names, call, "remember", text="last", key="k", if_absent=True)
        assert len(won) == 1


def test_a_claim_is_its_holders_until_it_ends(coordinated):
    @coordinated
    async def _(world, call):
        fence = (await call("bell-1", "claim", name="t", ttl_s=1))["fence"]
        assert (await call("bell-1", "claim_renew", name="t", fence=fence, ttl_s=3))[
            "fence"
        ] == fence
        await world.advance(2)
        assert not await winners(world.names, call, "claim", name="t")
        assert not await winners(["cora-1"], call, "claim_release", name="t", fence=fence)
        await world.advance(2)
        assert not await winners(["bell-1"], call, "claim_renew", name="t", fence=fence)
        later = (await call("cora-1", "claim", name="t"))["fence"]
        await call("cora-1", "claim_release", name="t", fence=later)
        assert (await call("acme-1", "claim", name="t"))["fence"] > later > fence
        with pytest.raises(Refused):
            await world.call("bell-1", "claim", name="t", namespace="acme")
        with pytest.raises(StateError, match="coordinated"):
            await world.call("acme-1", "claim", name="t", namespace="acme")


def test_a_claim_is_listed_and_ended_only_in_its_organisation(coordinated):
    @coordinated
    async def _(world, call):
        fence = (await call("acme-1", "claim", name="t", ttl_s=3_600))["fence"]
        assert [x["fence"] for x in (await call("acme-1", "claim_list"))["claims"]] == [fence]
        assert not await winners(["bell-1"], call, "claim", name="t")
        assert (await call("bell-1", "claim_list"))["claims"] == []
        assert not await winners(["bell-1", "cora-1"], call, "claim_end", name="t")
        await call("acme-1", "remember", text="Its node learns of an agent from a write")
        await world.advance(2)
        assert not await winners(["bell-1"], call, "claim_end", name="t")
        await call("acme-2", "claim_end", name="t")
        assert (await call("acme-1", "claim_list"))["claims"] == []
        assert (await call("bell-1", "claim", name="t"))["fence"] > fence


def test_a_successor_knows_every_key_and_a_cut_off_orderer_refuses(coordinated, monkeypatch):
    monkeypatch.setattr(transfer, "PART_BYTES", 256)

    @coordinated
    async def _(world, call):
        await call("bell-1", "claim", name="held")
        await call("bell-1", "remember_many", items=[{"text": x, "key": x} for x in "abcdefghij"])
        assert (await replicas(world))[0] == "bell-1"
        world.partition("bell-1")
        began_ms = world.now_ms
        await call("cora-1", "claim", name="new")
        assert world.now_ms - began_ms < 15_000
        assert sorted(await replicas(world)) == ["acme-1", "acme-2", "cora-1"]
        assert not await winners(["acme-2"], call, "claim", name="held")
        assert (await call("acme-2", "get", key="j"))["text"] == "j"
        with pytest.raises(QuorumNotMet, match="nothing has changed"):
            await call("bell-1", "remember", text="x", key="z", if_absent=True, queue=True)
        assert (await call("bell-1", "get", key="j", org="bell"))["text"] == "j"


def test_a_reverted_replica_does_not_take_over_with_its_old_table(coordinated):
    @coordinated
    async def _(world, call):
        await world.stop("cora-1")
        await call("bell-1", "claim", name="first")
        await world.snapshot("bell-1")
        await call("bell-1", "claim", name="second", ttl_s=600)
        await world.crash("acme-2")
        await world.crash("acme-1")
        await world.revert("bell-1")
        await world.restart("cora-1")
        await world.advance(5)
        await world.restart("acme-1")
        await world.advance(8)
        assert not await winners(world.running, call, "claim", name="second")


def test_keys_outlive_a_restart_of_all_nodes_after_weeks(coordinated):
    @coordinated
    async def _(world, call):
        await call("bell-1", "remember", text="kept", key="k")
        for node in world.names:
            await world.crash(node)
        await world.jump(45)
        await world.settle()
        assert (await call("cora-1", "get", key="k"))["text"] == "kept"


def test_a_full_table_refuses_before_anything_is_written(coordinated, monkeypatch):
    monkeypatch.setattr(orderer, "PAGE_ENTRY_COUNT_MAX", 0)

    @coordinated
    async def _(world, call):
        with pytest.raises(StateError, match="too many keys"):
            await call("bell-1", "remember", text="x", key="k")
        assert not (await call("bell-1", "list"))["memories"]


def test_keys_keep_their_values_when_coordination_is_turned_on_and_off(coordinated):
    @coordinated
    async def _(world, _):
        call = partial(world.call, namespace="acme/jobs/a", key="k")
        last = await call("acme-2", "remember", text="0")
        for number, lines in enumerate(("coordinated = true", "", "coordinated = true"), 1):
            await set_policy(world, lines)
            condition = {"if_version": last["id"], "check_locally": not lines}
            last = await call("acme-1", "remember", text=f"{number}", **condition)
        await world.crash("acme-2")  # of two holders, the one that reaches the voters continues
        await call("acme-1", "remember", text="alone", if_version=last["id"])


def test_a_key_does_not_wait_for_approval(coordinated):
    @coordinated
    async def _(world, _):
        approval = '[approval]\napprovers = ["acme"]\nactions = ["write"]'
        await set_policy(world, f"coordinated = true\n{approval}")
        with pytest.raises(NotPermitted, match="approval"):
            await world.call("acme-2", "remember", text="x", key="k", namespace="acme/jobs")


def test_an_organisation_that_only_holds_a_namespace_cannot_change_its_table(coordinated):
    from hive.protocol.coordination.messages import Change, Status, Verb
    from hive.protocol.coordination.service import Order

    @coordinated
    async def _(world, _):
        await set_policy(world, 'coordinated = true\nholders = ["bell"]')
        await world.call("acme-1", "claim", name="t", namespace="acme/jobs")
        ask, changes = world.node("bell-1").driver.ask, (Change(bytes(16)),)
        assert (await ask(Order("acme/jobs", Verb.SWAP, 1, changes))).status is Status.UNAVAILABLE
        assert (await ask(Order("acme/jobs", Verb.READ, 2, changes))).entries[0].revision == 0
        orderers = (await world.call("acme-1", "governance_status"))["orderers"]
        assert "cora-1" not in orderers["acme/jobs"]


def test_elsewhere_get_shows_a_conflict_until_the_next_write(coordinated):
    @coordinated
    async def _(world, _):
        call = partial(world.call, namespace="acme", key="k")
        for round in range(2):
            world.partition("acme-2")
            lost = await call("acme-2", "remember", text=f"lost {round}")
            await world.advance(0.1)
            await call("acme-1", "remember", text=f"first {round}")
            await call("acme-1", "remember", text=f"second {round}")
            await world.settle()
            for node in ("acme-1", "acme-2"):
                assert [x["id"] for x in (await call(node, "get"))["conflicts"]] == [lost["id"]]
            await call("acme-2", "remember", text=f"merged {round}")
            await world.settle()
            assert "conflicts" not in await call("acme-1", "get")


def test_a_restarted_replica_waits_for_the_other_until_that_is_revoked(coordinated):
    @coordinated
    async def _(world, _):
        call = partial(world.call, "acme-1", namespace="acme/jobs", key="k")
        await set_policy(world, "coordinated = true")
        await call("remember", text="kept")
        await world.crash("acme-2")
        await world.crash("acme-1")
        await world.restart("acme-1")
        with pytest.raises(QuorumNotMet, match="acme-2"):
            await call("get")
        await world.revoke_node("acme-2")
        assert (await call("get"))["text"] == "kept"


def test_keys_outlive_the_revocation_of_every_replica(coordinated, monkeypatch):
    monkeypatch.setattr("hive.protocol.coordination.replica.REPLICA_COUNT", 1)

    @coordinated
    async def _(world, _):
        call = partial(world.call, namespace="acme/jobs", key="k")
        await set_policy(world, "coordinated = true")
        await call("acme-2", "remember", text="first")
        await call("acme-1", "remember", text="kept")
        await world.crash("acme-2")
        await world.revoke_node("acme-2")
        assert (await call("acme-1", "get"))["text"] == "kept"


def test_listings_omit_a_version_that_another_organisation_replaced(coordinated):
    @coordinated
    async def _(world, call):
        async def states():
            await world.settle()
            listed = (await call("cora-1", "list"))["memories"]
            hits = (await call("acme-1", "recall", text="valve"))["hits"]
            found = {each["text"]: each["state"] for each in listed}
            assert found == {each["text"]: each["state"] for each in hits}
            return found

        first = await call("acme-1", "remember", text="valve repair open", key="k")
        await call("bell-1", "remember", text="valve repair done", key="k")
        assert await states() == {"valve repair done": "current"}
        for asked in ({"prompt": "valve repair"}, {"topic": "valve repair"}):
            told = (await call("acme-1", "context", **asked))["memories"]
            assert [each["text"] for each in told] == ["valve repair done"]
        with pytest.raises(NotPermitted) as caught:
            await call("acme-1", "update", id=first["id"], text="valve repair late")
        assert "if_version" in caught.value.hint
        await call("bell-1", "forget", key="k")
        assert await states() == {}
        await call("bell-1", "remember", text="valve repair reopened", key="k")
        await world.settle()
        world.partition("cora-1")
        began_ms, page = world.now_ms, await call("cora-1", "list")
        assert world.now_ms - began_ms < 3_000
        assert len(page["memories"]) == 1
        assert "may have been replaced" in page["warnings"][0]


def test_the_hint_to_coordinate_fits_an_existing_or_pending_policy(coordinated):
    @coordinated
    async def _(world, call):
        async def hint():
            with pytest.raises(StateError) as caught:
                await call("acme-1", "claim", name="t", namespace="acme/jobs")
            return caught.value.hint

        await set_policy(world, "refuse_credentials = true")
        assert "hive policy show acme/jobs" in await hint()
        source = 'namespace = "acme/jobs"\ncoordinated = true'
        action = await world.call("acme-1", "policy_propose", source=source)
        assert any("refuse_credentials" in each for each in action["changes"]["warnings"])
        assert action["id"][:16] in await hint()
