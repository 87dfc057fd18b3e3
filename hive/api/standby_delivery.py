"""Waits until the standbys have a restriction, and warns of those that do not."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from hive.api.calls.call import Call
from hive.errors import NotFound, StoreError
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


def not_stored(
    call: Call, change: str, failure: StoreError, unreached: Sequence[str], list_command: str
) -> StoreError:
    """The error of a restriction that is in force, although this node could not store it."""
    facts = [f"the {change} is not stored on this node: {failure}"]
    if call.node.address:
        facts.append("It is in force here, and the node retries the write for as long as it runs")
    members = (member.name for member in call.node.standbys.members())
    if reached := [name for name in members if name not in unreached]:
        facts.append(f"Stored on: {', '.join(reached)}")
    if unreached:
        facts.append(f"Not reached: {', '.join(unreached)}")
    hint = f"{failure.hint}; then repeat this command if `{list_command}` still shows it"
    return StoreError(". ".join(facts), hint=hint)


async def find_with_standbys[T](call: Call, find: Callable[[], Awaitable[T]]) -> T:
    """Repeats `find` with the standbys' state if it raises `NotFound`.

    The final error names the standbys that were not reached, because they may have the item.
    """
    standbys = call.node.standbys
    await standbys.settled()
    try:
        return await find()
    except NotFound:
        if not standbys.members():
            raise
    names = ", ".join(await standbys.catch_up())
    try:
        return await find()
    except NotFound as error:
        if not names:
            raise
        hint = f"if it was made on {names}, repeat this command there"
        raise NotFound(f"{error} here, and {names} was not reached", hint=hint) from None
