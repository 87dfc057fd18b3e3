"""The meter of whole nodes says why a write was not delivered."""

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
