"""Holds back the result of a write until it meets its durability class."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, cast

import trio

from hive.api.arguments import DURABILITY_TIMEOUT_S, ITEM_COUNT_MAX, Durability, Id, Timeout
from hive.api.call import Call
from hive.api.operation import operation
from hive.api.pacing import paced_map
from hive.api.results import Receipts, WrittenIds
from hive.api.schema import Range
from hive.errors import NotYetDurable
from hive.memory.bundle import needed_records
from hive.memory.log import Held
from hive.memory.storage_receipts import DurabilityProof
from hive.node.monitoring.writes import describe_holders
from hive.node.views import View
from hive.protocol.durability.commands import AwaitDurable, Durable, NotDurable
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId


@operation(agents=True, read_only=True)
async def wait_durable(
    call: Call,
    ids: Annotated[Sequence[Id], Range(1, ITEM_COUNT_MAX)],
    durability: Durability = "",
    timeout_s: Timeout = DURABILITY_TIMEOUT_S,
) -> WrittenIds:
    """Wait until stored writes meet their durability class, and return the storage receipts."""
    call.require_durability(durability, timeout_s)
    found = await paced_map(lambda id: call.find(id, or_own=True), ids)
    receipts = await _collect(call, found)
    return {"ids": [each.delta.id.hex() for each in found], "durability": receipts}


async def acknowledge(call: Call, result: View) -> View:
    """Adds receipts to the result of a write operation; raises `NotYetDurable`.

    It runs after the handler, so no lock is held during the wait. Ids that an idempotent retry
    returned without writing them must be durable too.
    """
    named = [result["id"]] if "id" in result else result.get("ids", ())
    ids = dict.fromkeys([*call.stored, *(DeltaId(bytes.fromhex(each)) for each in named)])
    due = [
        held
        for held in await paced_map(call.require_stored, ids)
        if call.node.writes.durability_classes(held.delta.header.namespace, call.durability)
    ]
    return {**result, "durability": await _collect(call, due)} if due else result


async def _collect(call: Call, deltas: Sequence[Held]) -> list[Receipts]:
    by_namespace: dict[str, dict[DeltaId, None]] = {}
    for held in deltas:
        by_namespace.setdefault(held.delta.header.namespace, {})[held.delta.id] = None
    trust, deadline, views = call.node.trust, trio.current_time() + call.timeout_s, []
    for namespace, unique in by_namespace.items():
        ids, left_us = tuple(unique), int((deadline - trio.current_time()) * SECOND_US)
        answer = await call.node.driver.ask(
            AwaitDurable(namespace, ids, call.durability, left_us, ids[0] in call.stored)
        )
        if isinstance(answer, NotDurable):
            holders = describe_holders(call.node, namespace)
            raise _not_yet_durable(call, deltas, f"{answer.reason}; {holders}")
        assert isinstance(answer, Durable)
        signers = (each.receipt.node_record for each in answer.receipts)
        records = needed_records(trust, signers, call.node.store.record)
        proof = DurabilityProof(namespace, answer.classes, ids, answer.receipts, records)
        views.append(cast("Receipts", proof.to_view(trust)))
    return views


def _not_yet_durable(call: Call, deltas: Iterable[Held], reason: str) -> NotYetDurable:
    ids = [each.delta.id.hex() for each in deltas]
    named = ids[0] + (f" and {len(ids) - 1:,} more" if ids[1:] else "")
    words = "ID..." if ids[1:] else ids[0][:16]
    words += f" --durability {call.durability}" if call.durability else ""
    first = "replication continues" if call.node.address else "start the node with `hive up`"
    return NotYetDurable(
        f"stored, not yet durable: {named} ({reason})",
        hint=f"{first}; wait again with `hive wait {words}` (`wait_durable`), or repeat a "
        "`remember` with --once",
        ids=ids,
    )
