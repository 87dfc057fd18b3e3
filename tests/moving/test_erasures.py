import pytest

from hive.api.calls.admission import decide
from hive.errors import NotPermitted
from hive.memory.deltas.delta import Kind
from hive.moving import copying
from hive.policy.decisions import DENY, Decision
from tests.moving.helpers import move_first_node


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
