"""Operator operations that list, restore and drop the organisation's cut-off deltas (P17)."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Annotated, Any, Final, TypedDict

import trio

from hive.api.calls.arguments import (
    DURABILITY_TIMEOUT_S,
    ITEM_COUNT_MAX,
    Cursor,
    DryRun,
    Durability,
    Id,
    Prefix,
    Timeout,
    require_namespace,
)
from hive.api.calls.call import Call, find_agent
from hive.api.calls.cursors import open_cursor, seal_cursor
from hive.api.calls.drafts import forgetting, require_forgettable
from hive.api.calls.later_rights import can_grant, extend_agents
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.cut_off.lookup import as_held, find_cut_off, is_adoptable, restorable, with_parts
from hive.api.cut_off.restoring import Restoration, restored_as, with_targets
from hive.api.durability import recent_writes
from hive.errors import ConfigError, NotFound, NotPermitted, Refused
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.held_edits import is_held_copy
from hive.memory.reissue import drop_target, origins_of
from hive.memory.stored_text import TextSource, stored
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.presentation.views import View
from hive.protocol.persistence.cut_off import drop_notes
from hive.protocol.ports import CutOff, DropCutOff, Write
from hive.trust.capability import REMEMBER
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

LIST_COUNT_MAX: Final = 1_000

Ids = Annotated[Sequence[Id], Range(0, ITEM_COUNT_MAX), "Ids from `cut_off_list`."]
Author = Annotated[
    str | None, "An agent's name or hex inception, or an expelled organisation's name."
]
Everything = Annotated[bool, "All of them; needed if there is no id or filter."]
Agent = Annotated[str, "The agent of this node that signs. Default: the home's agent."]


class CutOffEntry(TypedDict):
    """A delta that is hidden and kept."""

    id: str
    kind: str
    namespace: str
    sequence: int
    author: str
    author_name: str
    expelled_org: Annotated[str, "Its organisation, if that is not this node's."]
    hlc_ms: int
    text: str
    body: dict[str, Any]
    cause: Annotated[str, "The reason of the revocation, `policy`, `fork`, `replaced` or `forget`."]
    cut_at_ms: int
    kept_until_ms: Annotated[int | None, "Null unless `cut_off_keep_s` is set."]
    restored_as: str | None


class CutOffPage(TypedDict):
    """Cut-off deltas, oldest first. An empty cursor marks the last page."""

    entries: list[CutOffEntry]
    cursor: str


@operation(read_only=True, cost=Cost.ANSWER)
async def cut_off_list(
    call: Call,
    prefix: Prefix = "",
    author: Author = None,
    restored: Annotated[bool, "Include those that were restored."] = False,
    count: Annotated[int, Range(1, LIST_COUNT_MAX)] = 100,
    cursor: Cursor = "",
) -> CutOffPage:
    """List the cut-off entries and held edits of this organisation and of expelled ones.

    A revocation, a fork or a policy can cut an entry off. No other read returns it.
    """
    key = partial(call.shared.cursors.key, call.node, "cut_off_list")  # may write to the store
    opened = open_cursor(await key(), cursor) if cursor else b""
    after = (int.from_bytes(opened[:8]), opened[8:]) if opened else None
    is_wanted = _filter(call, prefix, author, with_restored=restored)
    found = await restorable(call, prefix, is_wanted, count + 1, after, with_expelled=True)
    page, cursor = found[:count], ""
    if len(found) > count:
        hlc, id = page[-1].position
        cursor = seal_cursor(await key(), hlc.to_bytes(8) + id)
    return {"entries": await paced_map(lambda kept: _entry(call, kept), page), "cursor": cursor}


@operation(cost=Cost.ANSWER)
async def cut_off_restore(
    call: Call,
    ids: Ids = (),
    prefix: Prefix = "",
    author: Author = None,
    all: Everything = False,
    agent: Agent = "",
    dry_run: DryRun = False,
    durability: Durability = "",
    timeout_s: Timeout = DURABILITY_TIMEOUT_S,
) -> View:
    """Write cut-off deltas again under a valid key, up to 4,096 a call. Repeating it is safe."""
    call.require_durability(durability, timeout_s)
    call.agent = find_agent(call.node, agent)
    run = Restoration(call)
    async with call.shared.editing:
        await call.node.driver.wait_for_writes()
        selected, more = await _select(
            call, ids, prefix, author, all, is_restore=True, with_expelled=True
        )
        selected = with_targets(call, selected)
        if not (agent or dry_run):
            await _extend_default_agent(call, selected)
        try:
            drafts = await run.drafts(selected)
            if dry_run:
                gained = set() if agent else _extensible_namespaces(call, selected)
                checked = (placed for placed in drafts if placed[0] not in gained)
                await call.check_dry_run(checked, is_restore=True)
            else:
                await call.check_all(drafts, is_restore=True)
                for kept in selected:
                    await run.restore(kept)
            await run.flush()
            if run.copied:
                await _drop_everywhere(call, run.copied, dry_run=False)
                call.warnings.append(
                    f"{len(run.copied):,} of the entries were restored privately, because their "
                    "projects are no longer shared where they were written"
                )
        except Refused as error:
            error.hint += (
                f" Choose a valid agent with --agent. Restored so far: {len(run.reissues)}."
            )
            raise
    if not dry_run:  # an earlier run may have stored reissues without getting their receipts
        call.repeated += filter(
            None, await paced_map(lambda x: restored_as(call, x.delta), selected)
        )
        if not ids:
            call.repeated += await recent_writes(call, prefix, origins_of)
    return {
        "dry_run": dry_run,
        "entries": await paced_map(lambda kept: _entry(call, kept, run.reissues), selected),
        "restored_count": len(run.reissues),
        "skipped": [{"id": id.hex(), "reason": reason} for id, reason in run.unrestorable.items()],
        "more": more,
    }


def _grantable_namespaces(call: Call, selected: Sequence[CutOff]) -> set[str]:
    names = {kept.delta.header.namespace for kept in selected if is_adoptable(call, kept.delta)}
    return set(filter(partial(can_grant, call.node), names))


def _extensible_namespaces(call: Call, selected: Sequence[CutOff]) -> set[str]:
    """Those that a dry run cannot check, because only the real call gives its agent the right."""
    names = _grantable_namespaces(call, selected)
    return {name for name in names if not call.allows(REMEMBER, name)}


async def _extend_default_agent(call: Call, selected: Sequence[CutOff]) -> None:
    """A team's server holds projects in which its agent has never needed a right."""
    settings = call.node.settings
    for namespace in sorted(_grantable_namespaces(call, selected)):
        if settings.agent and await extend_agents(
            call, settings.namespace, namespace, settings.agent
        ):
            call.warnings.append(
                f"the agent {settings.agent} now has its rights in {namespace} too"
            )


@operation(destructive=True, cost=Cost.ANSWER)
async def cut_off_drop(
    call: Call,
    ids: Ids = (),
    prefix: Prefix = "",
    author: Author = None,
    all: Everything = False,
    agent: Agent = "",
    local: Annotated[bool, "Only on this node; this needs no agent."] = False,
    dry_run: DryRun = False,
) -> View:
    """Erase cut-off deltas on every node now, up to 4,096 a call. Their re-issues stay."""
    async with call.shared.editing:
        selected, more = await _select(
            call, ids, prefix, author, all, is_restore=False, with_expelled=local
        )
        entries = await paced_map(lambda kept: _entry(call, kept), selected)
        if selected and not local:
            call.agent = find_agent(call.node, agent)
            await _drop_everywhere(call, selected, dry_run)
        elif selected and not dry_run:
            drops: list[Write] = [DropCutOff(kept.delta.id) for kept in selected]
            drops += drop_notes(call.node.store, selected)
            await trio.to_thread.run_sync(call.node.store.apply, drops)
    return {"dry_run": dry_run, "entries": entries, "more": more}


async def _drop_everywhere(call: Call, selected: Sequence[CutOff], dry_run: bool) -> None:
    """A forget of the ids themselves would also erase other versions and reissues."""
    try:
        for kept in selected:
            header = replace(kept.delta.header, kind=Kind.MEMORY)  # a cut-off forget may go too
            held = replace(as_held(kept), delta=replace(kept.delta, header=header))
            require_forgettable(call.node, call.agent, call.chain.leaf, held)
    except (NotPermitted, Refused) as error:
        error.hint += " Choose another agent with --agent, or run this with --local on each holder."
        raise
    targets = [
        as_held(replace(k, delta=replace(k.delta, id=drop_target(k.delta.id)))) for k in selected
    ]
    drafts = forgetting(targets, "dropped after a cut")
    if dry_run:
        await call.check_dry_run(drafts)
        return
    await call.check_all(drafts)
    for namespace, draft in drafts:
        await call.write(namespace, (draft,))
    await call.node.storage.eraser.sweep_cut_off()


async def _select(
    call: Call,
    ids: Sequence[str],
    prefix: str,
    author: Author,
    is_all: bool,
    *,
    is_restore: bool,
    with_expelled: bool,
) -> tuple[list[CutOff], bool]:
    """The deltas that a request names, and whether more match.

    An expelled organisation's are selected only by id or name, as they may be a thief's. A held
    edit is restored only by id, as it may repeat what a forget was meant to erase.
    """
    if bool(ids) == bool(prefix or author or is_all):
        raise ConfigError(
            "ids and filters are mixed" if ids else "no cut-off entries were selected",
            hint="give either ids, or --author, --prefix or --all; see `hive cut-off list`",
        )
    if ids:
        find = partial(find_cut_off, call, with_expelled=with_expelled)
        named = await paced_map(lambda id: _require_text(call, find(id)), ids)
        return list({kept.delta.id: kept for kept in await with_parts(call, named)}.values()), False
    matches = _filter(call, prefix, author, with_restored=not is_restore)
    held_ids: list[DeltaId] = []

    def is_wanted(delta: Delta) -> bool:
        if not matches(delta):
            return False
        if is_restore and is_held_copy(delta.header):
            held_ids.append(delta.id)
            return False
        return True

    with_expelled = with_expelled and bool(author)
    found = await restorable(
        call, prefix, is_wanted, ITEM_COUNT_MAX + 1, with_expelled=with_expelled
    )
    if held_ids:
        call.warnings.append(
            f"edits of forgotten memories were not restored ({len(held_ids):,}): read them with "
            "`hive cut-off list`, and restore each by its id"
        )
    return found[:ITEM_COUNT_MAX], len(found) > ITEM_COUNT_MAX


def _require_text(call: Call, kept: CutOff) -> CutOff:
    if not call.node.history.is_restorable(kept):
        raise NotFound(
            f"the text of {kept.delta.id.hex()[:12]} was forgotten, dropped or has expired",
            hint="`hive cut-off list` shows what is still kept",
        )
    return kept


def _filter(
    call: Call, prefix: str, author: Author, *, with_restored: bool
) -> Callable[[Delta], bool]:
    """Checks the prefix, and returns the test for the other arguments."""

    def is_wanted(delta: Delta) -> bool:
        leaf = call.node.trust.chain_of(RecordId(delta.header.leaf))
        name = (leaf.name if leaf.org == call.node.own.org else leaf.org_name) if leaf else ""
        is_author = author in (None, delta.header.author.hex(), name)
        return is_author and (with_restored or not restored_as(call, delta))

    if prefix:
        require_namespace(prefix)
    return is_wanted


def _entry(call: Call, kept: CutOff, made: Mapping[DeltaId, DeltaId] | None = None) -> CutOffEntry:
    delta = call.node.retention.as_shown(as_held(kept)).delta
    header = delta.header
    leaf = call.node.trust.chain_of(RecordId(header.leaf))
    reissue = restored_as(call, delta) or (made or {}).get(delta.id)
    return {
        "id": delta.id.hex(),
        "kind": Kind(header.kind).name.lower(),
        "namespace": header.namespace,
        "sequence": header.sequence,
        "author": header.author.hex(),
        "author_name": leaf.name if leaf else "",
        "expelled_org": leaf.org_name if leaf and leaf.org != call.node.own.org else "",
        "hlc_ms": hlc_wall_ms(header.hlc),
        "text": stored(views.text_of(delta), TextSource.of(delta)),
        "body": views.stored_body(delta),
        "cause": call.node.history.cause(kept),
        "cut_at_ms": kept.cut_at_ms,
        "kept_until_ms": call.node.history.kept_until_ms(kept),
        "restored_as": reissue.hex() if reissue else None,
    }
