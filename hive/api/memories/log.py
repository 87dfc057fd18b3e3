"""Operations on the signed log itself: single deltas, the newest entries and the change feed."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Annotated, Any, Final, NotRequired, TypedDict, cast

import trio

from hive.api.calls.arguments import Cursor, Id, Prefix, require_namespace
from hive.api.calls.call import Call
from hive.api.calls.cursors import issuing_founder, open_cursor
from hive.api.calls.drafts import question
from hive.api.calls.filters import parse_filter
from hive.api.calls.operation import Cost, operation
from hive.api.calls.readable import FEW_COUNT, ReadableNamespaces
from hive.api.calls.results import Changes, Entry, Provenance, Warned
from hive.api.calls.schema import Range
from hive.api.graph.evidence import revocation_reason
from hive.api.reach.arguments import Reach
from hive.api.watches.entries import entry
from hive.api.watches.feed import Feed, Position
from hive.api.watches.feed_filter import FeedFilter
from hive.api.watches.topic import Topic
from hive.errors import ConfigError
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.trust.capability import RECALL

LOG_COUNT_MAX: Final = 10_000
WAIT_S_MAX: Final = 60


class UsedCapability(TypedDict):
    """A capability in the author's record that covered a write. No regions means everywhere."""

    prefix: str
    actions: list[str]
    regions: list[str]
    assertions: list[str]


class Origin(TypedDict):
    """A delta that a restored or moved copy replaces."""

    id: str
    signed_at_ms: int


class Shown(Provenance):
    """Everything known about one delta."""

    id: str
    kind: str
    state: str
    namespace: str
    sequence: int
    previous: str
    parents: list[str]
    origins: NotRequired[list[Origin]]
    epochs: list[int]
    residency: list[str]
    blinded_id: NotRequired[str]
    body: dict[str, Any]
    forgotten_by: list[str]
    author_revoked: NotRequired[Annotated[str, "Why the key that signed it was revoked later."]]
    cluster: Annotated[str, "The cluster of the node that admitted it."]
    capabilities: list[UsedCapability]


class Fork(TypedDict):
    """Two deltas that one author signed for the same position."""

    author: str
    author_name: str
    org_name: str
    namespace: str
    sequence: int
    first: str
    second: str
    kind: str


class Log(Warned):
    """Entries, newest first, and proven forks."""

    entries: list[Entry]
    forks: list[Fork]
    healed_forks: list[Fork]


@operation(agents=True, read_only=True, needs=RECALL, cost=Cost.ANSWER)
async def show(call: Call, id: Id) -> Shown:
    """Show one delta of any kind with its header, receipt and trust chain."""
    await call.node.graph.await_expired_versions()
    held = call.find(id)
    shown = cast("Shown", call.node.render.delta(held))
    if reason := revocation_reason(call, held, call.now_ms):
        shown["author_revoked"] = reason
    return shown


@operation(agents=True, read_only=True, needs=RECALL, cost=Cost.ANSWER)
async def log(
    call: Call,
    namespace: Prefix | None = None,
    author: Annotated[str | None, "Only agents with this name or hex inception."] = None,
    count: Annotated[int, Range(1, LOG_COUNT_MAX)] = 50,
    before: Annotated[str, "Only deltas older than the one with this id."] = "",
) -> Log:
    """List the newest deltas of all kinds, and every proven fork."""
    readable, store = ReadableNamespaces(call, namespace or ""), call.node.store
    wanted = views.authors(call.node.trust, author) if author else None
    older = call.find(before) if before else None
    await call.node.graph.await_expired_versions()
    found = await readable.newest(
        lambda names: trio.to_thread.run_sync(views.newest_in, store, names, wanted, count, older),
        lambda size: trio.to_thread.run_sync(call.shared.log_recency.newest, size),
        lambda held: held.delta.header.hlc,
        count,
    )
    return {
        "entries": await paced_map(lambda held: entry(call, held), found),
        "forks": [
            cast("Fork", call.node.render.fork(proof))
            for proof in call.node.history.forks()
            if call.may_read(proof.first.header.namespace)
        ],
        "healed_forks": [
            cast("Fork", call.node.render.fork(proof))
            for proof in call.node.history.healed_forks()
            if call.may_read(proof.first.header.namespace)
        ],
    }


@operation(agents=True, read_only=True, needs=RECALL, tool="memory_changes", cost=Cost.ANSWER)
async def changes(
    call: Call,
    cursor: Cursor = "",
    prefix: Prefix = "",
    count: Annotated[int, Range(1, 1_000)] = 100,
    wait_s: Annotated[float, Range(0, WAIT_S_MAX), "How long to wait for a first change."] = 0,
    from_start: Annotated[bool, "Without a cursor, start at the oldest delta, not now."] = False,
    query: Annotated[str, "Only memories, disputes and retractions relevant to this."] = "",
    reach: Reach = "local",
    where: Annotated[Mapping[str, Any] | None, "Only memories with this metadata."] = None,
    key_prefix: Annotated[str, "Only memories whose key starts with this."] = "",
) -> Changes:
    """Long-poll for deltas that reached this node after a cursor, in order of arrival."""
    if prefix:
        require_namespace(prefix)
    if query and not query.strip():
        raise ConfigError("the query is blank", hint="say what to watch for, or leave it out")
    if reach == "federation" and not query:
        raise ConfigError("reach `federation` needs a query", hint="say what to watch for")
    at = Position(call.node.store.last_row(), call.now_ms)
    if from_start and not cursor:
        at = Position(_row_before(call, prefix), 0)
    scope = "changes", call.caller.agent, prefix
    key = await call.shared.cursors.key(call.node, *scope)
    pool = call.node.pool
    has_moved = False
    if cursor:
        at = Position.parse(open_cursor(key, cursor), call.now_ms)
        if pool and not at.in_pool and (founder := issuing_founder(call.node, cursor, *scope)):
            at.in_pool = pool.positions.only_at(founder, at.epoch, at.row, at.seen_us)
    if at.in_pool and pool:
        at.row, at.seen_us, has_moved = await pool.positions.resume(at.in_pool)
    elif at.in_pool:  # this node has left the pool
        from hive.node.pool.positions import resume_alone

        epochs = call.node.storage.row_epochs
        at.row, at.seen_us, has_moved = resume_alone(at.in_pool, call.node.own.peer, epochs)
        at.in_pool = b""
    elif cursor:
        if (row := call.node.storage.row_epochs.surviving_row(at.epoch, at.row)) is None:
            raise ConfigError(
                "the node was reverted to a snapshot from before this cursor, or the cursor is "
                "too old",
                hint="drop the cursor, and read again with `from_start` (`--from-start`)",
            )
        at.row = row
    topic = None
    if query:
        topic = await Topic.open(call, question(query), prefix, bool(cursor), has_moved)
    only = None
    if where or key_prefix:
        wanted = parse_filter(call, {"where": where, "key_prefix": key_prefix})
        only = await FeedFilter.open(call, wanted, prefix, bool(cursor), has_moved)
    asks_remote_at = -math.inf if reach == "federation" else math.inf
    feed = Feed(call, prefix, count, key, at, topic, only, asks_remote_at)
    if call.caller.on_feed:
        call.caller.on_feed(feed)
    return await feed.next_page(wait_s)


def _row_before(call: Call, prefix: str) -> int:
    """A row that precedes all deltas under a prefix. A new scope's feed skips the store's past."""
    store = call.node.store
    row: int = store.last_row()
    names = store.namespaces(prefix, "", FEW_COUNT + 1)
    heads = [head for name in names for head in store.heads(name, FEW_COUNT + 1)]
    if len(heads) > FEW_COUNT:
        return 0
    for head in heads:
        first = store.chain_slice(head.chain, 1, 1)
        row = min(row, first[0].row - 1 if first else 0)
    return row
