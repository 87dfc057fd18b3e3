"""Readiness, `peers` and `doctor` are judged against the roster."""

import re
from functools import partial

import pytest
import trio

from hive.errors import NotFound
from hive.node.issuer.enrolment import join
from hive.node.monitoring.federation import fleet
from hive.node.monitoring.health import is_ready, is_ready_for_reads
from simulations.nodes import operators
from simulations.nodes.coordination.templates import VOTERS, coordinate_with_three_voters


async def findings(world, node):
    return {each["code"]: each for each in (await world.call(node, "doctor"))["findings"]}


async def metrics(world, node):
    return (await world.call(node, "exposition"))["text"].splitlines()


async def absent(world, node):
    return [each["name"] for each in (await world.call(node, "peers"))["absent"]]


def test_a_new_node_is_ready_only_after_its_first_catch_up_even_across_a_restart(in_world):
    @partial(in_world, names=("acme-1",))
    async def _(world):
        items = [{"text": f"report {number} " + "." * 20_000} for number in range(40)]
        await world.call("acme-1", "remember_many", items=items)
        await world.call("acme-1", "remember", text="The door code is zebra", key="door")
        machine = world.add("acme-2")
        world.set_line("acme-2", kbit_per_s=256)
        await operators.enrol_node(world.machines["acme-1"], machine)
        with trio.fail_after(60):
            while not world.node("acme-2").store.last_row():
                assert not is_ready(world.node("acme-2"))
                await world.advance(0.1)
        await world.crash("acme-2")
        await world.restart("acme-2")
        with pytest.raises(NotFound) as raised:
            await world.call("acme-2", "get", key="door")
        assert "first catch-up" in raised.value.hint
        found = await world.call("acme-2", "recall", text="door", exact=True)
        assert (found["exact"], "incomplete" in found["warnings"][0]) == (False, True)
        with trio.fail_after(120):
            while not is_ready(world.node("acme-2")):
                await world.call("acme-1", "remember", text="Writes go on meanwhile")
                await world.advance(0.5)
        assert "warnings" not in await world.call("acme-2", "get", key="door")

        await world.stop("acme-1")
        await world.stop("acme-2")
        await world.advance(60)
        await world.restart("acme-2")
        assert is_ready_for_reads(world.node("acme-2"))
        assert "warnings" not in await world.call("acme-2", "get", key="door")


@pytest.mark.parametrize("is_upgraded", [True, False])
def test_a_lost_node_is_named_after_a_restart_until_it_is_retired(in_world, is_upgraded):
    @partial(in_world, is_upgraded=is_upgraded)
    async def _(world):
        assert await absent(world, "acme-1") == []
        if not is_upgraded:  # without a log, a partner stores only the records of writers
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


async def join_without_starting(world, name):
    machine = world.add(name)
    text = (await world.call("acme-1", "invite", name=name, writer=True))["invite"]
    await trio.to_thread.run_sync(
        partial(join, machine.home.path, text, listen=machine.listen, run=trio.from_thread.run)
    )
    return machine


def configure(machine, **settings):
    path = machine.home.config_file
    kept = [x for x in path.read_text().splitlines() if x.split(" = ")[0] not in settings]
    path.write_text("\n".join([*(f"{key} = {x!r}" for key, x in settings.items()), *kept]))


def test_new_nodes_that_reach_only_each_other_are_not_ready(in_world):
    @partial(in_world, names=("acme-1",))
    async def _(world):
        await world.call("acme-1", "remember", text="The door code is zebra", key="door")
        second, third = [await join_without_starting(world, x) for x in ("acme-2", "acme-3")]
        configure(third, bootstrap=[second.listen])
        await world.stop("acme-1")
        for machine in (second, third):
            await operators.first_start(machine)
        await world.advance(40)
        for node in map(world.node, ("acme-2", "acme-3")):
            assert (node.network.connected_count, is_ready_for_reads(node)) == (1, False)
        assert "first_catch_up" in await findings(world, "acme-2")
        assert not (await world.call("acme-2", "doctor"))["advice"]

        world.cut("acme-1", "acme-3")
        await world.restart("acme-1")
        with trio.fail_after(120):
            while not is_ready_for_reads(world.node("acme-3")):
                await world.advance(0.1)
        assert "warnings" not in await world.call("acme-3", "get", key="door")
        assert "first_catch_up" not in await findings(world, "acme-3")


@pytest.mark.parametrize(("interest", "expected"), [("commons", True), ("acme", False)])
def test_a_partner_is_a_source_only_for_what_it_may_hold(in_world, interest, expected):
    @partial(in_world, names=("acme-1", "bell-1"))
    async def _(world):
        machine = await join_without_starting(world, "acme-2")
        configure(machine, bootstrap=[world.machines["bell-1"].listen], interest=[interest])
        await world.stop("acme-1")
        await operators.first_start(machine)
        await world.advance(40)
        node = world.node("acme-2")
        assert (node.network.connected_count, is_ready_for_reads(node)) == (1, expected)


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
