"""Operations that write new memories."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import fields
from typing import Annotated, Any, Final, NotRequired, TypedDict

import trio

from hive.api.arguments import (
    DURABILITY_TIMEOUT_S,
    ITEM_COUNT_MAX,
    Confidence,
    CreatedAt,
    Cursor,
    Durability,
    Item,
    MemoryKind,
    Metadata,
    Namespace,
    Parents,
    Priority,
    Source,
    Tags,
    Text,
    Timeout,
    Title,
    ValidFrom,
    ValidUntil,
)
from hive.api.call import Call
from hive.api.cursors import open_cursor, seal_cursor
from hive.api.drafts import checked_content, memory_draft, written
from hive.api.idempotency import said_before
from hive.api.operation import operation
from hive.api.pacing import paced_map
from hive.api.results import Written, WrittenIds
from hive.errors import DeltaTooLarge, HiveError
from hive.memory.authoring import Draft
from hive.memory.log import Held, State
from hive.node import views
from hive.protocol.durability.placement import required_classes
from hive.trust.capability import RECALL, REMEMBER
from hive.trust.records import chain_digest

AUTHORED_PAGE_COUNT: Final = 128


class Destination(TypedDict):
    """The author's inception, the namespace, and its durability classes above `local`."""

    author: str
    namespace: str
    durability: NotRequired[list[str]]


class Digests(TypedDict):
    """Values of `hive.node.views.content_digest`."""

    texts: list[str]


class Authored(TypedDict):
    """Versions as stored: `id` and the fields that are set, with `metadata` as JSON text."""

    versions: list[dict[str, Any]]
    cursor: Annotated[str, "Continues the listing; empty on the last page."]


@operation(agents=True, tool="memory_store", needs=REMEMBER)
async def remember(
    call: Call,
    text: Text,
    namespace: Namespace = None,
    source: Source = "",
    tags: Tags = (),
    parents: Parents = (),
    valid_from_ms: ValidFrom = 0,
    valid_until_ms: ValidUntil = 0,
    once: Annotated[bool, "Return the existing id if this agent recently wrote the same."] = False,
    title: Title = "",
    kind: MemoryKind = "",
    priority: Priority = 0,
    confidence: Confidence | None = None,
    metadata: Metadata | None = None,
    created_at_ms: CreatedAt = 0,
    durability: Durability = "",
    timeout_s: Timeout = DURABILITY_TIMEOUT_S,
) -> Written:
    """Store one signed memory. It is durable when the call returns."""
    call.require_durability(durability, timeout_s)
    item = Item(
        text=text,
        source=source,
        tags=tags,
        parents=parents,
        valid_from_ms=valid_from_ms,
        valid_until_ms=valid_until_ms,
        title=title,
        kind=kind,
        priority=priority,
        confidence=confidence,
        metadata=metadata,
        created_at_ms=created_at_ms,
    )
    draft, where, node = _draft(call, item), call.namespace(namespace), call.node
    if not once:
        return await _write_one(call, where, draft)
    log = chain_digest(call.agent, call.core.own.inception, where)
    async with call.shared.locks.of(log):
        await node.driver.settled()
        signed, expiry = node.peer.authorship.citing(draft, where), node.peer.stores.expiry
        earlier = await trio.to_thread.run_sync(said_before, node.store, expiry, log, signed)
        return written(earlier.delta) if earlier else await _write_one(call, where, draft)


@operation(agents=True, needs=REMEMBER)
async def remember_many(
    call: Call,
    items: Sequence[Item],
    namespace: Namespace = None,
    durability: Durability = "",
    timeout_s: Timeout = DURABILITY_TIMEOUT_S,
) -> WrittenIds:
    """Store up to 4,096 memories. If any item is invalid, none is written."""
    call.require_durability(durability, timeout_s)
    if len(items) > ITEM_COUNT_MAX:
        raise DeltaTooLarge(
            f"{len(items)} items", hint=f"at most {ITEM_COUNT_MAX} items per request"
        )

    def draft_at(position: int) -> Draft:
        try:
            return _draft(call, items[position])
        except HiveError as error:
            raise type(error)(f"item {position}: {error}", hint=error.hint) from None

    drafts = await paced_map(draft_at, range(len(items)))
    return {"ids": [id.hex() for id in await call.write(call.namespace(namespace), drafts)]}


@operation(agents=True, read_only=True)
async def destination(call: Call, namespace: Namespace = None) -> Destination:
    """Report the author and namespace that a write would have."""
    found = Destination(author=call.agent.hex(), namespace=(where := call.namespace(namespace)))
    if call.may_read(where) and (classes := required_classes(call.core, where)):
        found["durability"] = list(classes)
    return found


@operation(agents=True, read_only=True, needs=RECALL)
async def remembered(call: Call, namespace: Namespace = None) -> Digests:
    """List content digests of the agent's own memories in a namespace, to resume a batch."""
    author, where, store = call.agent, call.namespace(namespace), call.node.store
    # The operator also resumes imports for agents that may write but not read.
    if not (call.caller.is_operator or call.may_read(where)):
        return {"texts": []}
    return {"texts": await trio.to_thread.run_sync(views.content_digests, store, author, where)}


@operation(agents=True, read_only=True, needs=RECALL)
async def authored(call: Call, namespace: Namespace = None, cursor: Cursor = "") -> Authored:
    """List every version of the agent's own memories in log order, without the search index."""
    where, store = call.namespace(namespace), call.node.store
    if not (call.caller.is_operator or call.may_read(where)):
        return {"versions": [], "cursor": ""}
    key = await call.shared.cursors.key(call.node, "authored", call.agent, where)
    position = open_cursor(key, cursor) if cursor else b""
    chain, sequence = position[8:], int.from_bytes(position[:8])
    for head in store.heads_of(call.agent):
        if head.namespace == where and (head.chain, head.sequence) > (chain, sequence):
            done = sequence if head.chain == chain else 0
            page = await trio.to_thread.run_sync(
                store.chain_slice, head.chain, done + 1, AUTHORED_PAGE_COUNT
            )
            done = page[-1].delta.header.sequence if page else done + AUTHORED_PAGE_COUNT
            versions = await paced_map(lambda held: _version(call, held), page)
            return {
                "versions": list(filter(None, versions)),
                "cursor": seal_cursor(key, done.to_bytes(8) + head.chain),
            }
    return {"versions": [], "cursor": ""}


def _version(call: Call, held: Held) -> dict[str, Any] | None:
    content = views.content_in(views.as_of_now(call.node.peer.stores.expiry, held).delta)
    if content is None or held.state is not State.LIVE:
        return None
    values = {
        field.name: value.hex() if isinstance(value, bytes) else value
        for field in fields(content)
        if (value := getattr(content, field.name)) != field.default
    }
    return values | {"id": held.delta.id.hex(), "tags": list(content.tags)}


def _draft(call: Call, item: Item) -> Draft:
    content = checked_content(item)
    return memory_draft(content, [call.find(id).delta.id for id in item.get("parents", ())])


async def _write_one(call: Call, namespace: str, draft: Draft) -> Written:
    (id,) = await call.write(namespace, (draft,))
    return call.written(id)
