"""The remedies for writes that were accepted or queued, but have no effect."""

from hive.node.reporting.findings import Code
from simulations.nodes import homes
from tests.api.cut_off.helpers import PAIR, POLICY, TRADES, propose, reset_alone, texts, write
from tests.support.node import offline
from tests.support.node.remedies import Remedy, remedy_of

ACME, WRITER = PAIR
BELL = "bell-1"
TEXT = "Pump seven leaks"


@remedy_of(Code.OUTBOX_REFUSED, names=PAIR, setup=offline.with_outbox)
async def test_one_refused_write_is_retried_and_another_discarded(world):
    await offline.disconnect(world)
    ids = {}
    for key in ("colour", "size"):
        ids[key] = await write(world, WRITER, f"The laptop's {key}", key=key, if_absent=True)
        await write(world, ACME, f"The office's {key}", key=key)
    await offline.reconnect(world)
    remedy = await Remedy.of(world, WRITER, Code.OUTBOX_REFUSED)
    assert ids["size"][:8] in await remedy.run("hive outbox list")
    await remedy.run("hive outbox retry", ids["colour"], "--overwrite")
    await remedy.run("hive outbox discard", ids["size"])
    await remedy.clears()
    await offline.reconnect(world)
    assert (await world.call(ACME, "get", key="colour"))["text"] == "The laptop's colour"
    assert (await world.call(WRITER, "get", key="size"))["text"] == "The office's size"


@remedy_of(Code.WRITES_CUT_OFF, names=(*PAIR, BELL))
async def test_a_write_beyond_a_seal_is_restored(world):
    world.partition(WRITER, BELL)
    id = await write(world, WRITER, TEXT, namespace="commons", durability="quorum:2")
    await world.remove(WRITER)
    await world.stop(BELL)
    await world.call(ACME, "revoke", name=WRITER, reason="retired", wait_s=1)
    await world.settle()
    remedy = await Remedy.of(world, ACME, Code.WRITES_CUT_OFF)
    assert id[:8] in await remedy.run("hive cut-off list")
    await remedy.run("hive cut-off restore")
    await remedy.clears()
    assert TEXT in await texts(world, ACME)


@remedy_of(Code.WRITES_HELD, names=PAIR)
async def test_of_the_writes_under_a_dropped_policy_one_is_restored_and_one_dropped(world):
    await homes.back_up(world.machines[ACME])
    await propose(world, POLICY)
    kept = await write(world, WRITER, TEXT, **TRADES)
    mistake = await write(world, WRITER, "A mistake", **TRADES)
    await reset_alone(world)
    await world.restart(WRITER)
    remedy = await Remedy.of(world, WRITER, Code.WRITES_HELD)
    await propose(world, POLICY)
    await world.advance(40)
    assert kept[:8] in await remedy.run("hive cut-off list")
    await remedy.run("hive cut-off restore", ID=kept)
    await remedy.run("hive cut-off drop", "--yes", ID=mistake)
    await remedy.clears()
    assert await texts(world, WRITER) == [TEXT, "The remedy worked"]
