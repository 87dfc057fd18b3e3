"""Confirms a clock jump, or unblocks a node that wrote while its clock was ahead.

Timestamps never decrease within a log, and rewriting its end would be a fork. But a log belongs to
one writer node, so under a new node identity every agent starts new logs and the old ones stay.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypedDict

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.errors import StateError, StoreError, TransportError
from hive.federation.file import holds_root
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.log import Head, Held
from hive.node import clocks
from hive.node.identity.restore import take_new_identity
from hive.node.issuer.standby import STANDBY_META
from hive.node.monitoring.writes import logs_ahead
from hive.node.node import Node
from hive.node.presentation import views
from hive.protocol.commands import Done
from hive.protocol.recovery.clock_check import ConfirmClock
from hive.wire.clock import Hlc, hlc_wall_ms, is_too_far_ahead


class ClockJump(TypedDict):
    """The wall clock, and how far it was from the confirmed time before the call."""

    now_ms: int
    jump_ms: int


@operation(destructive=True, cost=Cost.STORE)
async def confirm_clock(call: Call, dry_run: bool = False) -> ClockJump:
    """State that this node's clock is right after a jump, so that what has expired is erased."""
    jump_ms, _ = call.node.retention.clock_jump()
    if jump_ms and not dry_run and not isinstance(await call.node.driver.ask(ConfirmClock()), Done):
        raise StoreError("the confirmation could not be stored", hint="run `hive doctor`")
    return {"now_ms": call.now_ms, "jump_ms": jump_ms}


@operation(destructive=True, cost=Cost.STORE)
async def resume_writes(call: Call, dry_run: bool = False) -> views.View:
    """Give a stopped node a new identity if its logs end in the future. Reopen it afterwards."""
    node, heads = call.node, logs_ahead(call.node)
    electorate = node.governance.status().configuration.electorate
    is_voter = call.node.own.peer in electorate
    bodies = (views.body_of(held.delta) for head in heads for held in _future_deltas(node, head))
    report = {
        "namespaces": sorted({head.namespace for head in heads}),
        "latest_write_ms": max((hlc_wall_ms(head.hlc) for head in heads), default=0),
        "forgotten": [id.hex() for b in bodies if isinstance(b, ForgetBody) for id in b.targets],
        "old_identity": call.node.own.inception.hex(),
        "is_voter": is_voter,
        "uses_postgres": node.storage.postgres is not None,
        "holds_root": holds_root(node.trust, node.keyring),
        "is_primary_issuer": node.identity.issuer_service.is_open
        and not node.store.meta(STANDBY_META),
    }
    if not heads:
        return report
    if is_voter and len(electorate) > 1:
        raise StateError(
            f"node {call.node.own.name} is a voter, and its new identity could not vote",
            hint="remove it with `hive governance voters --voter NODE`, and add it back afterwards",
        )
    if node.address:
        raise StateError("the node is running", hint="stop it first: `hive down`")
    if dry_run:
        return report
    if not await take_new_identity(node, is_online=True):
        raise TransportError(
            f"no issuer granted node {call.node.own.name} a new identity",
            hint="check this machine's clock, that the node with your organisation's issuer key "
            "is running, and that the organisation's node quota has room",
        )
    node.is_copy = True  # this process has lost its key, so it must not write
    return report


def _future_deltas(node: Node, head: Head) -> Iterator[Held]:
    wall_us = clocks.read().wall_us
    for sequence in range(head.sequence, 0, -1):
        for held in node.store.chain_slice(head.chain, sequence, 1):
            if not is_too_far_ahead(Hlc(held.delta.header.hlc), wall_us):
                return
            yield held
