"""Adds the caller's queued memories to recalls and listings."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

import trio

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.cut_off.lookup import passing
from hive.api.reach.recall import with_vectors
from hive.memory.deltas.log import Held
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.ranking import Candidate
from hive.protocol.commands import Hit, Recall, Recalled
from hive.search.backend import Query
from hive.search.entries import entry_of
from hive.search.merging import merge
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId, RecordId


def hidden_ids(call: Call, wanted: RecallFilter) -> set[bytes]:
    """The stored versions that queued writes replace or forget."""
    shows_replaced = wanted.include_superseded or wanted.as_of_ms is not None
    if (overlay := call.overlay) is None:
        return set()
    # A write that is sent during the read must not appear twice.
    sent = filter(None, map(call.node.outbox.sent_as, overlay.writes))
    return overlay.hidden(shows_replaced).union(each.delta.id for each in sent)


def _queued(call: Call, prefix: str, wanted: RecallFilter) -> list[Held]:
    if call.overlay is None or wanted.as_of_ms is not None:
        return []
    found = call.overlay.memories(wanted.include_superseded)
    return [each for each in found if covers_namespace(prefix, each.delta.header.namespace)]


async def listed_with_queued(
    call: Call,
    stored: Sequence[DeltaId],
    prefix: str,
    wanted: RecallFilter,
    before: tuple[int, bytes] | None,
) -> list[DeltaId]:
    """A page of stored ids with the outbox applied, newest first."""
    queued, hidden = _queued(call, prefix, wanted), hidden_ids(call, wanted)
    matching = await passing(call, queued, replace(wanted, include_superseded=True))
    found = await paced_map(call.get, [id for id in (*stored, *matching) if id not in hidden])
    positions = {(each.delta.header.hlc, each.delta.id) for each in found if each}
    return [x[1] for x in sorted(positions, reverse=True) if before is None or x < before]


async def queued_keys(call: Call, namespace: str, wanted: RecallFilter) -> list[str]:
    """The keys of the matching queued memories in exactly this namespace."""
    queued = [x for x in _queued(call, namespace, wanted) if x.delta.header.namespace == namespace]
    ids = await passing(call, queued, replace(wanted, include_superseded=True)) if queued else ()
    contents = (each.content for each in filter(None, map(call.in_outbox, ids)))
    return [each.key for each in contents if each and each.key is not None]


async def recalled_with_queued(call: Call, stored: Recalled, asked: Recall) -> Recalled:
    """Ranks the queued memories among the stored hits, which keep their order and scores."""
    hidden = hidden_ids(call, asked.filter)
    hits = [hit for each in stored.hits if (hit := _without(each, hidden))][: asked.count]
    queued = _queued(call, asked.prefix, asked.filter) if asked.text.strip() else []
    # A recall runs as an agent, also for the operator.
    own = {bytes(x.delta.id): x for x in queued if x.delta.header.author == asked.agent}
    merged, rest = list[Hit](), list(hits)
    for each in await _ranked(call, asked, [*own.values(), *(x.held for x in hits)]) if own else ():
        if held := own.get(each.delta_id):
            score = max(each.score, rest[0].score) if rest else each.score
            score = min(score, merged[-1].score) if merged else score
            merged.append(Hit(held, score, each.is_strong, (), 0))
        else:
            merged.append(rest.pop(0))
    is_exact = stored.is_exact and not (own or hidden)
    return replace(stored, hits=(*merged, *rest)[: asked.count], is_exact=is_exact)


def _without(hit: Hit, hidden: set[bytes]) -> Hit | None:
    """If the hit itself is hidden, one of its duplicates takes its place."""
    kept = [each for each in (hit.held, *hit.copies) if each.delta.id not in hidden]
    count = hit.copy_count + len(kept) - len(hit.copies) - 1
    return Hit(kept[0], hit.score, hit.is_strong, tuple(kept[1:]), count) if kept else None


async def _ranked(call: Call, asked: Recall, memories: Sequence[Held]) -> list[Candidate]:
    node = call.node

    def org_of(leaf: bytes) -> bytes:
        return node.trust.org_of(RecordId(leaf)) or node.own.org

    entries = await paced_map(lambda held: entry_of(held, org_of), memories)
    query, lists, _ = await with_vectors(
        call,
        Query(
            asked.text, (), asked.count, False, asked.filter, asked.is_keyword, False, call.now_ms
        ),
        [[each] for each in entries if each],
        {each.delta.id: each for each in memories},
    )

    def rank() -> list[Candidate]:
        with closing(node.empty_index()) as index:
            return merge(index, lists, query)

    return await trio.to_thread.run_sync(rank)
