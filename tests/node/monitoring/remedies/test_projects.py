"""The remedies for a project whose sharing is paused."""

import os
from pathlib import Path

from hive.node.projects.repositories import repository_of
from hive.node.reporting.findings import Code
from tests.support.hosts.repositories import repository
from tests.support.hosts.team import PAIR, Clone, come_to_rest
from tests.support.node.remedies import Remedy, remedy_of

on_two_laptops = remedy_of(Code.SHARING_PAUSED, names=PAIR, is_governed=False)


async def restore_a_sharing_laptop(world):
    """Returns the remedy, the restored laptop's clone and its partner's."""
    ann, bob = (Clone(world, node) for node in PAIR)
    os.chdir(repository(Path("shop"), origin="https://example.com/shop.git"))
    ann.repository = repository_of(".").as_argument()
    await ann.share_with(bob)
    await ann.back_up()
    await ann.restore(lost_disk=True)
    await come_to_rest(world)
    await ann.store("Pump seven leaks")
    return await Remedy.of(world, ann.node, Code.SHARING_PAUSED), ann, bob


@on_two_laptops
async def test_a_restored_laptop_resumes_sharing(world):
    remedy, _, bob = await restore_a_sharing_laptop(world)
    await remedy.run("hive mcp share --namespace", "--yes")
    await remedy.clears()
    await bob.gets("Pump seven leaks")


@on_two_laptops
async def test_a_restored_laptop_keeps_its_project_private(world):
    remedy, ann, bob = await restore_a_sharing_laptop(world)
    await remedy.run("hive mcp share --undo")
    await remedy.clears()
    await come_to_rest(world)
    assert "Pump seven leaks" in await ann.seen()
    assert await bob.seen() == []
