"""The remedy for a memory that only another organisation has erased."""

from dataclasses import replace

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import SALT_BYTES, ForgetBody
from hive.memory.deltas.delta import Kind
from hive.node.reporting.findings import Code
from hive.protocol.commands import Author
from hive.protocol.ports import PutForget
from tests.support.node.remedies import Remedy, findings_of, remedy_of

ACME = "acme-1"
BELL = "bell-1"


@remedy_of(Code.DISPUTED_FORGET, names=(ACME, BELL), is_governed=False)
async def test_the_owner_forgets_a_memory_that_a_partner_erased_under_protocol_4(world):
    memory = await world.call(ACME, "remember", text="Pump seven leaks", namespace="commons")
    target = bytes.fromhex(memory["id"])
    await world.settle()
    await erase_as_protocol_4(world, target)
    remedy = await Remedy.of(world, ACME, Code.DISPUTED_FORGET)
    (finding,) = await findings_of(world, ACME, Code.DISPUTED_FORGET)
    await remedy.run("hive forget", finding["detail"], "--yes")
    await remedy.clears(namespace="commons")
    await world.settle()


async def erase_as_protocol_4(world, target):
    """That protocol did not record whose forget it was. Today's API refuses such a forget."""
    node = world.node(BELL)
    agent = node.agents.find("me")
    draft = Draft(Kind.FORGET, ForgetBody(bytes(SALT_BYTES), (target,), "outdated"))
    await node.driver.ask(Author(agent, "commons", (draft,)))
    await world.advance(1)
    (forget,) = node.store.forgets_of(target)
    node.store.apply([PutForget(replace(forget, org=b""))])
    await world.stop(BELL)
    await world.restart(BELL)
