from functools import partial

import pytest
import trio

from hive.errors import NotFound
from hive.node.issuer.enrolment import join
from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.monitoring.health import is_ready
from simulations.nodes import operators
from tests.node.monitoring.federation.helpers import findings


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


async def join_without_starting(world, name, role="writer"):
    machine = world.add(name)
    text = (await world.call("acme-1", "invite", name=name, **{role: True}))["invite"]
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


@pytest.mark.integration
@pytest.mark.parametrize("role", ["standby", "writer"])
def test_new_nodes_become_ready_once_their_lost_first_node_is_retired(in_world, role):
    @partial(in_world, names=("acme-1",))
    async def _(world):
        await world.call("acme-1", "remember", text="The door code is zebra", key="door")
        second = await join_without_starting(world, "acme-2", "standby")
        third = await join_without_starting(world, "acme-3", role)
        configure(third, bootstrap=[second.listen])
        first = world.node("acme-1")
        record = first.trust.signed(first.own.record).to_bytes()
        await world.stop("acme-1")
        for machine in (second, third):
            await operators.first_start(machine)
        await world.node("acme-2").admit([record])  # the command `hive join` fetches it
        await world.advance(10)
        nodes = [world.node("acme-2"), world.node("acme-3")]
        assert not any(map(is_ready_for_reads, nodes))

        sources = [str(world.machines["acme-1"].home.store)]
        await world.call("acme-2", "retire", name="acme-1", sources=sources, accept_losses=True)
        await world.advance(10)
        assert all(map(is_ready_for_reads, nodes))
        assert "warnings" not in await world.call("acme-3", "get", key="door")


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


@pytest.mark.integration
def test_a_standby_whose_lost_inviter_is_retired_waits_no_longer_for_a_partner(in_world):
    @partial(in_world, names=("acme-1", "bell-1"))
    async def _(world):
        await world.call("acme-1", "remember", text="Pump seven leaks", namespace="commons")
        await world.settle()
        machine = await join_without_starting(world, "acme-2", "standby")
        configure(machine, bootstrap=[world.machines["bell-1"].listen])
        await world.stop("acme-1")
        await operators.first_start(machine)
        await world.advance(10)
        catch_up = world.node("acme-2").networking.first_catch_up
        assert catch_up.is_pending()
        await world.call("acme-2", "revoke", name="acme-1", wait_s=1)
        await world.advance(5)
        assert not catch_up.is_pending()
