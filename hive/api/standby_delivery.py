"""Waits until the standbys have a restriction, and warns of those that do not."""

from __future__ import annotations

from hive.api.calls.call import Call
from hive.node.concurrency import turns


async def deliver_to_standbys(call: Call, kind: str, effect: str = "") -> list[str]:
    """Returns the standbys that were not reached. `effect` says what that means for the user."""
    standbys = call.node.standbys
    if not standbys.members():
        return []
    # A running node has already queued its changes.
    keys = [] if call.node.address else [row.key for row in standbys.kinds[kind].rows()]
    with turns.waiting():
        unreached = await standbys.deliver(kind, keys)
    warning = f"not reached: {', '.join(unreached)}. Until the next contact, {effect}"
    if unreached and effect and warning not in call.warnings:
        call.warnings.append(warning)
    return unreached
