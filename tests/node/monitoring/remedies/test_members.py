"""The remedies for members that are lost."""

from hive.node.reporting.findings import Code
from tests.support.node.remedies import Remedy, remedy_of


@remedy_of(Code.NODES_ABSENT, names=("acme-1", "acme-2"))
async def test_a_lost_node_is_retired(world):
    await world.remove("acme-2")
    remedy = await Remedy.of(world, "acme-1", Code.NODES_ABSENT)
    assert "acme-2" in await remedy.run("hive peers")
    await remedy.run("hive retire", "--yes", NAME="acme-2")
    await remedy.clears()
