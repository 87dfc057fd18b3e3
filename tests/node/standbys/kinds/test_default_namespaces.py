"""Standbys agree on their agents' default namespaces."""

from itertools import permutations

import pytest

from hive.errors import MalformedFrame
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.default_namespaces import PREFIX, Default
from simulations.nodes.world import run_world
from tests.support.node.shared_agents_world import FIRST, PARTNER, STANDBY, promote_second

RIGHTS = [{"prefix": name, "actions": ["remember"]} for name in ("acme/crm", "acme/scratch")]


async def default_at(world, node):
    found = await world.machines[node].call("capabilities", None, {"agent": "bot"})
    return found["default_namespace"]


def test_a_standby_has_the_derived_default_and_the_operators_choice():
    async def scenario(world):
        await world.call(FIRST, "agent_issue", name="bot", capabilities=RIGHTS)
        source = 'namespace = "acme/crm"\nreaders = ["bell"]'
        await world.call(FIRST, "policy_propose", source=source, approve=True)
        await world.advance(10)
        assert await default_at(world, STANDBY) == "acme/crm"
        await world.call(STANDBY, "agent_set_namespace", name="bot", namespace="acme/scratch")
        assert await default_at(world, FIRST) == "acme/scratch"

        with pytest.raises(MalformedFrame):
            await world.node(FIRST).kinds.default_namespaces.merge([Row(PREFIX.encode(), b"[1]")])
        del world.node(STANDBY).standbys.kinds["default-namespaces"]  # as in release 0.14
        await world.call(FIRST, "agent_issue", name="other", capabilities=RIGHTS)
        world.node(FIRST).standbys.changed(
            "default-namespaces", [x.key for x in world.node(FIRST).kinds.default_namespaces.rows()]
        )
        assert await world.node(FIRST).standbys.flush() == []

    run_world(0, scenario, setup=promote_second, names=(FIRST, STANDBY, PARTNER))


def test_the_latest_choice_wins_and_otherwise_the_first_derivation():
    ascending = [
        Default("b", True, derived_at_ms=2),
        Default("a", False, derived_at_ms=1),
        Default("a", True, derived_at_ms=1),
        Default("c", True, chosen_at_ms=3),
        Default("a", False, chosen_at_ms=4),
    ]
    for order in permutations(ascending):
        assert sorted(order, key=lambda default: default.precedence) == ascending
