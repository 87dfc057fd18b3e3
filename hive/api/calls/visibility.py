"""Read-your-writes: holds a read back until this node has the writes named in `must_see`.

A node stores each log in order, so one write stands for the earlier writes of its log. The indexes
catch up with the store before they answer.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import trio

from hive.api import outbox
from hive.api.calls.call import Call
from hive.errors import NotFound, NotYetReplicated
from hive.memory.namespaces import is_namespace
from hive.node.concurrency.pacing import paced_map
from hive.protocol.commands import Subscribe

STOP_CHECK_S: Final = 1.0
"""How soon a waiting read notices that the node stops."""


async def await_writes(call: Call, ids: Sequence[str], prefix: str, timeout_s: float) -> None:
    """Raises `NotYetReplicated` on timeout. A write that the caller may not read counts as absent.

    Like a recall, the wait makes the node replicate the prefix of the read.
    """
    deadline = trio.current_time() + timeout_s
    missing = await _missing(call, ids)
    if missing and is_namespace(prefix):
        with suppress(NotFound):  # the operator of a node without an agent
            call.node.driver.tell(Subscribe(call.agent, prefix))
    while missing:
        if trio.current_time() >= deadline or call.node.stop.is_set() or not call.node.address:
            others = f" and {len(missing) - 1:,} more" if missing[1:] else ""
            raise NotYetReplicated(
                f"this node has not received the write {missing[0][:16]}{others}",
                hint="try again, or ask the node that took the write; this node must be running "
                "and hold the namespace, and the agent must be allowed to read it",
            )
        has_arrived = partial(_has_arrived, call, missing[0])
        check_at = min(deadline, trio.current_time() + STOP_CHECK_S)
        if await call.node.driver.followers.committed.until(has_arrived, check_at):
            missing = await _missing(call, missing)


async def _missing(call: Call, ids: Sequence[str]) -> list[str]:
    arrived = await paced_map(partial(_has_arrived, call), ids)
    return [id for id, has_arrived in zip(ids, arrived, strict=True) if not has_arrived]


def _has_arrived(call: Call, id: str) -> bool:
    """A header can arrive before its body. An erased memory has no body to wait for."""
    queued = outbox.queued_writes(call.node).values()
    if any(x.id.hex().startswith(id.lower()) and x.write.author == call.agent for x in queued):
        return True
    try:
        held = call.find(id, or_own=True)
    except NotFound:
        return False
    call.node.driver.followers.confirm([held.row])  # a plain recall must not skip it
    return bool(held.delta.body) or call.node.render.log_entry(held)["state"] != "missing"
