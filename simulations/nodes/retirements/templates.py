"""Sets up a federation with a root of two in three, for `run_world`."""

from __future__ import annotations

from typing import Final

from ..world import World

FIRSTS: Final = ("acme-1", "bell-1", "cora-1")


async def share_root_and_votes(world: World) -> None:
    drafted = await world.call("acme-1", "governance_draft", action="voters", voters=FIRSTS)
    await world.call("acme-1", "governance_apply", charter=drafted["charter"])
    await world.settle()
    for name in reversed(FIRSTS):
        await world.call(name, "org_holders", holders=["acme", "bell", "cora"], threshold=2)


async def set_policy(world: World, namespace: str, rules: str) -> None:
    source = f'namespace = "{namespace}"\n{rules}'
    proposed = await world.call("acme-1", "policy_propose", source=source, approve=True)
    for _ in range(120):
        await world.advance(0.5)
        if (await world.call("acme-1", "policy_action", id=proposed["id"]))["state"] == "active":
            return
    raise AssertionError(f"the policy of {namespace} did not become active")
