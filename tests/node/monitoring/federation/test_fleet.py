"""`peers`, `doctor` and readiness are judged against the roster."""

import re
from functools import partial

import pytest

from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.monitoring.federation import fleet
from hive.node.monitoring.health import is_ready
from simulations.nodes.coordination.templates import VOTERS, coordinate_with_three_voters
from tests.node.monitoring.federation.helpers import findings


async def metrics(world, node):
    return (await world.call(node, "exposition"))["text"].splitlines()


async def absent(world, node):
    return [each["name"] for each in (await world.call(node, "peers"))["absent"]]


@pytest.mark.parametrize("is_governed", [True, False])
def test_a_lost_node_is_named_after_a_restart_until_it_is_retired(in_world, is_governed):
    @partial(in_world, is_governed=is_governed)
    async def _(world):
        assert await absent(world, "acme-1") == []
        if not is_governed:  # without a log, a partner stores only the records of writers
            await world.call("acme-2", "remember", text="Hello", namespace="commons")
            await world.settle()
        for name in world.names:
            await world.crash(name)
        for name in VOTERS:
            await world.restart(name)
        await world.advance(15)
        assert is_ready(world.node("acme-1"))
        for name, severity in (("acme-1", "warning"), ("bell-1", "info")):
            assert await absent(world, name) == ["acme-2"]
            found = (await findings(world, name))["nodes_absent"]
            assert (found["detail"], found["severity"]) == ("acme/acme-2", severity)
        assert "hive_roster_absent 1" in await metrics(world, "acme-1")
        await world.call("acme-1", "revoke", name="acme-2", reason="retired", wait_s=1)
        await world.advance(5)
        assert [await absent(world, name) for name in VOTERS] == [[]] * 3
        assert 'hive_roster_nodes{what="active"} 1' in await metrics(world, "acme-1")


def test_a_lost_voter_is_reported_while_the_others_still_have_a_quorum(in_world):
    @partial(in_world, setup=coordinate_with_three_voters)
    async def _(world):
        await world.crash("cora-1")
        await world.advance(35)
        for name in ("acme-1", "acme-2"):
            found = (await findings(world, name))["voter_lost"]
            assert found["detail"] == "cora-1; 2 of 3 voters left"
            assert "If one more is lost" in found["cause"]
            assert "hive_roster_voters_lost 1" in await metrics(world, name)
        await world.settle()
        assert "voter_lost" not in await findings(world, "acme-2")


def test_a_dead_voter_is_reported_although_its_link_is_still_open(in_world, monkeypatch):
    @partial(in_world, setup=coordinate_with_three_voters)
    async def _(world):
        await world.crash("cora-1")
        await world.advance(35)
        with monkeypatch.context() as frozen:
            frozen.setattr(type(world.node("acme-1").network), "is_connected", lambda *_: True)
            found = await findings(world, "acme-1")
        assert found["voter_lost"]["detail"] == "cora-1; 2 of 3 voters left"
        assert found["nodes_absent"]["detail"] == "cora/cora-1"


def test_a_nearly_full_quota_is_reported(in_world, monkeypatch):
    monkeypatch.setattr(fleet, "QUOTA_WARNING_PERCENT", 3)

    @in_world
    async def _(world):
        assert (await findings(world, "acme-1"))["node_quota_filling"]["detail"] == "2 of 64 nodes"
        assert "node_quota_filling" not in await findings(world, "bell-1")


def test_the_advised_commands_end_the_dependence_on_the_founders_node(in_world):
    @in_world
    async def _(world):
        advice = (await world.call("bell-1", "doctor"))["advice"][0]
        assert "stop within 40 s if acme/acme-1 is down" in advice
        voters = re.findall(r"--voter ([\w/-]+)", advice)
        drafted = await world.call("acme-1", "governance_draft", action="voters", voters=voters)
        await world.call("acme-1", "governance_apply", charter=drafted["charter"])
        holders = re.search(r"hive org holders (.*) --threshold 2", advice)[1].split()
        for name in reversed(VOTERS):
            await world.advance(5)
            await world.call(name, "org_holders", holders=holders, threshold=2)
        await world.advance(30)
        assert not (await world.call("bell-1", "doctor"))["advice"]
        await world.crash("acme-1")
        await world.advance(60)
        assert await world.call("bell-1", "remember", text="Still here", namespace="commons")


def test_a_retired_node_that_starts_again_stops_being_ready(in_world):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        assert is_ready_for_reads(world.node("acme-2"))
        await world.crash("acme-2")
        await world.call("acme-1", "revoke", name="acme-2", reason="retired", wait_s=1)
        await world.advance(5)
        await world.restart("acme-2")
        await world.advance(130)
        assert not is_ready_for_reads(world.node("acme-2"))
        assert "nodes_absent" not in await findings(world, "acme-2")
