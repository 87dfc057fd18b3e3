from functools import partial

from tests.moving.helpers import BELL, follow, move_first_node


def test_a_move_leaves_out_the_queued_edits_of_a_forgotten_text(run):
    @run
    async def scenario(world):
        call = partial(world.call, "bell-2", queue=True)
        ids = [(await call("remember", text=x))["id"] for x in ("gate code", "menu")]
        await world.settle()
        world.partition("bell-2")
        await world.advance(60)
        for id in ids:
            assert (await call("update", id=id, tags=["edited"]))["queued"]
        await world.stop("bell-2")
        world.heal()
        await world.call("bell-1", "forget", ids=ids[:1])
        await move_first_node(world)
        await follow(world)
        await world.advance(15)
        listed = (await world.call("bell-1", "list"))["memories"]
        assert [(x["text"], x["tags"]) for x in listed] == [("menu", ["edited"])]
        assert not any(world.files_containing(node, "gate code") for node in BELL)


def test_a_move_applies_a_queued_forget_to_another_agents_queued_edit(in_world):
    async def scenario(world):
        call = partial(world.call, "bell-2", queue=True, namespace="bell/x", agent="other")
        await world.call("bell-2", "agent_issue", name="other")
        id = (await call("remember", text="gate code", key="k"))["id"]
        await world.settle()
        world.partition("bell-2")
        await world.advance(60)
        await world.call("bell-2", "update", id=id, tags=["edited"], queue=True)
        assert (await world.call("bell-2", "move_survey"))["namespaces"] == {"bell/x": 2}
        await call("forget", key="k", if_version=id)
        assert (await world.call("bell-2", "outbox_list"))["counts"] == {"queued": 2}
        assert (await world.call("bell-2", "move_survey"))["namespaces"] == {}

    in_world(scenario, names=BELL)
