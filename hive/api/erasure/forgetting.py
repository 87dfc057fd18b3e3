"""Operations that forget memories, by id, by key or by filter.

Each takes every version of a memory, all parts of a split item, and the pending writes that would
bring it back. Each reports the related entries that it leaves. `_erase` checks all its forgets
before the first effect, which is where a dry run stops.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import AbstractAsyncContextManager, aclosing, nullcontext
from dataclasses import field, replace
from typing import Annotated, Unpack, cast

import trio

from hive.api.calls.admission import decide, require_repeatable
from hive.api.calls.arguments import (
    ITEM_COUNT_MAX,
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
from hive.api.calls.drafts import forgetting
from hive.api.calls.filters import parse_filter
from hive.api.calls.operation import Cost, operation
from hive.api.calls.queueing import STALE_WARNING, is_offline
from hive.api.calls.results import Forgotten, ForgottenMatches, Written
from hive.api.calls.schema import Range
from hive.api.coordination.one_winner import require_one_winner
from hive.api.coordination.ordered_keys import OrderedKeys, ordered_write, require_immediate
from hive.api.cut_off.lookup import (
    cut_off_with_key,
    find_to_forget,
    with_cut_off_relatives,
)
from hive.api.erasure.backlog import index_backlog
from hive.api.erasure.copies import (
    left_behind,
    takes_forgets,
    was_copied_without_link,
    with_copies,
    without_uncopied,
    write_forget,
)
from hive.api.erasure.filtering import (
    GRAPH_KINDS,
    MEMORY_KINDS,
    ForgetFilter,
    queued_forget_of,
    stored_versions,
)
from hive.api.erasure.former_names import require_nothing_left
from hive.api.erasure.leftovers import LEFT_COUNT_MAX, Leftovers
from hive.api.erasure.ownerless import ownerless_versions
from hive.api.erasure.passages import record_passages
from hive.api.erasure.pending import as_target, own_open_writes, require_droppable, with_drafts
from hive.api.erasure.rights import forgettable, require_task_may_forget
from hive.api.erasure.selection import match_of
from hive.api.lookup import current_in, lives_by_key, require_value
from hive.api.memories.batch_reader import live_memories
from hive.api.memories.scoping import present_name
from hive.api.relocated import find_relocated, follow_key
from hive.api.watches.entries import entry
from hive.errors import ConfigError, NotFound, NotPermitted, Refused, StateError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.forget_marks import ending
from hive.memory.deltas.log import Held
from hive.memory.parts import item_key
from hive.memory.queries.filters import RecallFilter
from hive.memory.relocation import WITHDRAWN
from hive.memory.scopes import id_of
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.split_items import Item, item_of
from hive.node.outbox.sender import OFFLINE_REFUSALS
from hive.node.presentation import views
from hive.node.storage.memory_reader import MemoryReader
from hive.policy.actions import Action
from hive.policy.decisions import ALLOW
from hive.protocol.policy.queued_writes import Queued
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.trust.capability import FORGET_ANY, FORGET_OWN
from hive.wire.ids import DeltaId

Reason = Annotated[str, "Why. It is kept permanently, so do not repeat the content."]
Links = Annotated[
    bool | None,
    "Also erase links of this namespace, source, author or time. With a namespace that has such "
    "links, you must choose.",
]


@dataclass(slots=True)
class _Plan:
    """What one call has selected."""

    left: Leftovers
    targets: list[Held] = field(default_factory=list)
    pending_writes: list[Action] = field(default_factory=list)
    keys: set[tuple[str, str]] = field(default_factory=set)
    """Namespaces and keys whose pending puts go too, beside those of the targets."""
    withdrawn: set[DeltaId] = field(default_factory=set)
    """The targets whose copies in other namespaces stay."""
    ownerless: list[Held] = field(default_factory=list)
    """Further targets, which only the operator may erase, and which the agent may not read."""
    on_conflict: OnConflict = OnConflict.DEFAULT
    removal: AbstractAsyncContextManager[None] = field(default_factory=nullcontext)
    """Removes a coordinated key. Enter it after every check, and write the forgets inside it."""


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
) -> Forgotten:
    """Erase memories by id or key, with all their versions, on every node. It cannot be undone."""
    await call.node.relocator.follow_bindings()
    if key is not None and not ids:
        namespace = call.namespace(namespace)
        if if_version and not check_locally:
            require_one_winner(call, namespace, "if_version")
        return await _forget_key(call, namespace, key, if_version, reason, dry_run)
    if ids is None or key is not None or if_version:
        raise ConfigError(
            "forget: the argument 'ids' is missing" if ids is None else "ids and key are mixed",
            hint="give either ids, or `key` with its namespace and `if_version`",
        )
    return await _forget_ids(call, ids, namespace or "", reason, dry_run)


async def _forget_ids(
    call: Call, ids: Sequence[str], namespace: str, reason: str, dry_run: bool
) -> Forgotten:
    writes = {each.id.hex(): each for each in own_open_writes(call, namespace)}
    writes |= {id[:16]: each for id, each in writes.items()}  # as messages print an action's id
    plan = _Plan(Leftovers(call))
    plan.pending_writes = [writes[id] for id in ids if id in writes]
    for action in plan.pending_writes:
        require_droppable(call, action)
    stored = dict.fromkeys(id for id in ids if id not in writes)
    named = []
    for id in stored:
        if ownerless := await ownerless_versions(call, id):
            plan.ownerless += ownerless
        else:
            named.append(await _find(call, id))
    for name in dict.fromkeys(held.delta.header.namespace for held in named):
        await call.node.writes.wait_for_log(call.agent, name)
    await index_backlog(call, targets=named)
    async with call.shared.editing:
        versions: dict[DeltaId, Held] = {}
        for held in named:
            if held.delta.id not in versions:
                versions |= {each.delta.id: each for each in await stored_versions(call, held)}
        plan.targets = forgettable(call, await _with_whole_items(call, [*versions.values()]))
        return await _erase(call, plan, reason, dry_run)


async def _find(call: Call, id: str) -> Held:
    await trio.lowlevel.checkpoint()
    try:
        held = call.node.relocator.returns.own_successor(find_to_forget(call, id))
    except NotFound:
        return await find_relocated(call, id)
    was_copied_without_link(call, held)
    return held


async def _forget_key(
    call: Call, namespace: str, key: str, if_version: str | None, reason: str, dry_run: bool
) -> Forgotten:
    """A key without a memory is no error, so that a retry succeeds."""
    await call.node.writes.wait_for_log(call.agent, namespace)
    await index_backlog(call, [namespace])
    async with ordered_write(call, namespace, [key], forgets=True) as ordered, call.shared.editing:
        await call.node.driver.wait_for_writes()
        (life,) = await lives_by_key(call, namespace, [key], whole=True)
        current = ordered.current(key) if ordered else current_in(call, life)
        if if_version is not None and not call.earlier.ids:
            newest = current if ordered else await follow_key(call, namespace, key, current)
            await require_value(call, key, newest, if_version)
        shown = live_memories(call, [current] if current else [], {})
        versions = list(filter(None, await paced_map(call.get, life.stored_ids)))
        versions += await cut_off_with_key(call, namespace, key)
        if not versions and call.node.relocator.covers(namespace):
            elsewhere = await call.node.relocator.finder().with_key_elsewhere(namespace, key)
            for held in filter(None, map(call.get, elsewhere)):
                versions += await stored_versions(call, held)
        # An adapter's namespace is no scope. An item there can have parts without a head.
        is_scope = id_of(namespace.rpartition("/")[2]) is not None
        item = (
            []
            if is_scope or not call.may_read(namespace)
            else [Item(namespace, call.node.own.org, key)]
        )
        targets = forgettable(call, await _with_whole_items(call, versions, item))
        plan = _Plan(Leftovers(call), targets, keys={(namespace, key)})
        plan.on_conflict = OnConflict.FAIL if if_version else OnConflict.DEFAULT
        if not (ordered or targets) and is_offline(call, namespace):
            call.warnings.append(STALE_WARNING)
        is_newer_value = call.earlier.ids and current is not None
        if ordered and not is_newer_value:
            _plan_removal(call, ordered, namespace, key, plan)
        done = await _erase(call, plan, reason, dry_run)
    return {**done, "memory": shown[0][0]} if shown else done


def _plan_removal(call: Call, ordered: OrderedKeys, namespace: str, key: str, plan: _Plan) -> None:
    """Has the plan make a coordinated key absent on all nodes, before its versions are erased."""
    id = ordered.value_id(key)
    require_repeatable(call, namespace, [Kind.FORGET])
    if plan.on_conflict is OnConflict.FAIL:
        require_immediate(call, namespace, Kind.FORGET)
    if id and all(each.delta.id != id for each in plan.targets):
        ordered.require_may_remove("this agent may not remove")
        call.warnings.append(
            f"the key is removed, but its version {id.hex()[:12]} is not erased: "
            "only the organisation that wrote it can forget it"
        )
    if decide(call, Kind.FORGET, namespace).effect == ALLOW:  # or else the key ends when approved
        plan.removal = ordered.removing(key)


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
    return await _forget_filtered(
        call, prefix or "", wanted, contains or "", links, reason, dry_run
    )


async def _forget_filtered(
    call: Call,
    prefix: str,
    wanted: RecallFilter,
    contains: str,
    links: bool | None,
    reason: str,
    dry_run: bool,
) -> ForgottenMatches:
    selector = ForgetFilter(call, prefix, wanted, contains, bool(links))
    plan = _Plan(Leftovers(call))
    matches: list[list[Held]] = []
    skipped = 0
    more = False

    def is_allowed(group: list[Held]) -> bool:
        nonlocal skipped
        try:
            forgettable(call, group)
        except NotPermitted:
            skipped += 1
            plan.left.add([match_of(call, group[-1])])
            return False
        return True

    present = present_name(call, prefix)
    searched = call.namespaces(prefix) + (call.namespaces(present) if present else ())
    await index_backlog(call, searched, searches=True)
    if links is None and prefix and await selector.leaves_links():
        raise StateError(
            f"{prefix} also has links or entities, which recall would still return; "
            "nothing was erased",
            hint="erase them too with --links (`links=true`), or keep them with --no-links "
            "(`links=false`)",
        )
    plan.pending_writes = await selector.pending_writes()
    await call.node.relocator.try_catch_up()  # a withdrawal must not take a memory's only copy
    async with call.shared.editing, aclosing(selector.groups(_reach(call))) as groups:
        async for group in groups:
            if more := len(matches) == ITEM_COUNT_MAX:
                break
            matches += filter(is_allowed, [group])
            await trio.lowlevel.checkpoint()
        by_content = call.scope.has_scope_id or not selector.ignores_content
        if prefix and not by_content:
            matches = await without_uncopied(call, matches, dry_run=dry_run)
        pieces = await call.memories.pieces_of([group[-1] for group in matches])
        for group in matches:
            item = item_of(call.node, group[-1].delta) if pieces else None
            whole = [*group, *pieces.get(item, ())] if item else group
            plan.targets += whole if whole is group or is_allowed(whole) else ()
        plan.withdrawn = await left_behind(call, plan.targets, by_content=by_content)
        if present and not more:
            erased = [held for held in plan.targets if held.delta.id not in plan.withdrawn]
            there = ForgetFilter(call, present, wanted, contains, bool(links))
            await require_nothing_left(call, present, there, erased)
        if not more:
            room = len(plan.targets) + LEFT_COUNT_MAX + 1
            await plan.left.add_containing(contains, prefix, room)
            plan.left.add(rest := await selector.rest(room))
            own = (match.held for match in rest if match.org == call.node.own.org)
            plan.left.has_matching_links = links is None and any(
                held.delta.header.kind in GRAPH_KINDS for held in own
            )
        done = await _erase(call, plan, reason, dry_run)
    result = cast("ForgottenMatches", {**done, "skipped": skipped, "more": more})
    if plan.withdrawn:
        result["withdrawn"] = len(plan.withdrawn)
    return result


async def _with_whole_items(call: Call, some: list[Held], also: Sequence[Item] = ()) -> list[Held]:
    pieces = (x for each in (await call.memories.pieces_of(some, also)).values() for x in each)
    return list({held.delta.id: held for held in (*some, *pieces)}.values())


def _key_of(held: Held) -> tuple[str, str] | None:
    """The namespace and key of a memory. A part has the key of its item."""
    content, namespace = views.content_in(held.delta), held.delta.header.namespace
    if content is None or content.key is None:
        return None
    return namespace, item_key(namespace, content.kind, content.key) or content.key


async def _pending_puts(call: Call, plan: _Plan) -> list[Action]:
    """The pending writes of a forgotten key. They need not build on any of its versions."""
    if not (others := [x for x in own_open_writes(call, "") if x not in plan.pending_writes]):
        return []
    keys = plan.keys.union(filter(None, await paced_map(_key_of, plan.targets)))
    names = {namespace for namespace, _ in keys}
    nearby = [
        each
        for each in others
        if each.proposal.namespace in names
        if any(ref.kind in MEMORY_KINDS for ref in each.proposal.writes)
    ]
    writes = await with_drafts(call, nearby)
    warnings = [each.unsearched_warning for each in writes if not each.drafts]
    call.warnings += [each for each in warnings if each not in call.warnings]
    return [each.action for each in writes if not keys.isdisjoint(map(_key_of, each.drafts))]


def _droppable(call: Call, actions: Iterable[Action]) -> list[Held]:
    """The pending writes that the agent may forget, as targets. It warns of the others."""
    found = []
    for id, action in {each.id: each for each in actions}.items():
        call.disclose(action.proposal.namespace)
        try:
            require_droppable(call, action)
            call.require_key_on_node(f"forget the pending write {id.hex()[:16]}")
        except NotPermitted as error:
            call.warnings.append(f"{error}; see `hive policy pending {id.hex()[:16]}`")
        else:
            found.append(as_target(call, id, action.proposal))
    return found


def _reach(call: Call) -> MemoryReader:
    """Also has the queued writes of other agents, if this one may forget them."""
    seen = call.memories.writes

    def is_reached(queued: Queued) -> bool:
        return queued.id in seen or call.allows(FORGET_ANY, queued.write.namespace)

    return call.with_queued(is_reached) or call.memories


async def _queued_writes(call: Call, plan: _Plan, targets: Sequence[Held]) -> list[Held]:
    """The other queued writes of these memories, keys and items, also the refused ones.

    A forget with a condition leaves those that its caller cannot see: they are concurrent writes.
    """
    reach = call.memories if plan.on_conflict is OnConflict.FAIL else _reach(call)
    if not reach.writes:
        return []
    keys = plan.keys.union(filter(None, await paced_map(_key_of, targets)))
    named = dict.fromkeys(each.delta.id for each in targets)
    keyed = await paced_map(
        lambda x: x.id if _key_of(x.held) in keys else b"", reach.writes.values()
    )
    found = await reach.writes_of([*named, *filter(None, keyed)])
    return forgettable(call, [each for each in found if each.delta.id not in named])


async def _erase(call: Call, plan: _Plan, reason: str, dry_run: bool) -> Forgotten:
    node = call.node
    whole = [held for held in plan.targets if held.delta.id not in plan.withdrawn]
    targets = await with_cut_off_relatives(call, await with_copies(call, whole))
    targets += [held for held in plan.targets if held.delta.id in plan.withdrawn]
    targets += await _queued_writes(call, plan, targets)
    erased_before = await _targets_of_earlier_forgets(call)
    if call.earlier.ids:  # a repeat spares what was written after the first request
        first_hlc = call.require_stored(call.earlier.ids[0]).delta.header.hlc
        targets = [
            held
            for held in targets
            if held.delta.header.hlc < first_hlc and held.delta.id not in erased_before
        ]
    for each in targets:
        require_task_may_forget(call, each)
    writes = _droppable(call, [*plan.pending_writes, *await _pending_puts(call, plan)])
    queued = {x.delta.id: x for x in targets if x.delta.id in node.outbox.entries}
    earlier = {x.delta.id: found for x in targets if (found := queued_forget_of(call, x))}
    new = [each for each in targets if not (each.delta.id in queued or each.delta.id in earlier)]
    withdrawn = [held for held in new if held.delta.id in plan.withdrawn]
    erased = [held for held in new if held.delta.id not in plan.withdrawn]
    abandoned = [held for held in erased if node.access.exit_refusal(held.delta.header.namespace)]
    erased = [held for held in erased if takes_forgets(call, held.delta.header.namespace)]
    ownerless = list({held.delta.id: held for held in plan.ownerless}.values())
    abandoned += ownerless
    drafts = [(name, ending(draft)) for name, draft in forgetting([*erased, *writes], reason)]
    if withdrawn:
        drafts += forgetting(withdrawn, f"{WITHDRAWN}: {reason}" if reason else WITHDRAWN)
    targets = [*erased_before.values(), *targets]
    gone = {held.delta.id for held in targets}
    not_withdrawn = [held for held in targets if held.delta.id not in plan.withdrawn]
    entries = await paced_map(lambda held: entry(call, held), targets)
    for held, shown in zip(targets, entries, strict=True):
        if (id := held.delta.id) in queued:
            call.disclose(held.delta.header.namespace, [id])
            shown["text"] = shown["text"] if id in call.memories.writes else ""
    entries += [
        entry(call, replace(held, delta=replace(held.delta, body=b""))) for held in ownerless
    ]
    left = await plan.left.report([*targets, *writes])
    done = Forgotten(dry_run=dry_run, targets=entries, forgets=[], left=left)
    copies, denied = await plan.left.report_copies(not_withdrawn, gone)
    if copies:
        done["copies"] = copies
    if denied:
        done["copies_denied"] = denied
    if writes:
        done["pending_writes"] = [each.delta.id.hex() for each in writes]
    if abandoned:
        done["own_copies"] = [held.delta.id.hex() for held in abandoned]
    if dry_run:
        await call.check_dry_run(drafts)
        return done
    await call.check_all(drafts)
    await record_passages(call, not_withdrawn)
    call.queued |= {each.id: each for each in earlier.values()}
    async with plan.removal:
        done["forgets"], awaiting_approval = await _write(call, drafts, plan.on_conflict)
        await node.outbox.discard(queued)
        if abandoned:
            await node.kinds.abandoned.erase(abandoned)
        if awaiting_approval:
            raise awaiting_approval
    waiting = {id.hex() for x in call.queued.values() for id in getattr(x.body, "targets", ())}
    for target in entries:
        target["state"] = "forget_queued" if target["id"] in waiting else "forgotten"
    await node.held_review.drop_forgotten()
    return done


async def _targets_of_earlier_forgets(call: Call) -> dict[DeltaId, Held]:
    bodies = (views.body_of(call.require_stored(id).delta) for id in call.earlier.ids)
    ids = [id for body in bodies if isinstance(body, ForgetBody) for id in body.targets]
    return {held.delta.id: held for held in await paced_map(call.get, ids) if held}


def _is_writable(call: Call, namespace: str) -> bool:
    refusal = call.node.writes.refusal(call.agent, namespace)
    is_offline = refusal and refusal.reason.code in OFFLINE_REFUSALS
    return not is_offline and call.node.access.gate.has_lease(namespace, clocks.read())


async def _write(
    call: Call, drafts: Sequence[tuple[str, Draft]], on_conflict: OnConflict
) -> tuple[list[Written], Refused | None]:
    """Returns the forgets, and the error to raise if some await approval.

    The namespaces that an outage affects go first, so that its refusal precedes every effect.
    If they are queued instead, all of them must fit.
    """
    made = [call.written(id) for id in call.earlier.ids]
    waiting = list[Refused]()
    if len(drafts) > 1:
        writable = await paced_map(lambda each: _is_writable(call, each[0]), drafts)
        queued = [x.body.to_body() for (_, x), ok in zip(drafts, writable, strict=True) if not ok]
        if queued and call.may_queue:
            call.node.outbox.require_room(queued, are_forgets=True)
        drafts = [drafts[at] for at in sorted(range(len(drafts)), key=writable.__getitem__)]
    for namespace, draft in drafts:
        try:
            ids = await write_forget(call, namespace, replace(draft, on_conflict=on_conflict))
            made += map(call.written, ids)
        except Refused as error:
            if error.reason != APPROVAL_REQUIRED.code:
                error.hint += f" Forgets already done: {len(made)}." if made else ""
                raise
            waiting.append(error)  # the other targets must not be dropped
    if waiting:
        if len(drafts) > 1:
            waiting[0].hint += f" Forgets pending: {len(waiting)}; already done: {len(made)}."
        waiting[0].hint += "".join(f" Warning: {each}." for each in call.warnings)
    return made, next(iter(waiting), None)
