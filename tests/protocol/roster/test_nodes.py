"""The roster gives the same answer at every node while nodes join, rotate, expire and leave."""

import pytest


def states(world, at):
    entries = world.node(at).roster.entries()
    return {each.member.name: each.state(world.now_ms) for each in entries}


@pytest.mark.parametrize(("reason", "state"), [("retired", "retired"), ("compromised", "revoked")])
def test_a_removed_node_stops_counting_also_where_its_record_is_unknown(in_world, reason, state):
    @in_world
    async def scenario(world):
        gone = world.node("acme-2").own
        await world.remove("acme-2")
        await world.call("acme-1", "revoke", name="acme-2", reason=reason, wait_s=1)
        await world.settle()
        await world.stop("bell-1")
        await world.settle()
        for name in world.names:
            roster = world.node(name).roster
            assert states(world, name) == dict.fromkeys(world.names, "active") | {"acme-2": state}
            assert [each.name for each in roster.active(world.now_ms, gone.org)] == ["acme-1"]
            assert roster.find(gone.inception).removals[0].reason == reason
