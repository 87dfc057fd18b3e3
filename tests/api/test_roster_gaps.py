"""A report lists every node on the roster, and says when the roster may be incomplete."""

from functools import partial

import pytest

from hive.api.roster_gaps import NO_LOG, UNCONFIRMED_LOG
from simulations.nodes.operators import enrol_node
from tests.api.erasure.helpers import erase, write


async def review(world, node="bell-1"):
    found = await world.call(node, "audit_access", namespace="commons")
    states = {row["node_name"]: row["state"] for row in found["nodes"] + found["former_nodes"]}
    return states, found["warnings"]


def test_an_access_review_lists_nodes_that_are_off_expired_or_revoked(in_world):
    @in_world
    async def scenario(world):
        await world.remove("acme-2")
        await world.stop("bell-1")
        await world.settle()
        states, warnings = await review(world)
        assert (states["acme-2"], UNCONFIRMED_LOG in warnings) == ("active", False)
        await world.jump(days=3)
        await world.settle()
        assert (await review(world))[0]["acme-2"] == "expired"
        await world.revoke_node("acme-2")
        await world.advance(1)
        await world.stop("acme-1")
        states, warnings = await review(world)
        assert (states["acme-2"], UNCONFIRMED_LOG in warnings) == ("revoked", True)


@pytest.mark.parametrize("has_log", [False, True])
def test_reports_disclose_a_node_that_was_stolen_while_the_author_was_off(in_world, has_log):
    @partial(in_world, is_governed=has_log)
    async def scenario(world):
        await write(world)
        await world.stop("acme-1")
        await enrol_node(world.machines["bell-1"], world.add("bell-2"))
        await world.advance(5)
        await world.remove("bell-2")
        await world.revoke_node("bell-2")
        await world.settle()
        certified = await world.call("acme-1", "subject_certificate", case=await erase(world))
        states, warnings = await review(world, "acme-1")
        for report in (str(certified), str((states, warnings))):
            assert (NO_LOG not in report) == has_log
            assert "'bell-2'" in report or "bell revoked an agent or node" in report
