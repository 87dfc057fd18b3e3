"""Federation-wide recall: gathers each node's best memories and ranks them again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import trio

from hive.api.calls.call import Call
from hive.api.calls.results import ReachReport
from hive.api.reach.gathering import Gathering
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Version, keeps_text_of, version_of, without_displaced
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.protocol.commands import Recall, Recalled
from hive.protocol.reach.kinds import WhereQuestion
from hive.protocol.recall import select_hits
from hive.search.backend import EXTRA_COUNT_MAX, Entry, Query, Role
from hive.search.entries import entry_of
from hive.search.merging import depth_for, merged_page
from hive.wire.ids import RecordId


def _retargeted(entry: Entry, edits: Sequence[Version]) -> Entry:
    """Points an invalidation at the hit that has its target's text, so that it ranks as ended."""
    row = entry.attributes
    for each in edits if row.role is Role.INVALIDATE else ():
        if keeps_text_of(each, row.target):
            return replace(entry, attributes=replace(row, target=each.id))
    return entry


async def recall_everywhere(
    call: Call, command: Recall, timeout_s: float
) -> tuple[Recalled, ReachReport]:
    text, filter, is_keyword = command.text, command.filter, command.is_keyword
    is_exact = command.is_exact
    depth = depth_for(command.count, is_exact=is_exact)
    question = WhereQuestion.of(text, depth, filter, is_exact=is_exact, is_keyword=is_keyword)
    gathering = Gathering(call, command.prefix, timeout_s)
    held: dict[bytes, Held] = {}
    lists: list[list[Entry]] = []
    for findings in await gathering.ask(question):
        deltas = findings.deltas[: depth + EXTRA_COUNT_MAX]
        # A holder may not know yet that a version was displaced.
        left_out = without_displaced(filter, call.node.graph.displaced).corrections.left_out(filter)
        some = [Held(0, delta, State.LIVE) for delta in deltas if delta.id not in left_out]
        held.update((each.delta.id, each) for each in some)
        entries = await paced_map(
            lambda each: entry_of(each, lambda leaf: call.node.trust.org_of(RecordId(leaf))), some
        )
        updates = [each for each in deltas if each.header.kind == Kind.SUPERSEDE]
        edits = await paced_map(lambda each: version_of(each, views.body_of(each)), updates)
        lists.append([_retargeted(entry, edits) for entry in entries if entry])
    query = Query(text, (), command.count, False, filter, is_keyword, command.folds, command.now_ms)
    query, lists, warning = await call.memories.with_vectors(query, lists, held)
    reranker = call.node.indexer.reranker_for(replace(query, is_exact=command.is_exact))
    page = await trio.to_thread.run_sync(
        lambda: merged_page(call.node.empty_index(), lists, query, reranker)
    )
    hits, rivals = (select_hits(each, held, len(each)) for each in (page.hits, page.rivals))
    names = {*gathering.local_namespaces, *(each.delta.header.namespace for each in held.values())}
    return Recalled(hits, tuple(sorted(names)), False, warning, rivals), gathering.report()
