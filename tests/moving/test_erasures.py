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
        edited, retagged, ended = [
            (await first("remember", text=f"gate code {n}", tags=["draft"]))["id"] for n in range(3)
        ]
        await world.settle()
        world.partition("bell-2")
        await second("update", id=edited, text="signed offer")
        await second("update", id=edited, tags=["final"])
        await second("update", id=retagged, tags=["final"])
        await second("update", id=ended, text="gate code 7")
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
