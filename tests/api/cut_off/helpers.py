"""Helpers that several test files of this package use."""

from simulations.nodes import homes

POLICY = 'namespace = "acme/trades"\ndurability = "quorum:2"'


async def texts(world, node):
    return sorted(memory["text"] for memory in (await world.call(node, "list"))["memories"])


async def write(world, node, text, **options):
    return (await world.call(node, "remember", text=text, **options))["id"]


async def reset(world):
    drafted = await world.call("acme-1", "governance_draft", action="reset")
    await world.call("acme-1", "governance_apply", charter=drafted["charter"])
    return drafted


TRADES = {"namespace": "acme/trades"}
PAIR = ("acme-1", "acme-2")


async def propose(world, source):
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.advance(5)


async def reset_alone(world):
    """The voter is restored from its last backup, and resets the log while acme-2 is away."""
    former = world.node("acme-1").own.inception.hex()
    await world.stop("acme-2")
    await homes.lose_disk(world.machines["acme-1"])
    await world.restart("acme-1")
    assert "acme-2" in str((await reset(world))["warnings"])
    await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
    await world.call("acme-1", "confirm_revocations")


async def restore_all(world, expected):
    for node in PAIR:
        await world.call(node, "cut_off_restore", all=True)
        await world.settle()
        assert [await texts(world, holder) for holder in PAIR] == [expected, expected]
