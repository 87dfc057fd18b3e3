"""The one selector behind `subject_find`, `subject_export` and `subject_erase`.

It reads the stored bodies and not an index, so it also finds earlier versions, unindexed and
expired memories, and the copies outside the logs (`hive.node.inventory.text_places`). Like a
forget, it then takes every version of each memory and every part of a split item. It also takes the
scope that the term names, and pending writes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncGenerator, Callable, Container, Iterator, Sequence
from contextlib import aclosing
from dataclasses import field, replace
from itertools import chain, islice
from typing import Final

import trio

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.calls.results import SubjectEntry
from hive.api.cut_off.lookup import relatives_of
from hive.api.erasure.late_entries import SearchMark, mark_search
from hive.api.erasure.pending import as_target, open_writes, with_drafts
from hive.api.erasure.requests import is_message
from hive.api.erasure.reset_gaps import reset_gaps
from hive.api.erasure.scope_gaps import Cause, Gap, scope_gaps
from hive.api.exports import has_damage
from hive.api.graph.arguments import scope_of
from hive.api.lookup import version_ids
from hive.api.projects.erasure import all_copies
from hive.errors import DAMAGED_HINT, StateError
from hive.graph.query.entities import Entities
from hive.graph.query.view import View, WorkLimitReached
from hive.graph.storage.index import GraphIndex
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import EntityBody, LinkBody, LinkBodyV2
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Kind
from hive.memory.deltas.log import Held, State
from hive.memory.erasure.terms import Term, text_in
from hive.node.approvals.pending_writes import written_by
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.matching import Matcher
from hive.node.erasure.split_items import is_part, item_of
from hive.node.presentation import views
from hive.node.presentation.erased_scopes import shown_name
from hive.node.runtime.followers.graph_indexer import need_of
from hive.policy.actions import Action
from hive.store.lmdb.erasure.body_scan import scan_bodies
from hive.store.lmdb.row_search import live_ids
from hive.store.lmdb.store import LmdbStore
from hive.trust.capability import covers_namespace
from hive.wire.clock import HLC_MAX, Hlc, hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

MATCH_COUNT_MAX: Final = 10_000
PAGE_COUNT: Final = 2_048
SCOPE_FIELD: Final = "scope_id"
DAMAGE_WARNING: Final = f"damaged entries were not searched, or only in part: {DAMAGED_HINT}"
TERM_LENGTH_MIN: Final = 4
BROAD_COUNT_MIN: Final = 10
"""Fewer matches than this are never "most of a namespace": a person can review them."""
_NARROW_SHARE: Final = 8
"""A prefix with less than 1/N of the store is read by its logs, which is faster than a scan."""


@dataclass(frozen=True, slots=True)
class Match:
    held: Held
    org: bytes
    fields: tuple[str, ...]
    """Where the term is. Empty for another version of a memory that matches."""
    is_cut_off: bool
    action: Action | None = None
    """Set for a draft that waits for approval. It has no id of its own, so it has its action's."""
    is_queued: bool = False

    @property
    def id(self) -> DeltaId:
        return DeltaId(self.action.id) if self.action else self.held.delta.id

    @property
    def namespace(self) -> str:
        return self.held.delta.header.namespace


@dataclass(slots=True)
class Selection:
    term: Term
    groups: list[list[Match]] = field(default_factory=list)
    """One for each memory, with its versions, and one for each other delta."""
    scopes: list[str] = field(default_factory=list)
    """The stored namespaces in the scopes whose id is the term."""
    aliases: list[str] = field(default_factory=list)
    replaced: set[DeltaId] = field(default_factory=set)
    """The versions that are not their memory's current one."""
    unsearched: list[Action] = field(default_factory=list)
    """This organisation's pending writes whose drafts could not be fetched."""
    gaps: list[Gap] = field(default_factory=list)
    mark: SearchMark | None = None

    @property
    def matches(self) -> list[Match]:
        return [match for group in self.groups for match in group]


async def select(call: Call, term: Term, prefix: str) -> Selection:
    """Everything readable at or below a prefix that concerns the term; raises `StateError` if that
    is more than `MATCH_COUNT_MAX`."""
    selection = Selection(term, gaps=scope_gaps(call, prefix), mark=mark_search(call, prefix))
    # First, so that a write that is approved meanwhile is found in the store instead.
    pending = await pending_matches(call, selection, open_writes(call, prefix))
    named = await paced_map(lambda name: term.scope_in(name) and name, call.namespaces(prefix))
    selection.scopes = list(filter(None, named))
    found = await _in_scope(call, term, prefix, selection.scopes)
    found |= {each.id: each for each in await containing(call, term, prefix, MATCH_COUNT_MAX + 1)}
    _require_few(len(found))
    if aliases := await _aliases(call, term, prefix, list(found.values())):
        selection.aliases = sorted({name for _, name in aliases})
        found = {each.id: each for each in await _using(call, prefix, aliases)} | found
    taken: set[DeltaId] = set()
    pieces = await call.memories.pieces_of([each.held for each in found.values()])
    for match in sorted(found.values(), key=lambda each: (each.held.delta.header.hlc, each.id)):
        if match.id not in taken:
            versions = await _versions(call, match, selection.replaced)
            if pieces and (item := item_of(call.node, match.held.delta)):
                versions += pieces.get(item, ())
            new = {x.delta.id: x for x in versions if x.delta.id not in taken}.values()
            selection.groups.append([found.get(x.delta.id) or match_of(call, x, ()) for x in new])
            taken.update(held.delta.id for held in new)
            _require_few(len(taken))
    selection.groups += pending
    selection.gaps += await reset_gaps(call, prefix)
    if DAMAGE_WARNING in call.warnings:
        selection.gaps.append(Gap(prefix, Cause.DAMAGED))
    return selection


async def _in_scope(
    call: Call, term: Term, prefix: str, scopes: Sequence[str]
) -> dict[DeltaId, Match]:
    """Everything in the scopes whose id is the term, apart from erasure requests."""
    found: dict[DeltaId, Match] = {}
    async with aclosing(stored_in(call, prefix, scopes)) as stored:
        async for match in stored:
            if term.scope_in(match.namespace) and not is_message(match.held.delta):
                found[match.id] = replace(match, fields=(SCOPE_FIELD,))
                _require_few(len(found))
    return found


async def stored_in(
    call: Call, prefix: str, namespaces: Sequence[str], known: Container[DeltaId] = ()
) -> AsyncGenerator[Match]:
    """The erasable deltas with a body in these namespaces, and those outside the logs.

    It does not read the `known` ones from the logs.
    """
    store = call.node.store
    ids = (id for name in namespaces for id in live_ids(store, name) if id not in known)
    deltas = chain(filter(None, map(store.delta, ids)), call.node.places.copies())
    while page := await trio.to_thread.run_sync(lambda: list(islice(deltas, PAGE_COUNT))):
        for match in await erasable_among(call, prefix, page):
            yield match


async def erasable_among(call: Call, prefix: str, deltas: Sequence[Held]) -> list[Match]:
    """Those that have a body, may be erased, and are visible to the caller."""

    def judge(held: Held) -> Match | None:
        header = held.delta.header
        is_erasable = held.delta.body and header.kind not in PERMANENT_KINDS
        is_wanted = is_erasable and covers_namespace(prefix, header.namespace)
        return match_of(call, held) if is_wanted and _may_see(call, held) else None

    return list(filter(None, await paced_map(judge, deltas)))


def _may_see(call: Call, held: Held) -> bool:
    id = held.delta.id
    is_hidden = outbox.is_queued(call.node, id) and id not in call.memories.writes
    return not is_hidden and call.may_read(held.delta.header.namespace)


async def pending_matches(
    call: Call, selection: Selection, actions: Sequence[Action]
) -> list[list[Match]]:
    """One group for each of these pending writes of this organisation that concerns the term."""
    term, own, groups = selection.term, call.node.own.org, []
    matcher, holders_of = Matcher(term), call.node.access.holders.of
    actions = [x for x in actions if own in holders_of(x.proposal.namespace)]
    for write in await with_drafts(call, actions):
        action, proposal = write.action, write.action.proposal
        if action.state == "approved" and await written_by(call.node.store, proposal):
            continue
        scope = (SCOPE_FIELD,) if term.scope_in(proposal.namespace) else ()
        group = [
            Match(held, proposal.proposer.org, fields, False, action)
            for held in write.drafts or [as_target(call, action.id, proposal)]
            if (fields := matcher.fields(held.delta) or scope)
        ]
        if group and proposal.proposer.org == own:
            groups.append(group)
        elif group:
            call.disclose(proposal.namespace)
            call.warnings.append(
                f"the pending write {action.id.hex()[:16]} of {proposal.proposer.org_name} "
                "contains the term: ask that organisation to withdraw it"
            )
        elif not write.drafts:
            call.warnings.append(write.unsearched_warning)
            selection.unsearched += [action] if proposal.proposer.org == own else []
    return groups


def _require_few(count: int) -> None:
    if count > MATCH_COUNT_MAX:
        raise StateError(
            f"the term matches more than {MATCH_COUNT_MAX:,} entries",
            hint="use a longer term, or take one namespace at a time with --namespace",
        )


async def containing(call: Call, term: Term, prefix: str, count_max: int) -> list[Match]:
    """The readable deltas whose own body contains the term."""
    matcher = Matcher(term)

    def fields(delta: Delta) -> tuple[str, ...]:
        names = matcher.fields(delta)
        return tuple(x for x in names if x != "metadata") if is_message(delta) else names

    return await _scan(call, prefix, matcher.is_candidate, fields, count_max)


async def _scan(
    call: Call,
    prefix: str,
    is_candidate: Callable[[bytes], bool],
    fields: Callable[[Delta], tuple[str, ...]],
    count_max: int,
) -> list[Match]:
    def judge(held: Held) -> Match | None:
        name = held.delta.header.namespace
        is_content = held.delta.header.kind != Kind.READS
        is_visible = is_content and covers_namespace(prefix, name) and _may_see(call, held)
        names = fields(held.delta) if is_visible else ()
        return match_of(call, held, names) if names else None

    damaged: list[bool] = []
    narrow = None if call.sees_everything and not prefix else call.namespaces(prefix)
    copies, found = call.node.places.copies(), list[Match]()
    pages = _candidates(call.node.store, narrow, copies, is_candidate, damaged)
    while len(found) < count_max:
        if (page := await trio.to_thread.run_sync(next, pages, None)) is None:
            break
        found += filter(None, await paced_map(judge, page))
    if any(damaged) and call.sees_everything and DAMAGE_WARNING not in call.warnings:
        call.warnings.append(DAMAGE_WARNING)
    return found[:count_max]


def _candidates(
    store: LmdbStore,
    namespaces: Sequence[str] | None,
    copies: Iterator[Held],
    is_wanted: Callable[[bytes], bool],
    damaged: list[bool],
) -> Iterator[list[Held]]:
    """Pages of deltas, which may include other namespaces. Advance it in a worker thread."""

    def pages(deltas: Iterator[Held]) -> Iterator[list[Held]]:
        while page := list(islice(deltas, PAGE_COUNT)):
            yield [held for held in page if held.delta.body and is_wanted(held.delta.body)]

    row, last = 0, store.last_row()
    heads = [head for name in namespaces or () for head in store.heads(name)]
    if namespaces is not None and sum(head.sequence for head in heads) * _NARROW_SHARE < last:
        damaged.append(has_damage(store, namespaces))
        yield from pages(held for head in heads for held in views.log_of(store, head))
    else:
        while (
            row < last and (page := scan_bodies(store, row, PAGE_COUNT, is_wanted)).last_row > row
        ):
            row = page.last_row
            damaged.append(page.damaged_count > 0)
            yield page.hits
    yield from pages(copies)


def match_of(call: Call, held: Held, fields: tuple[str, ...] = ()) -> Match:
    if held.delta.id in call.memories.writes or outbox.is_queued(call.node, held.delta.id):
        return Match(held, call.node.own.org, fields, False, is_queued=True)
    org = call.node.trust.org_of(RecordId(held.delta.header.leaf)) or b""
    stored = call.node.store.delta(held.delta.id)
    return Match(held, org, fields, stored is None or stored.state is State.VOID)


def _entity_names(delta: Delta) -> tuple[str, ...]:
    match body := views.body_of(delta):
        case EntityBody():
            return (body.name, *body.aliases)
        case LinkBody() | LinkBodyV2():
            return body.subject, body.object
        case _:
            return ()


async def _aliases(
    call: Call, term: Term, prefix: str, found: list[Match]
) -> set[tuple[bytes, str]]:
    """The other names of the entities named by the term, with the organisation behind each."""
    named = {
        (match.org, name)
        for match in found
        if match.held.delta.header.kind == Kind.ENTITY
        for name in _entity_names(match.held.delta)
        if term.equals(name)
    }
    if not named:
        return set()
    scope = scope_of(call, call.namespaces(prefix))

    def resolve(index: GraphIndex) -> set[tuple[bytes, str]]:
        entities = Entities(View(index, scope))
        return {(org, each) for org, name in named for each in entities.names(org.hex(), name)}

    try:
        aliases = await call.node.graph.read_always(resolve, need=need_of(scope))
        return {(org, name) for org, name in aliases if not term.is_in(name)}
    except WorkLimitReached:
        hint = "take one namespace at a time with --namespace"
        raise StateError("the entity has too many aliases", hint=hint) from None


async def _using(call: Call, prefix: str, aliases: set[tuple[bytes, str]]) -> list[Match]:
    """The links and entity statements in which an organisation uses one of its aliases."""
    names = {name for _, name in aliases}

    def fields(delta: Delta) -> tuple[str, ...]:
        org = call.node.trust.org_of(RecordId(delta.header.leaf))
        return ("alias",) if any((org, name) in aliases for name in _entity_names(delta)) else ()

    def is_candidate(body: bytes) -> bool:
        return not names.isdisjoint(text_in(body).split("\0"))

    return await _scan(call, prefix, is_candidate, fields, MATCH_COUNT_MAX + 1)


async def _versions(call: Call, match: Match, replaced: set[DeltaId]) -> list[Held]:
    """The match and its other versions, also across a truncation, oldest first."""
    store, found = call.node.store, {match.id: match.held}
    if match.held.delta.header.kind in (Kind.MEMORY, Kind.SUPERSEDE):
        ids = await version_ids(call, match.held)
        replaced.update(ids[:-1])
        found |= {held.delta.id: held for held in await paced_map(call.get, ids) if held}
    for copies in await all_copies(call, list(found.values())):
        readable = filter(None, map(call.get, copies.deltas))
        found |= {held.delta.id: held for held in readable if held.delta.body}
    found |= {held.delta.id: held for held in await call.memories.writes_of(list(found))}
    pending = list(found.values()) if store.cut_off_ids(b"", 1) or store.restored_pairs(1) else []
    while pending:
        for held in await relatives_of(call, pending.pop()):
            header = held.delta.header
            place = header.namespace, call.node.trust.org_of(RecordId(header.leaf))
            is_new = held.delta.body and held.delta.id not in found
            if is_new and place == (match.namespace, match.org):
                found[held.delta.id] = held
                pending.append(held)
    await trio.lowlevel.checkpoint()
    return sorted(found.values(), key=lambda held: held.delta.header.hlc)


def entry_of(call: Call, match: Match, *, is_replaced: bool) -> SubjectEntry:
    """A match without its content. It reveals that the term is there, so it counts as a read."""
    call.disclose(match.namespace, () if match.action else (match.id,))
    header = match.held.delta.header
    author = call.node.trust.chain_of(RecordId(header.leaf))
    author_name, org_name = (author.name, author.org_name) if author else ("", "")
    if match.action:
        proposer = match.action.proposal.proposer
        state, author_name, org_name = "pending", proposer.agent, proposer.org_name
    elif match.is_queued:
        state = "queued"
    elif match.is_cut_off:
        state = "cut_off"
    elif call.node.retention.has_ended(header):
        state = "expired"
    else:
        state = "superseded" if is_replaced else "current"
    return {
        "id": match.id.hex(),
        "kind": Kind(header.kind).name.lower(),
        "state": state,
        "namespace": header.namespace,
        "author_name": author_name,
        "org_name": org_name,
        "foreign": match.org != call.node.own.org,
        "hlc_ms": hlc_wall_ms(header.hlc),
        "fields": list(match.fields),
    }


async def why_broad(call: Call, selection: Selection) -> list[str]:
    """The reasons to doubt that the term names one person."""
    reasons = []
    if len(selection.term.folded) < TERM_LENGTH_MIN:
        reasons.append(f"the term is shorter than {TERM_LENGTH_MIN} characters")
    counts = Counter(match.namespace for match in selection.matches)
    parts = Counter(x.namespace for x in selection.matches if is_part(x.held.delta))
    for name, count in sorted(counts.items()):
        # Only an escaped segment is certainly a scope id. A plain one may be a topic.
        is_scope = "." in selection.term.scope_in(name)
        if count - parts[name] >= BROAD_COUNT_MIN and not is_scope:
            live = await trio.to_thread.run_sync(_live_count, call.node.store, name, 2 * count)
            live += sum(each.write.namespace == name for each in call.memories.writes.values())
            if live < 2 * count:
                reasons.append(f"the term matches most of {name} ({count:,} entries)")
    return reasons


def _live_count(store: LmdbStore, namespace: str, enough: int) -> int:
    count, first, behind = 0, Hlc(0), b""
    while count < enough and (
        page := store.summaries(namespace, first, Hlc(HLC_MAX), PAGE_COUNT, behind)
    ):
        count += sum(each.state is State.LIVE for each in page)
        first, behind = page[-1].hlc, page[-1].id
    return count


async def unerasable_places(call: Call, term: Term, prefix: str) -> list[str]:
    """Warnings about the places outside deltas that contain, or may contain, the term."""
    node = call.node

    def if_partly_named(name: str) -> str:
        is_part_of_name = term.is_in_namespace(name) and not term.scope_in(name)
        return name if is_part_of_name and shown_name(node.store, name) == name else ""

    names = await paced_map(if_partly_named, call.namespaces(prefix))
    found = [
        f"the name of the namespace {name} contains the term and cannot be erased; its entries "
        "are selected only if they contain it too: use the whole scope id as the term, or see "
        f"`hive forget --namespace {name}`"
        for name in islice(filter(None, names), BROAD_COUNT_MIN)
    ]
    found += [
        f"{path} was not searched: take any missing writes with `hive repair --from`, delete it, "
        "and repeat this"
        for path in node.home.replaced_stores
    ]
    live = node.claim_names.live(call.now_ms)
    claimed = await paced_map(lambda x: x[0] if term.is_in(x[1]) else "", live)
    found += [
        f"the name of a claim in {name} contains the term, and stays on this node until the claim "
        "has ended: see `hive claim --list`"
        for name in dict.fromkeys(claimed)
        if name and covers_namespace(prefix, name)
    ]
    return found + [
        f"the action {action.id.hex()[:16]} has the term in a policy or a comment, and the "
        "governance log cannot be erased"
        for action in node.approvals.actions()
        if any(map(term.is_in, (action.proposal.source, *(v.comment for v in action.votes))))
    ]
