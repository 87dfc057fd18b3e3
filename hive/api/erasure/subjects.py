"""Operator operations for data-subject requests: find, export and erase what concerns a person."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Annotated, Any, Final, TypedDict

import trio

from hive.api.calls.arguments import DryRun, Id, Prefix, digits_of
from hive.api.calls.call import Call, find_agent
from hive.api.calls.content import bounded_text
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import SubjectEntry, Warned
from hive.api.calls.schema import Range
from hive.api.calls.strict_interest import notice_for
from hive.api.erasure.cases import Case, record_case, stored_cases
from hive.api.erasure.certificates import Certificate, CertifiedRequest, outstanding
from hive.api.erasure.erasing import Erasure, sent_requests
from hive.api.erasure.late_entries import SearchMark, late_gaps, marks_of, update_marks
from hive.api.erasure.names import erase_names
from hive.api.erasure.outboxes import outbox_gaps, search_outboxes
from hive.api.erasure.passages import record_subject
from hive.api.erasure.pending import as_target
from hive.api.erasure.receipts import (
    Wait,
    collect_receipts,
    is_erased,
    issue_certificate,
    with_remains,
)
from hive.api.erasure.requests import (
    Request,
    SubjectRequest,
    request_view,
    send_reply,
    stored_requests,
    term_of,
)
from hive.api.erasure.scope_gaps import Cause, Gap
from hive.api.erasure.selection import (
    DAMAGE_WARNING,
    MATCH_COUNT_MAX,
    Match,
    Selection,
    entry_of,
    select,
    unerasable_places,
    why_broad,
)
from hive.api.exports import has_damage
from hive.api.projects.subjects import project_warnings
from hive.api.standby_delivery import find_with_standbys
from hive.errors import ConfigError, HiveError, NotFound, StateError
from hive.memory.deltas.bodies import NAME_TEXT_BYTES_MAX
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.erasure.terms import Term
from hive.node.approvals.pending_writes import written_by
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.case_notes import CaseNotes
from hive.node.erasure.former_holders import former_holder_warnings
from hive.node.presentation import views
from hive.node.presentation.labels import listed_names
from hive.protocol.erasure.receipts import erasable
from hive.protocol.policy.held_outcomes import HeldOutcome
from hive.protocol.policy.held_writes import forget_of
from hive.wire.ids import DeltaId, digest

EXPORT_BYTES_MAX: Final = 64 * 2**20

TermText = Annotated[str, "A name, address or identifier, found anywhere within any text field."]
Exclude = Annotated[
    Sequence[Id], Range(0, MATCH_COUNT_MAX), "Leave out these entries, with all their versions."
]
AllowBroad = Annotated[bool, "Accept a term that is very short or matches most of a namespace."]
Agent = Annotated[str, "The agent of this node that signs. Default: the home's agent."]


class Selected(Warned):
    aliases: Annotated[list[str], "Other names of the entity. Their links are selected too."]
    broad: Annotated[list[str], "Why the term needs `allow_broad`; empty if it does not."]


class SubjectFound(Selected):
    """The entries that concern a term, oldest memory first."""

    entries: list[SubjectEntry]


class ExportedEntry(SubjectEntry):
    content: Annotated[dict[str, Any] | None, "Null if it is undecodable, or foreign and cut off."]


class SubjectExport(Selected):
    term: str
    exported_at_ms: int
    entries: list[ExportedEntry]


class ErasedEntry(SubjectEntry):
    outcome: Annotated[
        str, "forgotten, awaiting_approval, requested, left_to_sender, permanent or failed."
    ]


class SubjectErased(Selected):
    """What was done, or in a dry run would be. `case` is null if nothing was recorded."""

    dry_run: bool
    case: str | None
    selection: Annotated[str, "A digest of the entries, for `if_selection`."]
    entries: list[ErasedEntry]
    pending_actions: list[str]
    requests: list[SubjectRequest]
    problems: list[str]


class SubjectRequests(TypedDict):
    requests: list[SubjectRequest]


class CaseView(TypedDict):
    id: str
    opened_at_ms: int
    entry_count: int
    forgotten_count: int


class Cases(TypedDict):
    cases: list[CaseView]


class Certified(Warned):
    certificate: Certificate
    outstanding: Annotated[list[str], "What keeps it from being complete."]


@operation(read_only=True, outbox=True, cost=Cost.STORE)
async def subject_find(call: Call, term: TermText, prefix: Prefix = "") -> SubjectFound:
    """List every stored version, link and entity that concerns a term, of any organisation."""
    selection, about = await _select(call, Term(term), prefix)
    await search_outboxes(call, selection, prefix, "find")
    return {**about, "entries": await _entries(call, selection, lambda _, entry: entry)}


@operation(read_only=True, outbox=True, cost=Cost.STORE)
async def subject_export(
    call: Call,
    term: TermText,
    prefix: Prefix = "",
    exclude: Exclude = (),
    allow_broad: AllowBroad = False,
) -> SubjectExport:
    """Return what `subject_find` lists, with its content."""
    selection, about = await _select(call, Term(term), prefix, exclude)
    _require_narrow(about, allow_broad)
    if sum(len(each.held.delta.body) for each in selection.matches) > EXPORT_BYTES_MAX:
        raise StateError(
            f"the export would exceed {EXPORT_BYTES_MAX // 2**20} MiB",
            hint="export one namespace at a time with --namespace",
        )
    call.warnings += [
        f"{name} may be stored only in {', '.join(regions)}"
        for name in sorted({each.namespace for each in selection.matches})
        if (regions := call.node.access.rules.regions(name))
    ]
    # The search verifies the bodies, but does not notice a changed header or a lost entry.
    if DAMAGE_WARNING not in call.warnings:
        namespaces = call.namespaces(prefix)
        if await trio.to_thread.run_sync(has_damage, call.node.store, namespaces):
            call.warnings.append(DAMAGE_WARNING)
    await search_outboxes(call, selection, prefix, "export")
    entries = await _entries(call, selection, _exported)
    return {"term": selection.term.text, "exported_at_ms": call.now_ms, **about, "entries": entries}


def _exported(match: Match, entry: SubjectEntry) -> ExportedEntry:
    is_hidden = match.is_cut_off and entry["foreign"]
    content = {} if is_hidden else views.stored_body(match.held.delta)
    if "metadata" in content:
        content["metadata"] = parse_metadata(content["metadata"]) or content["metadata"] or {}
    return {**entry, "content": content or None}


@operation(destructive=True, outbox=True, cost=Cost.STORE)
async def subject_erase(
    call: Call,
    term: TermText | None = None,
    request: Annotated[Id | None, "Carry out this incoming request, with its term."] = None,
    prefix: Prefix = "",
    exclude: Exclude = (),
    reason: Annotated[str, "Kept permanently, so it may not contain the term."] = "",
    agent: Agent = "",
    dry_run: DryRun = False,
    allow_broad: AllowBroad = False,
    if_selection: Annotated[str, "Fail unless a dry run returned this `selection`."] = "",
) -> SubjectErased:
    """Forget this organisation's entries about a term, and ask other organisations for theirs."""
    if (term is None) == (request is None):
        raise ConfigError("give either a term or a request", hint="see `hive subject requests`")
    await _act_as(call, agent)
    answering = None if request is None else await _incoming(call, request)
    wanted = _require_term(call, answering) if answering else Term(term or "")
    reason = _checked_reason(reason, wanted)
    async with call.shared.editing:
        await call.node.driver.wait_for_writes()
        selection, about = await _select(call, wanted, prefix, exclude)
        ids = sorted(each.id for each in selection.matches)
        fingerprint = digest("hive/subject-selection", b"".join(ids)).hex()
        if if_selection not in ("", fingerprint):
            raise StateError(
                "the matching entries have changed since the dry run; nothing was erased",
                hint="run the command again, and review them",
            )
        _require_narrow(about, allow_broad or dry_run)
        erasure, case, recorded = Erasure(call, selection, answering), None, None
        await erasure.plan()
        due = erasure.having("forgotten", "requested", "permanent", "failed")
        if not dry_run:
            matched = dict.fromkeys(match.namespace for match in selection.matches)
            own = [match.held for match in selection.matches if match.org == call.node.own.org]
            places = matched or [prefix or call.default_namespace or ""]
            await record_subject(call, wanted, places, own)
        if not dry_run and (recorded := await record_case(call, selection, due, prefix)):
            case = bytes.fromhex(recorded.id)
            await erasure.request(case)
            await erasure.forget(reason or f"subject request {case.hex()[:12]}")
            if answering and erasure.having("forgotten", "awaiting_approval"):
                await _accept(call, answering, reason)
        elif not dry_run:  # a scope that is empty already still has its name
            await erasure.forget(reason or "subject request")
    if await search_outboxes(call, selection, prefix, "erase", recorded) and recorded:
        # If such a write is sent instead of erased, the marks show that it has arrived late.
        await update_marks(
            call, recorded.number, marks_of(call, recorded.number), is_complete=False
        )
    names = await erase_names(call.node, wanted, prefix, dry_run=dry_run)
    call.warnings += names.warnings
    if dry_run:
        await erasure.predict(reason)
    else:
        await erasure.remove_bytes(is_due=names.needs_pass)
        await call.node.standbys.flush()

    def erased(match: Match, entry: SubjectEntry) -> ErasedEntry:
        return {**entry, "outcome": erasure.outcomes[match.id]}

    sent = await sent_requests(call, case) if case else []
    return {
        **about,
        "dry_run": dry_run,
        "case": case.hex() if case else None,
        "selection": fingerprint,
        "entries": await _entries(call, selection, erased),
        "pending_actions": erasure.pending_actions,
        "requests": [await request_view(call, each) for each in sent],
        "problems": erasure.problems,
    }


async def _accept(call: Call, request: Request, reason: str) -> None:
    try:
        await send_reply(call, request, reason, is_accepted=True)
    except HiveError as error:  # the sender still sees the forgets
        call.warnings.append(f"no reply was sent: {error}; {error.hint}")


@operation(read_only=True, cost=Cost.STORE)
async def subject_requests(
    call: Call, id: Annotated[Id | None, "Only this request, with its term."] = None
) -> SubjectRequests:
    """List the erasure requests that this organisation has sent or received, oldest first."""
    requests = await stored_requests(call)
    if id is None:
        return {"requests": [await request_view(call, each) for each in requests]}
    request = _find("request", id, requests, lambda each: each.id.hex())
    view = await request_view(call, request)
    if term := term_of(call, request):
        view["term"] = term.text
    return {"requests": [view]}


@operation(cost=Cost.STORE)
async def subject_decline(
    call: Call,
    id: Id,
    reason: Annotated[str, "Why. Every holder of the request's namespace can read it."],
    agent: Agent = "",
) -> SubjectRequest:
    """Decline an incoming erasure request. It can still be carried out later."""
    await _act_as(call, agent)
    request = await _incoming(call, id)
    if not (reason := _checked_reason(reason, term_of(call, request))).strip():
        raise ConfigError("the reason is empty", hint="say why the entries are kept")
    if (await request_view(call, request))["state"] == "erased":
        raise StateError("the request's entries are erased", hint="there is nothing to decline")
    await send_reply(call, request, reason, is_accepted=False)
    return await request_view(call, await _incoming(call, id))


@operation(read_only=True, cost=Cost.ANSWER)
async def subject_cases(call: Call) -> Cases:
    """List the cases that `subject_erase` opened on this node or its standbys, oldest first."""
    await call.node.standbys.settled()
    store = call.node.store

    def listed() -> list[CaseView]:
        return [
            {
                "id": case.id,
                "opened_at_ms": case.opened_at_ms,
                "entry_count": len(case.ids) + len(case.pending),
                "forgotten_count": sum(
                    is_erased(store, held) for id in _ids(case.ids) if (held := erasable(store, id))
                )
                + sum(
                    bool(forget_of(store, id, each) or HeldOutcome.load(store, id))
                    for id, each in case.proposals.items()
                ),
            }
            for case in stored_cases(store)
        ]

    return {"cases": await trio.to_thread.run_sync(listed)}


async def _read_case(call: Call, id: str) -> tuple[Case, dict[str, SearchMark], bool]:
    """A case, the marks of its searches, and whether some of its pages have yet to arrive."""
    store = call.node.store
    async with call.shared.editing:  # a standby's pages must not arrive between these reads
        cases = await trio.to_thread.run_sync(stored_cases, store)
        found = _find("case", id, cases, lambda case: case.id)
        return found, marks_of(call, found.number), CaseNotes.load(store, found.number).is_partial


@operation(cost=Cost.STORE)
async def subject_certificate(call: Call, case: Id, wait_s: Wait = 5) -> Certified:
    """Collect every holder's erasure receipts for a case, in one signed certificate."""
    store, eraser = call.node.store, call.node.storage.eraser
    found, marks, is_partial = await find_with_standbys(call, lambda: _read_case(call, case))
    ids = _ids(sorted(found.ids))
    drafts = []
    for action, proposal in sorted(found.proposals.items()):
        if written := await written_by(store, proposal):  # it was approved before the forget came
            ids += written
        else:
            drafts.append(as_target(call, action, proposal))
    ids = await with_remains(call, ids, with_forgotten=True)
    stored = await paced_map(lambda id: erasable(store, id), ids)
    erased = [held for held in stored if held and is_erased(store, held)]
    unerased = [each for each in erased if await eraser.needs_pass(each)]
    if unerased or (drafts and eraser.pending_count):
        await eraser.erase()
    receipts = await collect_receipts(call, erased, wait_s, drafts)
    ids += [each.delta.id for each in drafts]
    sent = [await request_view(call, x) for x in await sent_requests(call, bytes.fromhex(found.id))]
    requests = [CertifiedRequest(id=x["id"], to_org=x["to_org"], state=x["state"]) for x in sent]
    listed = {holder for rows in receipts.values() for holder in rows}
    awaited = {id for rows in receipts.values() for id, row in rows.items() if "receipt" not in row}
    late = await outbox_gaps(call, found, awaited, wait_s)  # first, because writes leave an outbox
    late += await late_gaps(call, found.number, marks, listed, wait_s)
    if any(gap.cause is Cause.HOLDER_ABSENT for gap in late):  # it has the same remedy
        late = [gap for gap in late if gap.cause is not Cause.OUTBOX_UNANSWERED]
    late += [Gap("", Cause.CATCHING_UP)] if is_partial else []
    gaps = found.gaps | {gap.id: gap for gap in late}
    call.warnings += [gap.warning for gap in gaps.values()]
    unsearched = [id for id in found.unsearched if id not in gaps]
    certificate = await issue_certificate(
        call,
        ids,
        receipts,
        case=found.id,
        requests=requests,
        unsearched=unsearched,
        gaps=list(gaps.values()),
    )
    if late or certificate["is_complete"]:
        await update_marks(call, found.number, marks, is_complete=certificate["is_complete"])
    await call.node.standbys.flush()
    return {"certificate": certificate, "outstanding": outstanding(certificate)}


def _ids(texts: Iterable[str]) -> list[DeltaId]:
    return [DeltaId(bytes.fromhex(each)) for each in texts]


async def _act_as(call: Call, agent: str) -> None:
    call.agent = find_agent(call.node, agent)
    await call.node.agents.use(call.agent)


async def _select(
    call: Call, term: Term, prefix: str, exclude: Sequence[str] = ()
) -> tuple[Selection, Selected]:
    selection = await select(call, term, prefix)
    groups = {match.id.hex(): group for group in selection.groups for match in group}

    def group_of(id: str) -> list[Match]:
        return groups.get(id) or groups[_find("matching entry", id, groups, str)]

    excluded = {group[0].id for group in await paced_map(group_of, exclude)}
    selection.groups = [group for group in selection.groups if group[0].id not in excluded]
    call.warnings += former_holder_warnings(call.node.home, call.node.store, call.node.own.org)
    call.warnings += await unerasable_places(call, term, prefix)
    call.warnings += project_warnings(call.node, term, prefix)
    # The search itself has warned of damage.
    call.warnings += [gap.warning for gap in selection.gaps if gap.cause is not Cause.DAMAGED]
    if selection.mark and selection.mark.absent:
        call.warnings.append(
            "entries that have not reached this node were not searched; out of contact: "
            + listed_names(selection.mark.absent.values())
        )
    if call.node.settings.strict_interest:
        call.warnings += filter(None, [notice_for(call, prefix)])
    if prefix and not (selection.groups or call.namespaces(prefix, 1)):
        call.warnings.append(f"this node stores nothing in {prefix}: see `hive namespaces`")
    return selection, {"aliases": selection.aliases, "broad": await why_broad(call, selection)}


async def _entries[T](
    call: Call, selection: Selection, extend: Callable[[Match, SubjectEntry], T]
) -> list[T]:
    def entry(match: Match) -> T:
        match = replace(match, held=call.node.retention.as_shown(match.held))
        return extend(match, entry_of(call, match, is_replaced=match.id in selection.replaced))

    return await paced_map(entry, selection.matches)


def _require_narrow(about: Selected, allow_broad: bool) -> None:
    if about["broad"] and not allow_broad:
        raise ConfigError(
            f"confirmation is required: {'; '.join(about['broad'])}",
            hint="review the matches with `hive subject find`, then pass --allow-broad",
        )


def _checked_reason(reason: str, term: Term | None) -> str:
    if term and term.is_in(reason):
        raise ConfigError(
            "the reason contains the term, and it would be kept permanently",
            hint="give a ticket number or a legal basis instead",
        )
    return bounded_text("the reason", reason, NAME_TEXT_BYTES_MAX)


async def _incoming(call: Call, id: str) -> Request:
    request = _find("request", id, await stored_requests(call), lambda each: each.id.hex())
    if request.to != call.node.own.org:
        raise StateError(
            "this organisation sent the request, and only its recipient can answer it",
            hint="see `hive subject requests`",
        )
    return request


def _require_term(call: Call, request: Request) -> Term:
    if term := term_of(call, request):
        return term
    raise StateError(
        "the request's term cannot be read: its entries are erased, or have not reached this node",
        hint="see `hive subject requests`; if it is still open, use a node that stores them",
    )


def _find[T](what: str, prefix: str, items: Iterable[T], id_of: Callable[[T], str]) -> T:
    digits = digits_of(prefix)
    found = [each for each in items if id_of(each).startswith(digits)]
    listing = {"request": "requests", "case": "cases"}.get(what, "find")
    if not found:
        raise NotFound(f"no {what} with id {digits}", hint=f"see `hive subject {listing}`")
    if len(found) > 1:
        raise StateError(f"the id {digits} is ambiguous", hint="give more digits")
    return found[0]
