"""The batched edits of a sync. They are not MCP tools.

Each operation writes its *first* items, one delta for each, and returns their ids in order. It
stops before an item that needs more than one plain write: one that fails, changes nothing, is in
another namespace, or needs an orderer or an approval. The caller passes that item to `update` or
`kg_invalidate`, which handles or reports it, and then continues with the rest. If it is the first
item, the operation raises `ConfigError`.

So the ids always belong to a prefix of the items, also in an error after a partial write.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import takewhile
from typing import Annotated, Final, NamedTuple, NotRequired, Required, TypedDict

import trio

from hive.api import projects
from hive.api.calls.admission import decide
from hive.api.calls.arguments import Id, MemoryChanges
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import WrittenIds
from hive.api.calls.schema import Range
from hive.api.graph.links import invalidation_draft
from hive.api.memories.versions import plain_update
from hive.errors import ConfigError, DeltaTooLarge, NotFound, NotPermitted, StateError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life
from hive.node.concurrency.pacing import SLICE_S
from hive.policy.decisions import ALLOW
from hive.trust.capability import INVALIDATE, SUPERSEDE
from hive.wire.ids import RecordId

EDIT_COUNT_MAX: Final = 256
_ITEM_ERRORS: Final = (ConfigError, DeltaTooLarge, NotFound, NotPermitted, StateError)


class UpdateItem(MemoryChanges, total=False):
    """The arguments of one `update`."""

    id: Required[Id]


class InvalidationItem(TypedDict):
    """The arguments of one `kg_invalidate`."""

    id: Id
    valid_until: NotRequired[str | int | None]
    reason: NotRequired[str]


class _Targets(NamedTuple):
    """The entries that the first items name, all of one organisation in one namespace."""

    namespace: str
    org: bytes
    named: list[Held]


@operation(agents=True, needs=SUPERSEDE, is_tool=False, cost=Cost.ANSWER)
async def import_updates(
    call: Call, items: Annotated[Sequence[UpdateItem], Range(0, EDIT_COUNT_MAX)]
) -> WrittenIds:
    """Apply several updates in one write, and return the ids of the new versions.

    It may write only the first items. For example, it stops before one that needs approval.
    Pass that item to `update`, and then call again with the rest.
    """
    return await _edit_first(call, Kind.SUPERSEDE, items, _update)


@operation(agents=True, needs=INVALIDATE, is_tool=False, cost=Cost.ANSWER)
async def import_invalidations(
    call: Call, items: Annotated[Sequence[InvalidationItem], Range(0, EDIT_COUNT_MAX)]
) -> WrittenIds:
    """Invalidate several links in one write, and return the ids of the invalidations.

    It may write only the first items. For example, it stops before one that needs approval.
    Pass that item to `kg_invalidate`, and then call again with the rest.
    """
    return await _edit_first(call, Kind.INVALIDATE, items, _invalidate)


async def _edit_first[Item: (UpdateItem, InvalidationItem)](
    call: Call,
    kind: Kind,
    items: Sequence[Item],
    edit: Callable[[Call, _Targets, Sequence[Item]], Awaitable[WrittenIds]],
) -> WrittenIds:
    """What an interrupted request with the same `Idempotency-Key` wrote is a prefix too."""
    if call.earlier or not items:
        ids = takewhile(bool, map(call.earlier.id_of, range(len(items))))
        return {"ids": [id.hex() for id in ids if id]}
    return await edit(call, await _targets(call, kind, [item["id"] for item in items]), items)


async def _update(call: Call, targets: _Targets, items: Sequence[UpdateItem]) -> WrittenIds:
    namespace, org, named = targets
    replaced: set[bytes] = set()

    async def draft_at(lives: Sequence[Life], position: int) -> Draft | None:
        draft = await plain_update(call, named[position], lives[position], items[position])
        if draft is None or draft.parents[0] in replaced:  # a second update builds on the first
            return None
        replaced.add(draft.parents[0])
        return draft

    await call.node.writes.wait_for_log(call.agent, namespace)
    async with call.shared.editing:
        await call.node.driver.wait_for_writes()
        lives = await call.node.lives.of_all(namespace, org, named)
        return await _write(call, namespace, await _prefix(partial(draft_at, lives), len(named)))


async def _invalidate(
    call: Call, targets: _Targets, items: Sequence[InvalidationItem]
) -> WrittenIds:
    async def draft_at(position: int) -> Draft:
        item = items[position]
        ending = item.get("valid_until"), item.get("reason", "")
        return await invalidation_draft(call, item["id"], targets.named[position], *ending)

    return await _write(call, targets.namespace, await _prefix(draft_at, len(targets.named)))


async def _targets(call: Call, kind: Kind, ids: Sequence[str]) -> _Targets:
    """The policy must allow the write outright, because each edit is approved by itself."""
    owners: list[tuple[str, bytes]] = []

    async def find(position: int) -> Held | None:
        held = await projects.to_change(call, await projects.find(call, ids[position]))
        header = held.delta.header
        owners.append((header.namespace, call.node.trust.org_of(RecordId(header.leaf)) or b""))
        return held if owners[-1] == owners[0] else None

    named = await _prefix(find, len(ids))
    namespace, org = owners[0]
    if decide(call, kind, namespace).effect != ALLOW:
        raise _needs_own_call()
    return _Targets(namespace, org, named)


async def _prefix[T](step: Callable[[int], Awaitable[T | None]], count: int) -> list[T]:
    """The results of the steps before the first that fails or gives None. Never empty."""
    found: list[T] = []
    pause_at_s = trio.current_time() + SLICE_S
    with suppress(*_ITEM_ERRORS):  # the caller's single call for that item raises it again
        while len(found) < count and (result := await step(len(found))) is not None:
            found.append(result)
            if trio.current_time() >= pause_at_s:
                await trio.lowlevel.checkpoint()
                pause_at_s = trio.current_time() + SLICE_S
    if not found:
        raise _needs_own_call()
    return found


def _needs_own_call() -> ConfigError:
    return ConfigError(
        "the first item cannot be written in a batch, so nothing was written",
        hint="pass it to `update` or `kg_invalidate`",
    )


async def _write(call: Call, namespace: str, drafts: Sequence[Draft]) -> WrittenIds:
    numbered = [replace(draft, item=position) for position, draft in enumerate(drafts)]
    return {"ids": [id.hex() for id in await call.write(namespace, numbered)]}
