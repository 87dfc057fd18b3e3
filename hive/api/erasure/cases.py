"""Subject cases: the ids that each `subject_erase` selected, kept for its certificate.

A case does not store its term, only a hash of the term with each matching salted body. These hashes
match a repeated request to its case, and reveal nothing once the bodies are erased.

A pending write whose node was unreachable has no known body. Until a repeated request has checked
it, the case keeps a short hash of the term with its action's id. It does the same for a gap in the
scope that a repeated request on this node can close, and for a search by a node that may have been
behind (`late_entries`).

The short hash has 24 bits.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, field, replace
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.erasure.late_entries import marks_of, replace_marks, unstore_marks
from hive.api.erasure.receipts import org_names
from hive.api.erasure.scope_gaps import Gap, ancestor_without, gap_with_id
from hive.api.erasure.selection import Match, Selection
from hive.lazy_dataclass import dataclass
from hive.memory.held_edits import is_held_copy
from hive.node import clocks
from hive.node.erasure.case_notes import GAP, SEARCH, CaseNotes, case_key, searched_logs
from hive.policy.actions import Party, Proposal, WriteRef
from hive.protocol.erasure.receipts import erasable
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.trust.capability import covers_namespace
from hive.wire.ids import DIGEST_BYTES, DeltaId, RecordId, digest

TAG_BYTES: Final = 8
_UNSEARCHED_TAG_BYTES: Final = 3


@dataclass(slots=True)
class Case:
    number: int
    id: str
    opened_at_ms: int
    ids: list[str] = field(default_factory=list)
    tags: list[str] = field(default_factory=list)
    """The hashes of the matching bodies, and one for each outbox without a match (`outboxes`)."""
    pending: dict[str, str] = field(default_factory=dict)
    """By action id: the proposal of a selected pending write, with only its matching drafts.

    A queued write is kept in the same form under its provisional id. Only this node has held it.
    """
    unsearched: dict[str, list[str]] = field(default_factory=dict)
    """By action id: the namespace of a pending write that could not be searched, and a tag.

    A gap in the scope is kept in the same form, so that it too makes the case incomplete.
    """

    @property
    def gaps(self) -> dict[str, Gap]:
        found = (gap_with_id(id, prefix) for id, (prefix, _) in self.unsearched.items())
        return {gap.id: gap for gap in found if gap}

    @property
    def proposals(self) -> dict[bytes, Proposal]:
        return {
            bytes.fromhex(id): Proposal.from_body_untrusted(bytes.fromhex(body))
            for id, body in self.pending.items()
        }

    def to_write(self) -> PutMeta:
        """The stored format leaves out empty maps."""
        fields = {name: value for name, value in asdict(self).items() if value != {}}
        return PutMeta(case_key(self.number), json.dumps(fields).encode())


def stored_cases(store: StoreReader) -> list[Case]:
    """Oldest first. Call it in a worker thread."""
    found: list[Case] = []
    while fields := noted(store, case_key(len(found)), json.loads):
        found.append(Case(**fields))
    return sorted(found, key=lambda case: (case.opened_at_ms, case.id))


def cases_under(store: StoreReader, prefix: str) -> list[str]:
    """The ids of the cases with an entry at or below a prefix."""

    def is_under(id: str) -> bool:
        held = erasable(store, DeltaId(bytes.fromhex(id)))
        return held is not None and covers_namespace(prefix, held.delta.header.namespace)

    return [each.id for each in stored_cases(store) if any(map(is_under, each.ids))]


async def record_case(
    call: Call, selection: Selection, matches: Sequence[Match], prefix: str
) -> Case | None:
    """Adds matches to the case that has the same term, or to a new one. Hold the editing lock.

    Returns None if there is nothing to record.
    """
    store, suffix = call.node.store, selection.term.folded.encode()
    new_id, now_ms = clocks.entropy(DIGEST_BYTES).hex(), call.now_ms

    def tag(secret: bytes, size: int = TAG_BYTES) -> str:
        return digest("hive/subject-case", secret + suffix)[:size].hex()

    def unsearched_tag(action: str) -> str:
        return tag(action.encode(), _UNSEARCHED_TAG_BYTES)

    def record() -> Case | None:
        tags = {tag(body) for each in matches if (body := each.held.delta.body)}
        cases = stored_cases(store)
        same = [
            each
            for each in cases
            if not tags.isdisjoint(each.tags)
            or any(unsearched_tag(id) == kept for id, (_, kept) in each.unsearched.items())
            or any(
                mark.is_doubted and mark.tag == unsearched_tag(each.id)
                for mark in marks_of(call, each.number).values()
            )
        ]
        if not (same or matches or selection.unsearched):
            return None
        case = same[0] if same else Case(len(cases), new_id, now_ms)
        stored = (_proven_id(x).hex() for x in matches if not (x.action or x.is_queued))
        case.ids = list(dict.fromkeys([*case.ids, *stored]))
        case.tags = sorted({*case.tags, *tags})
        case.pending |= _matching_proposals(matches)
        case.pending |= {x.id.hex(): _as_proposal(call, x) for x in matches if x.is_queued}
        earlier_gaps = case.unsearched
        case.unsearched = {
            id: kept
            for id, kept in case.unsearched.items()
            if not covers_namespace(prefix, kept[0])
        } | {
            id: [each.proposal.namespace, unsearched_tag(id)]
            for each in selection.unsearched
            if (id := each.id.hex()) not in case.pending
        }
        for gap in (gap.without(selection.term) for gap in selection.gaps):
            kept_tag = unsearched_tag(gap.id) if gap.is_temporary else ""
            case.unsearched[gap.id] = [gap.prefix, kept_tag]
        notes = CaseNotes.load(store, case.number)
        notes.note_changes(GAP, earlier_gaps, case.unsearched, now_ms)
        marks = _mark_writes(call, case, notes, selection, prefix, unsearched_tag(case.id))
        store.apply([case.to_write(), *marks])
        return case

    recorded = await trio.to_thread.run_sync(record)
    if recorded:
        call.node.kinds.cases.publish(recorded.number)
    if recorded and call.node.network.connected_count:
        call.node.nursery.start_soon(unstore_marks, call, recorded.number)
    return recorded


def _proven_id(match: Match) -> bytes:
    """Most holders never had a held copy. Their receipts for its edit cover it."""
    header = match.held.delta.header
    return header.previous if is_held_copy(header) else match.id


async def add_tags(call: Call, case: Case, tags: Sequence[str]) -> None:
    """Adds tags to the stored case, which may have changed since `case` was read."""
    if set(tags).issubset(case.tags):
        return
    store = call.node.store
    async with call.shared.editing:
        stored = Case(**noted(store, case_key(case.number), json.loads) or asdict(case))
        stored.tags = sorted({*stored.tags, *tags})
        await trio.to_thread.run_sync(store.apply, [stored.to_write()])
    call.node.kinds.cases.publish(case.number)


def _mark_writes(
    call: Call, case: Case, notes: CaseNotes, selection: Selection, prefix: str, tag: str
) -> list[PutMeta]:
    """Replaces the marks that this search covers with its own.

    A prefix that contains the term is kept as an ancestor, whose earlier mark it does not cover.
    """
    earlier = marks_of(call, case.number)
    marks = {name: mark for name, mark in earlier.items() if not covers_namespace(prefix, name)}
    if selection.mark:
        mark = selection.mark._replace(tag=tag)
        mark = mark.repeating(earlier[prefix]) if prefix in earlier else mark
        if (name := ancestor_without(selection.term, prefix)) not in marks:
            marks[name] = mark
            notes.searched[name] = searched_logs(call.node.store, name, mark.row)
            notes.changed_ms[SEARCH + name] = selection.mark.at_ms
    return replace_marks(call, case.number, marks, notes)


def _matching_proposals(matches: Sequence[Match]) -> dict[str, str]:
    headers = (each.held.delta.header for each in matches if each.action)
    refs = {WriteRef.of(each.kind, each.commitment) for each in headers}
    return {
        id.hex(): replace(proposal, writes=matching or proposal.writes).to_body().hex()
        for id, proposal in {x.id: x.action.proposal for x in matches if x.action}.items()
        for matching in [tuple(each for each in proposal.writes if each in refs)]
    }


def _as_proposal(call: Call, queued: Match) -> str:
    own, header = call.node.own, queued.held.delta.header
    proposal = Proposal(
        node=own.inception,
        proposer=Party(own.org, org_names(call).get(own.org, "")),
        record=RecordId(header.leaf),
        at_ms=call.now_ms,
        namespace=header.namespace,
        author=header.author,
        writes=(WriteRef.of(header.kind, header.commitment),),
    )
    return proposal.to_body().hex()
