"""A node that follows a move ends up with what a reconnection would have given it."""

from functools import partial

import pytest

from hive.api.erasure.certificates import verify_certificate
from hive.errors import Conflict, StoreError
from hive.moving import transfer
from hive.moving.erasures import Erasures
from simulations.nodes import homes
from tests.support.node.offline import states, texts

OFFICE, LAPTOP = "acme-1", "acme-2"


@pytest.fixture
def run(in_world):
    """Runs `async def scenario(world, office, laptop)`. The last two call operations."""
    return lambda scenario: in_world(
        lambda world: scenario(world, partial(world.call, OFFICE), partial(world.call, LAPTOP)),
        names=(OFFICE, LAPTOP, "bell-1"),
    )


async def move(world, node=OFFICE):
    await world.remove("bell-1")
    for each in (OFFICE, LAPTOP):
        await world.stop(each)
    world.heal()
    await homes.found_and_move(world.machines[node])


async def follow(world, first=OFFICE, second=LAPTOP):
    await homes.follow(world.machines[first], world.machines[second])
    await world.settle()


async def go_offline(world):
    """Returns a function that queues writes on the stopped laptop."""
    await world.settle()
    await world.stop(LAPTOP)
    call = world.machines[LAPTOP].call_stopped
    return lambda operation, **arguments: call(operation, None, {"queue": True, **arguments})


async def end_memories_while_the_laptop_is_off(world, office):
    ids = (await office("remember_many", items=[{"text": x} for x in ("expired", "kept")]))["ids"]
    await office("remember", text="retired", namespace="acme/old")
    offline = await go_offline(world)
    for id in ids:
        await office("update", id=id, ttl_s=2)
    await office("update", id=ids[1], expires_at_ms=0)
    await office("policy_propose", source='namespace = "acme/old"\nretired = true', approve=True)
    await world.advance(20)
    assert await texts(office) == ["kept"]
    return offline, ids


async def with_policy(world, office):
    """A first policy needs every holder, so it comes before the laptop stops."""
    await office("policy_propose", source='namespace = "acme/old"', approve=True)
    await world.settle()


@pytest.mark.parametrize("order", [(OFFICE, LAPTOP), (LAPTOP, OFFICE)])
def test_an_expiry_or_retirement_that_one_node_missed_stays_in_effect(run, order):
    @run
    async def _(world, office, laptop):
        await with_policy(world, office)
        offline, ids = await end_memories_while_the_laptop_is_off(world, office)
        if order[0] == OFFICE:
            await offline("update", id=ids[0], tags=["late"])
            await offline("remember", text="zqmarker", namespace="acme/old")
        await move(world, order[0])
        await follow(world, *order)
        assert await texts(office) == await texts(laptop) == ["kept"]
        assert await states(laptop) == ({"refused": 2} if order[0] == OFFICE else {})
        assert not world.files_containing(LAPTOP, "zqmarker")


def test_what_an_earlier_release_left_out_of_a_move_is_reported_and_not_revived(run, monkeypatch):
    async def write_no_tombstones(self):
        pass

    @run
    async def _(world, office, laptop):
        await with_policy(world, office)
        await office("link", subject="pump", relation="in", object="hall")
        await end_memories_while_the_laptop_is_off(world, office)
        with monkeypatch.context() as patch:
            patch.setattr(Erasures, "carry", write_no_tombstones)
            await move(world)
        await follow(world)
        assert await texts(office) == await texts(laptop) == ["kept"]
        reported = {x["content"]["text"] for x in (await laptop("outbox_list"))["entries"]}
        assert reported >= {"expired", "retired"}


def test_the_sender_decides_the_queued_writes_also_after_an_interruption(run, monkeypatch):
    def fail(*_):
        raise StoreError("injected", hint="repeat it")

    @run
    async def _(world, office, laptop):
        keys = "changed", "forgotten", "popped late", "popped", "edited"
        items = [{"text": "first", "key": key} for key in keys]
        ids = (await office("remember_many", items=items))["ids"]
        offline = await go_offline(world)
        await offline("remember", text="older", key="changed")
        await offline("remember", text="draft", key="forgotten")
        put = await offline("remember", text="put again", key="forgotten")
        for at in (2, 3):
            await offline("forget", key=keys[at], if_version=ids[at])
        await offline("update", id=ids[4], text="a new text")
        await office("forget", ids=[ids[1], ids[4]])
        await move(world)
        await office("remember", text="newer", key="changed", if_version=ids[0], check_locally=True)
        await office("remember", text="reopened", key="popped late")
        with monkeypatch.context() as patch:
            patch.setattr(transfer, "_keep_originals", fail)
            with pytest.RaisesGroup(StoreError, flatten_subgroups=True, allow_unwrapped=True):
                await follow(world)
        await follow(world)

        assert sorted(await texts(office)) == ["newer", "put again", "reopened"]
        assert len((await office("history", id=put["id"]))["memories"]) == 2
        left = (await laptop("outbox_list"))["entries"]
        assert [x["content"].get("text") for x in left] == ["older", None, "a new text"]
        assert await states(laptop) == {"refused": 3}
        with pytest.raises(Conflict):
            await office(
                "remember", text="stale", key="changed", if_version=ids[0], check_locally=True
            )


def test_stored_writes_that_only_the_following_node_has_obey_the_life_cycle(run):
    @run
    async def _(world, office, laptop):
        items = [{"text": "secret"}, {"text": "note"}, {"text": "first", "key": "k"}]
        ids = (await office("remember_many", items=items))["ids"]
        await world.settle()
        world.partition(LAPTOP)
        await laptop("update", id=ids[0], tags=["same text"])
        await laptop("update", id=ids[1], text="a new text")
        await laptop("remember", text="older", key="k")
        await world.advance(1)
        await office("forget", ids=ids[:2])
        await office("remember", text="newer", key="k")
        await move(world)
        await follow(world)
        assert sorted(await texts(office)) == ["newer"]
        assert await states(laptop) == {"refused": 1}


def test_an_erasure_names_the_holders_that_have_not_followed(run):
    @run
    async def _(world, office, laptop):
        await office("remember", text="Call Anna Schmidt", namespace="commons")
        await world.settle()
        await move(world)
        erased = await office("subject_erase", term="Anna Schmidt")
        certify = partial(office, "subject_certificate", case=erased["case"])
        proofs = [await certify(), await office("forget_status", id=erased["entries"][0]["id"])]
        left_behind = ["acme-2 (former federation)", "bell (former federation)"]
        for certificate in (each["certificate"] for each in proofs):
            report = verify_certificate(certificate, None, certificate["issued_at_ms"])
            assert report["former_members"] == left_behind
        for result in (erased, *proofs):
            assert "federation: acme-2, what was shared with bell." in result["warnings"][0]
        await follow(world)
        later = await certify()
        assert "federation: what was shared with bell." in " ".join(later["warnings"])
        assert later["certificate"]["former_members"] == ["bell (former federation)"]
        assert not world.files_containing(LAPTOP, "Anna Schmidt")


def test_a_moved_memory_still_rests_on_its_forgotten_sources(in_world):
    async def scenario(world):
        call = partial(world.call, OFFICE)
        source = (await call("remember", text="a wrong figure"))["id"]
        decisions = [  # in `commons`, the source's id is blinded
            (await call("remember", text="buy", parents=[source], namespace=name))["id"]
            for name in ("acme", "commons")
        ]
        await call("forget", ids=[source])
        await homes.found_and_move(world.machines[OFFICE])
        for id in decisions:
            assert [x["state"] for x in (await call("get", id=id))["rests_on"]] == ["forgotten"]

    in_world(scenario, names=(OFFICE,))


def test_a_move_lets_no_captured_message_repeat_or_return(run):
    async def scenario(world, office, laptop):
        items = [{"text": "Anna is ill"}, {"text": "Go on"}]
        first, _ = (await office("capture", items=items))["ids"]
        await office("forget", ids=[first])
        await move(world)
        (id,) = (await office("capture", items=[*items, {"text": "New"}]))["ids"]
        assert (await office("get", id=id))["text"] == "New"

    run(scenario)


def test_a_node_can_follow_although_the_first_node_had_none_of_its_memories(run):
    @run
    async def _(world, office, laptop):
        await office("remember", text="lost with the office's disk")
        await go_offline(world)
        await world.revert(OFFICE)
        await move(world)
        await follow(world)
        assert await texts(office) == await texts(laptop) == ["lost with the office's disk"]


def test_a_sole_root_holder_that_follows_its_writer_copies_nothing_twice(in_world):
    async def scenario(world):
        founder, writer = (world.machines[name] for name in world.names)
        await world.call("acme-1", "remember", text="both have it")
        erased = (await world.call("acme-1", "remember", text="forgotten apart"))["id"]
        await world.settle()
        world.partition("acme-1")
        await world.call("acme-2", "forget", ids=[erased])
        await world.call("acme-1", "remember", text="only the founder has it")
        await world.stop("acme-1")
        world.heal()
        await homes.found_and_move(writer)
        await homes.follow(writer, founder)
        await world.settle()
        for name in world.names:
            listed = (await world.call(name, "list"))["memories"]
            texts = sorted(memory["text"] for memory in listed)
            assert texts == ["both have it", "only the founder has it"]

    in_world(scenario, names=("acme-1", "acme-2"), is_governed=False)
