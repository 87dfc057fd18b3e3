import pytest


@pytest.fixture
def in_pool(in_world):
    """Runs `async def scenario(world, primary, follower, other)` on a ready pool of three."""
    from simulations.nodes.pools.templates import POOL, await_ready, form_pool, primary_of

    def run(scenario):
        async def when_ready(world):
            await await_ready(world)
            primary = primary_of(world)
            try:
                return await scenario(world, primary, *(name for name in POOL if name != primary))
            finally:
                for name in world.names:
                    lines = map(str, world.log(name))
                    print(*(line for line in lines if "pool" in line or "refus" in line), sep="\n")

        return in_world(when_ready, names=POOL, setup=form_pool)

    return run
