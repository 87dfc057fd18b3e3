"""A changed setting rolls through a pool node by node."""

import pytest

from hive.errors import NotFound, NotPermitted, StateError
from simulations.nodes.pools.templates import POOL, await_ready, reconfigure
from tests.node.pool.steady_calls import steady_calls

pytestmark = pytest.mark.integration

CREDENTIAL = "The token is ghp_" + "a1B2c3D4e5F6g7H8i9J0k1L2m3N4o5P6q7R8"


async def change(world, name, **settings):
    await reconfigure(world, name, **settings)
    await await_ready(world)


@pytest.mark.parametrize("step", [-1, pytest.param(1, marks=pytest.mark.release)])
def test_a_rollout_fails_no_call_whether_the_primary_is_first_or_last(in_pool, step):
    @in_pool
    async def _(world, *names):
        for name in names[::step]:
            async with steady_calls(world, *(other for other in names if other != name)) as clients:
                await change(
                    world,
                    name,
                    retention=("acme/chat=30",),
                    residency=("acme/new=eu",),
                    interest=("acme",),
                    strict_interest=True,
                )
            assert [client.errors for client in clients] == [[], []]
            is_reported = "pool_settings_differ" in str(await world.call(name, "doctor"))
            assert is_reported == (name != names[::step][-1])


@pytest.mark.parametrize(
    ("settings", "undone", "error"),
    [
        ({"refuse_credentials": ("*",)}, {"refuse_credentials": ()}, NotPermitted),
        ({"interest": ("acme",), "strict_interest": True}, {"strict_interest": False}, StateError),
        ({"residency": ("commons=eu",)}, {"residency": ()}, StateError),
    ],
    ids=["refuse_credentials", "strict_interest", "residency"],
)
def test_a_write_is_refused_while_one_member_forbids_it(in_pool, settings, undone, error):
    write = {"text": "Note", "namespace": "commons"}
    if "refuse_credentials" in settings:  # `commons` always refuses them
        write = {"text": CREDENTIAL, "namespace": "acme"}

    @in_pool
    async def _(world, primary, follower, other):
        await change(world, other, **settings)
        for name in POOL:
            with pytest.raises(error, match=r"credentials|strict interest|residency"):
                await world.call(name, "remember", **write)
        await world.call(other, "remember", text="Allowed")
        await world.crash(other)
        await change(world, other, **undone)
        await world.call(other, "remember", **write)


def test_a_forwarded_write_uses_the_names_of_the_node_that_took_it(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await change(world, other, namespace="acme/new", namespace_aliases=("commons=acme/old",))
        for given, meant in ((None, "acme/new"), ("commons", "acme/old")):
            await world.call(other, "remember", text="Note", key="k", namespace=given)
            assert (await world.call(other, "get", key="k", namespace=given))["namespace"] == meant


@pytest.mark.release
def test_a_node_hides_what_its_own_retention_has_ended(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.stop(other)
        await world.call(primary, "remember", text="Old", key="k")
        await world.jump(2)
        await change(world, other, retention=("acme=1",))
        with pytest.raises(NotFound):
            await world.call(other, "get", key="k")
        assert (await world.call(primary, "get", key="k"))["text"] == "Old"
