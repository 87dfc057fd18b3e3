"""Set-ups of a federation with a coordinated namespace, for `run_world`."""

from __future__ import annotations

from typing import Final

from ..world import World

NAMESPACE: Final = "commons/tasks"
VOTERS: Final = ("acme-1", "bell-1", "cora-1")


async def coordinate(world: World) -> None:
    """Declares `NAMESPACE` coordinated."""
    source = f'namespace = "{NAMESPACE}"\ncoordinated = true'
    action = await world.call(VOTERS[0], "policy_propose", source=source, approve=True)
    for node in VOTERS[1:]:
        if action["state"] == "pending":
            action = await world.call(node, "policy_approve", id=action["id"])


async def coordinate_with_three_voters(world: World) -> None:
    drafted = await world.call(VOTERS[0], "governance_draft", action="voters", voters=VOTERS)
    await world.call(VOTERS[0], "governance_apply", charter=drafted["charter"])
    await world.advance(5)
    await coordinate(world)
