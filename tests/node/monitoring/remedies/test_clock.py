"""The remedies for a wrong clock."""

from hive.node.reporting.findings import Code
from tests.support.node.remedies import Remedy, remedy_of


@remedy_of(Code.CLOCK_UNCONFIRMED, names=("acme-1",))
async def test_an_operator_confirms_a_jump_of_the_clock(world):
    await world.machines["acme-1"].set_clock(10, restart=True)
    remedy = await Remedy.of(world, "acme-1", Code.CLOCK_UNCONFIRMED)
    await remedy.run("hive confirm-clock", "--yes")
    await remedy.clears()
