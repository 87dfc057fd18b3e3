"""The meter of whole nodes says why a write was not delivered, and times its catch-up."""

import pytest

from simulations.nodes.meter import Meter


def test_a_write_behind_a_partition_is_in_transit_until_it_heals(in_world):
    async def scenario(world):
        meter = Meter(world)
        world.partition("bell-1")
        await meter.write("acme-1", world.call("acme-1", "remember", text="A", namespace="commons"))
        await world.advance(1)
        delivery = meter.measurements(None).to_plain()["delivery"]
        assert delivery["never_delivered_by_cause"] == {"in_transit": 1}
        world.heal()
        await world.settle()
        assert "undelivered" not in meter.measurements(None).to_plain()

    in_world(scenario)


async def cut_off(world):
    world.partition("bell-1")


async def crash(world):
    await world.crash("bell-1")


async def fill_disk(world):
    world.fill_disk("bell-1")


@pytest.mark.slow
@pytest.mark.parametrize("fault", [cut_off, crash, fill_disk])
def test_a_holder_that_a_fault_hit_is_timed_from_its_end(in_world, fault):
    async def scenario(world):
        meter = Meter(world)
        await fault(world)
        await meter.write("acme-1", world.call("acme-1", "remember", text="A", namespace="commons"))
        await world.advance(2)
        await world.settle()
        figures = meter.measurements(None).to_plain()
        assert figures["delivery"]["max_ms"] < 1_000
        assert (figures["catch_up"]["timed"], figures["catch_up"]["unfinished"]) == (1, 0)
        assert figures["catch_up"]["max_s"] <= world.last_settle_us / 1e6

    in_world(scenario)
