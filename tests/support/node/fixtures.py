"""Fixtures that run nodes. They import the node late, so that other tests start quickly."""

import pytest

from hive.node import clocks


@pytest.fixture(scope="session")
def launcher():
    from tests.support.node.node_processes import Launcher

    found = Launcher()
    yield found
    found.close()


@pytest.fixture
def start(launcher):
    """Starts node processes; those that still run after the test are killed."""
    from tests.support.node.node_processes import processes

    with processes(launcher) as starting:
        yield starting


@pytest.fixture
def skew(monkeypatch):
    """An adjustable clock for every node in this process."""
    from tests.support.node.node_world import Skew

    found = Skew()
    monkeypatch.setattr(clocks, "read", found.read)
    return found


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """A node that serves HTTP and MCP in this process, and must not fail any request."""
    from tests.support.node.server_world import serving

    with serving(tmp_path_factory.mktemp("served") / "home", http_hosts=("hive.test",)) as found:
        yield found
        assert [line["reason"] for line in found.living.logged("request_failed")] == []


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
