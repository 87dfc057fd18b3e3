"""Holds back the result of a write until it meets its durability class.

A retry that finds its write already stored also waits for receipts, under the policy now in force.
Which ids it waits for:

- `once`; an upsert, update or entity that changes nothing; a repeated signed commit: the ids that
  it returns.
- An `Idempotency-Key` whose first request succeeded: the saved ids, if the saved receipts lack a
  class that the policy now requires.
- A forget or a restore that finds nothing left to do: the agent's newest forget or re-issued entry
  among its last 256 writes, in each of up to 64 recently written namespaces under the prefix.
- A move: every moved entry, before the old store is deleted.

On a holder, `hive policy pending ID` lists an approved write's ids while they are among the
author's last 256 writes, and `hive wait` returns their receipts.

The HTTP status of "stored, not yet durable" is 409 and not 5xx, because proxies repeat such
requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from heapq import nlargest
from itertools import compress
from typing import Annotated, Any, Final, cast

import trio

from hive.api import outbox
from hive.api.calls.admission import require_repeatable
from hive.api.calls.arguments import DURABILITY_TIMEOUT_S, ITEM_COUNT_MAX, Durability, Id, Timeout
from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.api.calls.operation import Cost, Operation, operation
from hive.api.calls.results import Receipts, WrittenIds
from hive.api.calls.schema import Range
from hive.errors import NotYetDurable
from hive.memory.deltas.delta import ACTION_OF, Header, Kind
from hive.memory.deltas.log import Head, Held, State
from hive.memory.proofs.storage_receipts import DurabilityProof
from hive.node.concurrency.pacing import paced_map
from hive.node.monitoring.writes import describe_holders
from hive.node.presentation.views import View
from hive.protocol.commands import Declined
from hive.protocol.durability.commands import AwaitDurable, Durable, NotDurable
from hive.protocol.refusals import DURABILITY_NOT_MET, Refusal
from hive.trust.capability import FORGET_OWN, covers_namespace
from hive.trust.records import chain_digest
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId

RECENT_DELTA_COUNT: Final = 256
RECENT_LOG_COUNT: Final = 64


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def wait_durable(
    call: Call,
    ids: Annotated[Sequence[Id], Range(1, ITEM_COUNT_MAX)],
    durability: Durability = "",
    timeout_s: Timeout = DURABILITY_TIMEOUT_S,
) -> WrittenIds:
    """Wait until stored writes meet their durability class, and return the storage receipts."""
    call.require_durability(durability, timeout_s)
    found = await paced_map(lambda id: call.find(id, or_own=True), ids)
    call.node.driver.followers.confirm([held.row for held in found])
    receipts = await _collect(call, found)
    return {"ids": [each.delta.id.hex() for each in found], "durability": receipts}


async def conclude_write(call: Call, operation: Operation, result: View) -> View:
    """Applies the policy and the durability class to everything that a result acknowledges.

    That includes what a retry found already written. It runs after the handler, so no lock is held
    during the wait. Raises `Refused` or `NotYetDurable`.
    """
    if result.get("dry_run") or not (operation.is_write or call.stored or call.repeated):
        return result
    if call.unconfirmed:
        stored = await paced_map(call.require_stored, dict.fromkeys(call.stored))
        raise _not_yet_durable(call, stored, call.unconfirmed)
    queued = outbox.queued_writes(call.node)
    if call.queued or (queued and any(id in queued for id in acknowledged_ids(result))):
        await await_durable(call, call.stored)
        warnings = [outbox.QUEUED_WARNING, *result.get("warnings", ())]
        return {**result, "queued": True, "warnings": warnings}
    prepared = call.caller.preparation.deltas if call.caller.preparation else {}
    if operation.is_write and not (call.stored or prepared):
        await require_still_allowed(call, operation, result)
        if operation.needs & FORGET_OWN and not acknowledged_ids(result):
            prefix = next(iter(call.checked_destinations), call.scope.name)
            call.repeated += await recent_writes(call, prefix, lambda x: x.kind == Kind.FORGET)
    if not (call.repeated or call.may_need_receipts):
        return result
    if not prepared:
        return await acknowledge(call, result)
    try:  # `signing_commit` waits only for the new deltas
        await await_durable(call, [id for id in acknowledged_ids(result) if id not in prepared])
    except NotYetDurable as error:
        detail = f"an unchanged item is {error}; nothing new was written"
        raise refused(Declined(Refusal(DURABILITY_NOT_MET, detail))) from None
    return result


def acknowledged_ids(result: Mapping[str, Any]) -> list[DeltaId]:
    """The writes that the result of a write operation names."""
    named = [result["id"]] if "id" in result else result.get("ids", ())
    forgets = (each["id"] for each in result.get("forgets", ()))
    return [DeltaId(bytes.fromhex(each)) for each in (*named, *forgets)]


async def require_still_allowed(call: Call, operation: Operation, result: View) -> set[str]:
    """Raises `Refused` if a retry's writes would be refused now. Returns their namespaces."""
    kinds = [kind for kind, action in ACTION_OF.items() if action & operation.needs]
    found = await paced_map(call.require_stored, acknowledged_ids(result))
    places = dict.fromkeys((x.delta.header.namespace, x.delta.header.kind) for x in found)
    for namespace, kind in places:
        is_own_kind = kind == Kind.SUPERSEDE or not kinds  # an upsert, or a commit of any kind
        require_repeatable(call, namespace, [*kinds, kind] if is_own_kind else kinds)
    return {namespace for namespace, _ in places}


async def recent_writes(
    call: Call, prefix: str, matches: Callable[[Header], object]
) -> list[DeltaId]:
    """The newest matching delta in each of the agent's recent logs that need receipts.

    A repeated forget or restore finds nothing left to do, and waits for these instead. A holder
    stores a log in order, so its receipt for one delta covers the earlier ones.
    """
    node = call.node
    task = call.caller.task
    writers = node.own_writers()

    def is_due(head: Head) -> bool:
        name = head.namespace
        is_inside = covers_namespace(prefix, name) and covers_namespace(
            task.prefix if task else "", name
        )
        is_own = is_inside and head.writer in writers
        return is_own and bool(node.writes.durability_classes(name, call.durability))

    def newest(head: Head) -> DeltaId | None:
        first = max(1, head.sequence - RECENT_DELTA_COUNT + 1)
        for held in reversed(node.store.chain_slice(head.chain, first, RECENT_DELTA_COUNT)):
            if held.state is not State.VOID and matches(held.delta.header):
                return held.delta.id
        return None

    if prefix:
        names = node.store.namespaces(prefix)
        logs = (chain_digest(call.agent, writer, name) for name in names for writer in writers)
        heads = list(filter(None, await paced_map(node.store.head, logs)))
    else:
        heads = list(await trio.to_thread.run_sync(node.store.heads_of, call.agent))
    due = compress(heads, await paced_map(is_due, heads))
    recent = nlargest(RECENT_LOG_COUNT, due, key=lambda head: head.hlc)
    return list(filter(None, await paced_map(newest, recent)))


async def acknowledge(call: Call, result: View) -> View:
    """Adds receipts to the result of a write operation; raises `NotYetDurable`."""
    receipts = await await_durable(call, [*call.stored, *call.repeated, *acknowledged_ids(result)])
    return {**result, "durability": receipts} if receipts else result


async def await_durable(call: Call, ids: Iterable[DeltaId]) -> list[Receipts]:
    """Waits for those of the writes whose class is above `local`; raises `NotYetDurable`."""
    due = [
        held
        for held in await paced_map(call.require_stored, dict.fromkeys(ids))
        if call.node.writes.durability_classes(held.delta.header.namespace, call.durability)
    ]
    return await _collect(call, due)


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
        records = call.node.writes.signer_records(
            tuple(x.receipt.node_record for x in answer.receipts)
        )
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
