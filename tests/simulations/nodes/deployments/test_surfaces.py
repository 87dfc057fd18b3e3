"""A surface that never showed a memory could not show a forgotten one either."""

from simulations.nodes.deployments.guarantees import Order
from simulations.nodes.deployments.surfaces import Surfaces
from simulations.nodes.session import Report, Session


def test_every_surface_shows_a_memory_until_it_is_forgotten(in_world):
    @in_world
    async def _(world):
        order = Order(1, "acme/orders")
        stored = await world.call("acme-1", "remember", text=order.text, namespace=order.namespace)
        surfaces = Surfaces(Session(world, Report()), "acme-1", order, stored["id"])
        assert await surfaces.showing(surfaces.names) == (list(surfaces.names), True)

        await world.call("acme-1", "forget", ids=[stored["id"]])
        assert await surfaces.showing(surfaces.names) == ([], True)
