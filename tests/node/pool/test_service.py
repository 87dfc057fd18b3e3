"""The start of a pool's node."""

import pytest
import trio

from hive.node.runtime.followers.graph_indexer import GraphIndexer
from simulations.nodes.pools.templates import await_ready

pytestmark = pytest.mark.integration


async def never_finish(indexer):
    await trio.sleep_forever()


def test_a_member_with_a_damaged_graph_index_becomes_ready(in_pool, monkeypatch):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "link", subject="cart", relation="uses", object="redis")
        await world.stop(follower)
        (file,) = world.machines[follower].home.path.glob("graph/*")
        file.write_bytes(b"damaged" * 1_000)
        # That pass would repair the file if it came first.
        monkeypatch.setattr(GraphIndexer, "_background_pass", never_finish)
        await world.restart(follower)
        await await_ready(world)
        assert len((await world.call(follower, "kg_query", entity="cart"))["links"]) == 1
