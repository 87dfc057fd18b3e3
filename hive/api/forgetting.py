"""Operations that forget memories, by id or by filter. Both erase every version."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import Annotated, Final, Unpack, cast

from hive.api.arguments import (
    ITEM_COUNT_MAX,
    DryRun,
    Filters,
    Id,
    IfVersion,
    Key,
    KeyNamespace,
    Prefix,
)
from hive.api.call import Call
from hive.api.cut_off.lookup import (
    cut_off_with_key,
    find_to_forget,
    matching_cut_off,
    with_cut_off_relatives,
)
from hive.api.drafts import forgetting, normalised, require_forgettable
from hive.api.erasure.leftovers import leftovers
from hive.api.filters import parse_filter
from hive.api.log import entry
from hive.api.memories.keys import current_in, lives_by_key, require_version, require_within
from hive.api.operation import operation
from hive.api.pacing import paced_map
from hive.api.results import Forgotten, ForgottenMatches, Written
from hive.api.schema import Range
from hive.api.versions import live_memory, version_ids
from hive.errors import ConfigError, NotPermitted, Refused
from hive.memory.filters import RecallFilter
from hive.memory.log import Held
from hive.node import views
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.trust.capability import FORGET_ANY, FORGET_OWN
from hive.wire.ids import DeltaId

SCAN_COUNT: Final = 512

Reason = Annotated[str, "Why. It is kept permanently, so do not repeat the content."]


@operation(agents=True, destructive=True, tool="memory_delete", needs=FORGET_OWN | FORGET_ANY)
async def forget(
    call: Call,
    ids: Sequence[Id] | None = None,
    reason: Reason = "",
    dry_run: DryRun = False,
    key: Key | None = None,
    namespace: KeyNamespace = None,
    if_version: IfVersion = None,
) -> Forgotten:
    """Erase memories by id or key, with all their versions, on every node. It cannot be undone."""
    if key is not None and not ids:
        return await _forget_key(call, call.namespace(namespace), key, if_version, reason, dry_run)
    if ids is None or key is not None or if_version:
        raise ConfigError(
            "forget: the argument 'ids' is missing" if ids is None else "ids and key are mixed",
            hint="give either ids, or `key` with its namespace and `if_version`",
        )
    named = await paced_map(
        lambda id: require_within(find_to_forget(call, id), namespace), dict.fromkeys(ids)
    )
    async with call.shared.editing:
        targets = [
            each for held in named for each in _forgettable(call, await _versions(call, held))
        ]
        return await _erase(call, targets, reason, dry_run)


async def _forget_key(
    call: Call, namespace: str, key: str, if_version: str | None, reason: str, dry_run: bool
) -> Forgotten:
    """A key without a memory is no error, so that a retry succeeds."""
    async with call.shared.editing:
        await call.node.driver.wait_for_writes()
        (life,) = await lives_by_key(call, namespace, [key])
        current = current_in(call, life)
        if if_version is not None:
            require_version(key, current, if_version)
        memory = live_memory(call, current)
        versions = await _versions(call, current) if current else []
        versions += await cut_off_with_key(call, namespace, key)
        done = await _erase(call, _forgettable(call, versions), reason, dry_run)
    return {**done, "memory": memory} if memory else done


@operation(agents=True, destructive=True, tool="memory_forget", needs=FORGET_OWN | FORGET_ANY)
async def forget_matching(
    call: Call,
    prefix: Prefix = "",
    contains: Annotated[str, Range(0, 1_024), "Only with this in text or title, in any case."] = "",
    reason: Reason = "",
    dry_run: DryRun = False,
    **filters: Unpack[Filters],
) -> ForgottenMatches:
    """Erase the memories that match a filter, up to 4,096 a call. Try `dry_run` first."""
    wanted = parse_filter(call, {**filters, "as_of": None, "include_superseded": False})
    if not (prefix or contains.strip()) and wanted == RecallFilter():
        raise ConfigError("no filter was given", hint="filter by namespace, tag, text or time")
    matches: list[list[Held]] = []
    decided: set[DeltaId] = set()
    skipped, more = 0, False
    async with call.shared.editing, aclosing(_matching(call, prefix, wanted, contains)) as found:
        async for held in found:
            if held.delta.id in decided:
                continue
            versions = await _versions(call, held)
            if held.delta.id in (outdated := await _outdated(versions)):
                decided |= outdated
                continue
            decided.update(each.delta.id for each in versions)
            if more := len(matches) == ITEM_COUNT_MAX:
                break
            try:
                matches.append(_forgettable(call, versions))
            except NotPermitted:
                skipped += 1
        done = await _erase(call, (each for some in matches for each in some), reason, dry_run)
    result = cast("ForgottenMatches", {**done, "skipped": skipped, "more": more})
    if contains and not more:
        result["left"] = await leftovers(call, contains, prefix, done["targets"])
    return result


async def _matching(
    call: Call, prefix: str, wanted: RecallFilter, contains: str
) -> AsyncGenerator[Held, None]:
    namespaces, needle, before = call.namespaces(prefix), normalised(contains).casefold(), None
    wanted = replace(wanted, include_superseded=True)
    while True:
        ids = await call.node.indexer.select(namespaces, wanted, SCAN_COUNT, before)
        page = list(filter(None, await paced_map(call.get, ids)))
        if not page:
            break
        for held in compress(page, await paced_map(partial(_contains, needle), page)):
            yield held
        before = page[-1].delta.header.hlc, page[-1].delta.id
    for held in await matching_cut_off(call, prefix, wanted, partial(_contains, needle)):
        yield held


def _contains(needle: str, held: Held) -> bool:
    content = views.content_in(held.delta)
    return content is not None and needle in f"{content.title}\n{content.text}".casefold()


async def _versions(call: Call, held: Held) -> list[Held]:
    """The versions in logs, oldest first. A cut-off delta stands alone."""
    stored = filter(None, await paced_map(call.get, await version_ids(call, held)))
    return list(stored) or [held]


async def _outdated(versions: Sequence[Held]) -> set[DeltaId]:
    """The versions that filters ignore. The last text of a removed memory still counts."""
    contents = await paced_map(lambda held: views.content_in(held.delta), versions)
    if any(each and each.key is not None for each in contents):
        return {held.delta.id for held in versions[:-1]}
    replaced = {each.supersedes for each in contents if each and each.supersedes}
    return replaced - {
        content.supersedes
        for held, content in zip(versions, contents, strict=True)
        if content and content.is_removal and held.delta.id not in replaced
    }


def _forgettable(call: Call, versions: list[Held]) -> list[Held]:
    """Raises `NotPermitted` unless the agent may forget all of them."""
    for each in versions:
        require_forgettable(call.node, call.agent, call.chain.leaf, each)
        _require_task_may_forget(call, each)
    return versions


def _require_task_may_forget(call: Call, held: Held) -> None:
    task, header = call.caller.task, held.delta.header
    action = FORGET_OWN if header.author == call.agent else FORGET_ANY
    if task and not task.allows(action, header.namespace):
        raise task.refusal(f"forget {held.delta.id.hex()[:12]}")


async def _erase(call: Call, found: Iterable[Held], reason: str, dry_run: bool) -> Forgotten:
    targets = await with_cut_off_relatives(call, found)
    for each in targets:
        _require_task_may_forget(call, each)
    drafts = forgetting(targets, reason)
    entries = await paced_map(lambda held: entry(call, held), targets)
    made: list[Written] = []
    if not dry_run:
        waiting: list[Refused] = []
        for namespace, draft in drafts:
            try:
                made += map(call.written, await call.write(namespace, (draft,)))
            except Refused as error:
                if error.reason != APPROVAL_REQUIRED.code:
                    error.hint += f" Forgets already done: {len(made)}." if made else ""
                    raise
                waiting.append(error)  # the other targets must not be dropped
        if waiting:
            if len(drafts) > 1:
                waiting[0].hint += f" Forgets pending: {len(waiting)}; already done: {len(made)}."
            raise waiting[0]
        for target in entries:
            target["state"] = "forgotten"
    return {"dry_run": dry_run, "targets": entries, "forgets": made}
