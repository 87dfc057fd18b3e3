"""Operations that list, retry and discard queued writes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Annotated, Any, TypedDict

from hive.api.calls.arguments import ITEM_COUNT_MAX, Id, Offset, digits_of
from hive.api.calls.call import Call, agent_name
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.errors import NotFound, StateError
from hive.memory.deltas.delta import Kind
from hive.memory.stored_text import TextSource, stored
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.protocol.policy.queued_writes import Queued

Ids = Annotated[Sequence[Id], Range(1, ITEM_COUNT_MAX)]


class OutboxEntry(TypedDict):
    id: Annotated[str, "Provisional. On this organisation's nodes it stays valid once sent."]
    kind: str
    state: Annotated[str, "queued, awaiting_approval or refused."]
    reason: Annotated[str, "What it waits for, or why it was refused."]
    namespace: str
    author_name: str
    queued_at_ms: int
    content: Annotated[dict[str, Any], "Empty once it has expired."]


class OutboxPage(TypedDict):
    """Queued writes, oldest first."""

    entries: list[OutboxEntry]
    counts: Annotated[dict[str, int], "Of the whole outbox, by state."]


class OutboxChanged(TypedDict):
    ids: list[str]


@operation(read_only=True, cost=Cost.ANSWER)
async def outbox_list(
    call: Call, count: Annotated[int, Range(1, 100)] = 100, offset: Offset = 0
) -> OutboxPage:
    """List the writes that this node has queued or could not send, with their content."""
    await call.node.outbox.review()
    writes = list(call.node.outbox.entries.values())
    return {
        "entries": await paced_map(lambda x: _entry(call, x), writes[offset : offset + count]),
        "counts": dict(Counter(write.state for write in writes)),
    }


def _entry(call: Call, queued: Queued) -> OutboxEntry:
    node, write, sender = call.node, queued.write, call.node.outbox_sender
    reason = write.refusal or (f"action {write.action.hex()[:16]}" if write.action else "")
    reason = reason or sender.obstacle(queued)
    call.disclose(write.namespace, [queued.id])
    body = None if node.outbox.builds_on_hidden(queued) else node.retention.body(queued.held)
    return {
        "id": queued.id.hex(),
        "kind": Kind(write.kind).name.lower(),
        "state": queued.state,
        "reason": reason or sender.waiting_for.get((write.author, write.namespace), ""),
        "namespace": write.namespace,
        "author_name": agent_name(node, write.author),
        "queued_at_ms": queued.at_ms,
        "content": stored(views.body_view(body), TextSource(queued.id, write.namespace)),
    }


@operation(cost=Cost.ANSWER)
async def outbox_retry(
    call: Call,
    ids: Ids | None = None,
    overwrite: Annotated[bool, "Replace the versions that were written meanwhile."] = False,
) -> OutboxChanged:
    """Queue refused writes again; without `ids`, all of them."""
    outbox = call.node.outbox
    async with call.shared.editing:
        named = list(outbox.entries) if ids is None else [x.id for x in await _find(call, ids)]
        refused = [each for each in outbox.with_successors(named) if each.write.refusal]
        until = {"overwrites_until_ms": call.now_ms} if overwrite else {}
        await outbox.amend(refused, refusal="", **until)
    return {"ids": [each.id.hex() for each in refused]}


@operation(destructive=True, cost=Cost.ANSWER)
async def outbox_discard(call: Call, ids: Ids) -> OutboxChanged:
    """Erase queued writes and their later versions. Stored versions stay."""
    async with call.shared.editing:
        await call.node.outbox.review()
        removed = await call.node.outbox.discard(each.id for each in await _find(call, ids))
    return {"ids": [each.id.hex() for each in removed]}


async def _find(call: Call, prefixes: Sequence[str]) -> list[Queued]:
    writes = {id.hex(): each for id, each in call.node.outbox.entries.items()}

    def find(prefix: str) -> Queued:
        digits = digits_of(prefix)
        found = [each for id, each in writes.items() if id.startswith(digits)]
        if not found:
            hint = "see `hive outbox list`; a write that was sent is erased with `hive forget`"
            raise NotFound(f"no write in the outbox has the id {digits}", hint=hint)
        if len(found) > 1:
            raise StateError(f"the id {digits} is ambiguous", hint="give more digits")
        return found[0]

    return await paced_map(find, prefixes)
