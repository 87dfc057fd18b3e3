"""Operations that forget memories, by id, by key or by filter.

Each takes every version of a memory, all parts of a split item, and the pending writes that would
bring it back. Each reports the related entries that it leaves. `hive.api.erasure.steps` has the
four steps.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Annotated, Unpack, cast

from hive.api.calls.arguments import (
    CheckLocally,
    DryRun,
    Filters,
    Id,
    IfVersion,
    Key,
    KeyNamespace,
    Prefix,
)
from hive.api.calls.call import Call
from hive.api.calls.filters import parse_filter
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Forgotten, ForgottenMatches
from hive.api.calls.schema import Range
from hive.api.coordination.one_winner import require_one_winner
from hive.api.coordination.ordered_keys import ordered_write
from hive.api.erasure.backlog import index_backlog
from hive.api.erasure.steps.checking import check, plan_forget
from hive.api.erasure.steps.matching import Matching
from hive.api.erasure.steps.plan import Selection
from hive.api.erasure.steps.reporting import add_outcome, describe
from hive.api.erasure.steps.selecting import add_versions, select_ids, select_key
from hive.api.erasure.steps.writing import write
from hive.api.projects.erasure import follow_sharing
from hive.errors import ConfigError
from hive.memory.queries.filters import RecallFilter
from hive.trust.capability import FORGET_ANY, FORGET_OWN

Reason = Annotated[str, "Why. It is kept permanently, so do not repeat the content."]
Links = Annotated[
    bool | None,
    "Also erase links of this namespace, source, author or time. With a namespace that has such "
    "links, you must choose.",
]
HoldEdits = Annotated[
    bool,
    "Keep concurrent edits for review. Set it if you chose the ids by text, tag, kind or metadata.",
]


@operation(
    agents=True,
    destructive=True,
    tool="memory_delete",
    outbox=True,
    needs=FORGET_OWN | FORGET_ANY,
    cost=Cost.ANSWER,
)
async def forget(
    call: Call,
    ids: Sequence[Id] | None = None,
    reason: Reason = "",
    dry_run: DryRun = False,
    key: Key | None = None,
    namespace: KeyNamespace = None,
    if_version: IfVersion = None,
    check_locally: CheckLocally = False,
    hold_edits: HoldEdits = False,
) -> Forgotten:
    """Erase memories by id or key, with all their versions, on every node. It cannot be undone."""
    await follow_sharing(call)
    if key is not None and not ids:
        namespace = call.namespace(namespace)
        if if_version and not check_locally:
            require_one_winner(call, namespace, "if_version")
        return await _forget_key(call, namespace, key, if_version, reason, dry_run, hold_edits)
    if ids is None or key is not None or if_version:
        raise ConfigError(
            "forget: the argument 'ids' is missing" if ids is None else "ids and key are mixed",
            hint="give either ids, or `key` with its namespace and `if_version`",
        )
    selection = await select_ids(call, ids, namespace or "")
    selection.holds_late_edits = hold_edits
    if hold_edits:
        selection.confirmed = {held.delta.id for held in selection.entries}
    return await _forget_ids(call, selection, reason, dry_run)


async def _forget_ids(call: Call, selection: Selection, reason: str, dry_run: bool) -> Forgotten:
    for name in dict.fromkeys(held.delta.header.namespace for held in selection.entries):
        await call.node.writes.wait_for_log(call.agent, name)
    await index_backlog(call, targets=selection.entries)
    async with _editing(call, dry_run):
        await add_versions(call, selection)
        return await _erase(call, selection, reason, dry_run)


async def _forget_key(
    call: Call,
    namespace: str,
    key: str,
    if_version: str | None,
    reason: str,
    dry_run: bool,
    hold_edits: bool,
) -> Forgotten:
    await call.node.writes.wait_for_log(call.agent, namespace)
    await index_backlog(call, [namespace])
    ordering = ordered_write(call, namespace, [key], forgets=True)
    async with ordering as ordered, _editing(call, dry_run):
        selection, memory = await select_key(call, namespace, key, if_version, ordered)
        selection.holds_late_edits = hold_edits
        done = await _erase(call, selection, reason, dry_run)
    return {**done, "memory": memory} if memory else done


@operation(
    agents=True,
    destructive=True,
    tool="memory_forget",
    outbox=True,
    needs=FORGET_OWN | FORGET_ANY,
    cost=Cost.NAMESPACE,
)
async def forget_matching(
    call: Call,
    prefix: Prefix | None = None,
    contains: Annotated[str, Range(0, 1_024), "Only with this in text or title, in any case."]
    | None = None,
    reason: Reason = "",
    dry_run: DryRun = False,
    links: Links = None,
    **filters: Unpack[Filters],
) -> ForgottenMatches:
    """Erase the memories that match a filter, up to 4,096 a call. Try `dry_run` first."""
    wanted = parse_filter(call, filters)
    if not (prefix or contains) and wanted == RecallFilter():
        raise ConfigError("no filter was given", hint="filter by namespace, tag, text or time")
    matching = Matching(call, prefix or "", wanted, contains or "", links)
    await matching.scan(filters.get("where") or {})
    async with _editing(call, dry_run):
        selection = await matching.select(dry_run=dry_run)
        done = await _erase(call, selection, reason, dry_run)
    counts = {"skipped": matching.skipped_count, "more": matching.has_more}
    result = cast("ForgottenMatches", {**done, **counts})
    if selection.withdrawn:
        result["withdrawn"] = len(selection.withdrawn)
    return result


def _editing(call: Call, dry_run: bool) -> AbstractAsyncContextManager[None]:
    """Keeps updates out between the last test of the targets and their forgets."""
    return nullcontext() if dry_run else call.shared.editing


async def _erase(call: Call, selection: Selection, reason: str, dry_run: bool) -> Forgotten:
    plan = await plan_forget(call, selection, reason)
    result = await describe(call, plan, dry_run=dry_run)
    await check(call, plan, dry_run=dry_run)
    if not dry_run:
        add_outcome(call, result, await write(call, plan))
    return result
