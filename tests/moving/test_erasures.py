from functools import partial

import pytest

from hive.api.calls.admission import decide
from hive.errors import NotPermitted
from hive.memory.deltas.delta import Kind
from hive.moving import copying
from hive.policy.decisions import DENY, Decision
from tests.moving.helpers import BELL, follow, move_first_node


def test_a_move_whose_repeated_forgets_are_refused_copies_nothing(run, monkeypatch):
    @run
    async def scenario(world):
        def forbidding_forgets(call, kind, name):
            return Decision(DENY, "a rule") if kind == Kind.FORGET else decide(call, kind, name)

        await world.call("bell-1", "remember", text="kept")
        await world.call(
            "bell-1", "forget", ids=[(await world.call("bell-1", "remember", text="x"))["id"]]
        )
        monkeypatch.setattr(copying, "decide", forbidding_forgets)
        monkeypatch.delattr(copying.Copier, "run")
        with pytest.RaisesGroup(
            pytest.RaisesExc(NotPermitted, match="do not allow a move"),
            flatten_subgroups=True,
            allow_unwrapped=True,
        ):
            await move_first_node(world)


@pytest.mark.parametrize("is_forgotten_first", [True, False])
def test_a_following_node_keeps_its_edit_after_a_forget_by_content(run, is_forgotten_first):
    @run
    async def scenario(world):
        first, second = (partial(world.call, name) for name in BELL)
        edited, retagged, ended, reverted = [
            (await first("remember", text=f"gate code {n}", tags=["draft"]))["id"] for n in range(4)
        ]
        await world.settle()
        world.partition("bell-2")
        await second("update", id=edited, text="signed offer")
        await second("update", id=edited, tags=["final"])
        await second("update", id=retagged, tags=["final"])
        await second("update", id=ended, text="gate code 7")
        await second("update", id=reverted, text="another wording")
        await second("update", id=reverted, text="gate code 3")
        if not is_forgotten_first:
            await move_first_node(world)
        await first("forget", ids=[ended])
        await first("forget_matching", tags=["draft"])
        if is_forgotten_first:
            await move_first_node(world)
        world.heal()
        await follow(world)
        await world.advance(15)
        assert not (await second("list"))["memories"]
        assert (await second("outbox_list"))["counts"] == {"refused": 1}
        await second("outbox_retry", overwrite=True)
        await world.advance(15)
        listed = (await first("list"))["memories"]
        assert [(x["text"], x["tags"]) for x in listed] == [("signed offer", ["final"])]
        await second("compact")
        assert not world.files_containing("bell-2", "gate code")


def test_a_forget_that_only_the_following_node_knew_reaches_the_first_nodes_edits(run):
    @run
    async def scenario(world):
        first, second = (partial(world.call, name) for name in BELL)
        plain = (await first("remember", text="gate code 1"))["id"]
        keyed = (await first("remember", text="gate code 2", key="gate"))["id"]
        replaced = (await first("remember", text="gate code 3", key="door"))["id"]
        draft = (await first("remember", text="gate code 4", tags=["draft"]))["id"]
        await world.settle()
        world.partition("bell-2")
        await second("forget", ids=[plain, keyed, replaced])
        await second("forget_matching", tags=["draft"])
        await first("update", id=plain, text="gate code 5")
        await first("update", id=keyed, text="gate code 6")
        await first("remember", text="a new door", key="door")
        await first("update", id=draft, text="signed offer", tags=["final"])
        await move_first_node(world)
        world.heal()
        await follow(world)
        await world.advance(15)
        for name, node in zip(BELL, (first, second), strict=True):
            assert [x["text"] for x in (await node("list"))["memories"]] == ["a new door"]
            assert [x["text"] for x in (await node("cut_off_list"))["entries"]] == ["signed offer"]
            await node("compact")
            assert not world.files_containing(name, "gate code")
