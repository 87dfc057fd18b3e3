"""After a restore or the loss of a voter, the command that the error names ends the refusal."""

import re

from tests.node.monitoring.federation.helpers import hint, restore


def test_a_restored_partner_writes_private_memories_while_the_founder_is_away(in_world):
    @in_world
    async def scenario(world):
        await world.stop("acme-1")
        await restore(world, "bell-1")
        name = re.search(r"`hive retire (\S+)`", await hint(world, "bell-1"))[1]
        await world.call("bell-1", "retire", name=name, accept_losses=True)
        assert await world.call("bell-1", "remember", text="accepted")
