"""Has the orderer confirm the coordinated keys that a read returns.

The life cycle leaves displaced versions out before a page is cut. A node can be behind the orderer,
though. The confirmation then updates what the life cycle knows, and the page is selected again.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.calls.results import UNCONFIRMED_KEYS
from hive.batches import batched
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.parts import is_adapter_namespace
from hive.memory.queries.filters import RecallFilter
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.key_order import PAGE_COUNT
from hive.node.coordination.requests import is_coordinated
from hive.node.coordination.table import KeyTable, key_of
from hive.protocol.commands import Recalled
from hive.wire.ids import DeltaId, Inception, RecordId

ATTEMPT_COUNT_MAX: Final = 4
SWEEP_AFTER_COUNT: Final = 2
"""After this many outdated pages in a row, all keys are checked."""


async def confirmed_ids(
    call: Call,
    namespaces: Sequence[str],
    wanted: RecallFilter,
    select: Callable[[], Awaitable[list[DeltaId]]],
) -> list[DeltaId]:
    """The result of `select`, which lists memories in these namespaces."""
    return await _confirmed(call, namespaces, wanted, select, lambda ids: ids)


async def confirmed_hits(
    call: Call,
    namespaces: Sequence[str],
    wanted: RecallFilter,
    rank: Callable[[], Awaitable[Recalled]],
) -> Recalled:
    def ids_of(answer: Recalled) -> list[DeltaId]:
        hits = (*answer.hits, *answer.rivals)
        return [each.delta.id for hit in hits for each in (hit.held, *hit.copies)]

    return await _confirmed(call, namespaces, wanted, rank, ids_of)


async def _confirmed[T](
    call: Call,
    namespaces: Sequence[str],
    wanted: RecallFilter,
    read: Callable[[], Awaitable[T]],
    ids_of: Callable[[T], list[DeltaId]],
) -> T:
    node, found = call.node, await read()
    if wanted.as_of_ms is not None or not node.key_order.orders_any(namespaces):
        return found
    for attempt in range(1, ATTEMPT_COUNT_MAX + 1):
        shown = list(filter(None, await paced_map(node.store.delta, ids_of(found))))
        await confirm_keys(call, shown)
        outdated = {
            each.delta.header.namespace
            for each in shown
            if each.delta.id in node.graph.displaced or each.delta.id in node.graph.uncommitted
        }
        if wanted.include_superseded or not outdated or attempt == ATTEMPT_COUNT_MAX:
            break
        if attempt == SWEEP_AFTER_COUNT:
            await node.key_order.sweep(min(outdated))
        found = await read()
    return found


async def confirm_keys(call: Call, versions: Iterable[Held]) -> list[tuple[Held, str, KeyTable]]:
    """Reads these versions' coordinated keys, or warns. Returns each with its key and table."""
    node, groups = call.node, dict[tuple[str, Inception | None], list[tuple[Held, str]]]()
    ordered = [each for each in versions if is_coordinated(node, each.delta.header.namespace)]
    for held in ordered:
        header = held.delta.header
        if (key := key_of(node, held)) is not None and not outbox.is_queued(node, held.delta.id):
            org = node.trust.org_of(RecordId(header.leaf))
            groups.setdefault((header.namespace, org), []).append((held, key))
    found = []
    for (namespace, org), group in groups.items():
        for page in batched(group, PAGE_COUNT):
            if table := await node.key_order.peek(namespace, [key for _, key in page], org):
                found += [(held, key, table) for held, key in page]
            elif not any(each.startswith(UNCONFIRMED_KEYS) for each in call.warnings):
                doubt = "so a memory shown as current may have been replaced"
                call.warnings.append(f"{UNCONFIRMED_KEYS} {namespace}, {doubt}")
    return found


async def judge_fetched(call: Call, deltas: Iterable[Delta]) -> tuple[set[bytes], set[bytes]]:
    """The uncommitted and the displaced ones among the versions that only other nodes store."""
    uncommitted, displaced = set[bytes](), set[bytes]()
    for held, key, table in await confirm_keys(call, (Held(0, x, State.LIVE) for x in deltas)):
        id, header, value = held.delta.id, held.delta.header, table.values[key]
        if not (id == value.id or call.node.store.has(id) or table.may_inherit(key, header)):
            (uncommitted if value.id in replaced_by(header) else displaced).add(id)
    return uncommitted, displaced


async def displaced_ids(call: Call, namespace: str, keys: Sequence[str]) -> list[DeltaId]:
    """All of this organisation's versions of those keys that another one replaced or removed.

    Without the orderer, it uses what this node has stored, and warns.
    """
    node, found, unconfirmed_count = call.node, list[DeltaId](), 0
    if len(node.access.holders.owners(namespace)) < 2 or is_adapter_namespace(namespace):
        return found
    for page in batched(keys, PAGE_COUNT):
        if not (table := (answered := await node.key_order.peek(namespace, page))):
            table = KeyTable(node, namespace)
            table.assume_lost(page)
            await table.resolve(node.graph.uncommitted.__contains__)
        lives = await node.lives.keyed(namespace, node.own.org, page, whole=True)
        for key, life in zip(page, lives, strict=True):
            value = table.values[key]
            if not (value.is_missing or (value.id and life.get(value.id))):
                found += life.stored_ids
            elif not answered:
                unconfirmed_count += 1
    if unconfirmed_count:
        call.warnings.append(
            f"{UNCONFIRMED_KEYS} {namespace}, so keys there ({unconfirmed_count:,}) move even if "
            "another organisation has replaced or removed them unknown to this node. If the old "
            "federation still runs, start this node with `hive up` before the move"
        )
    return found
