"""Checks, when a certificate is made, a search that ran while its node may have been behind.

For example, acme-2 stores a memory about Bruno behind a partition, and acme-1 then erases Bruno.
When the partition ends, acme-2 confirms every entry of the case, but its own memory remains.

So a search leaves a `SearchMark`. The certificate has a gap while a holder that was absent is
still away, or if an entry from before the search has arrived since, in a log or cut off. A case
does not keep its term, so any such entry counts, and only a repeated request can search it. A
complete certificate removes the marks, unless a partner's expired node may still return.

A mark has a short hash of the term, so it stays in the store only if the node has a reason to doubt
its search. A partition takes some seconds to detect, so the node decides that after `DOUBT_S`. The
other marks are then kept in memory.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

import trio

from hive.api.calls.call import Call
from hive.api.erasure.requests import is_message
from hive.api.erasure.scope_gaps import Cause, Gap, held_boundaries
from hive.errors import HiveError
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Kind
from hive.memory.reissue import first_signed_ms, is_relocated, origins_of
from hive.node.concurrency.waiting import until
from hive.node.erasure.case_notes import MARK, SEARCH, CaseNotes, log_name, marks_key
from hive.node.monitoring.federation import fleet
from hive.node.monitoring.topology import state_of
from hive.node.node import Node
from hive.node.presentation.labels import listed_names
from hive.protocol.ports import PutMeta, Row, StoreReader, all_cut_offs, noted
from hive.protocol.roster.nodes import RosterEntry
from hive.trust.capability import covers_namespace

PAGE_COUNT: Final = 1_024
POLL_S: Final = 0.1
DOUBT_S: Final = 60


class SearchMark(NamedTuple):
    at_ms: int
    """When the prefix was first searched. Later writes are not part of the request."""
    row: int
    """The store's last row before the latest search."""
    node: str
    """The inception of the node that searched. Only there does `row` have a meaning."""
    absent: dict[str, str]
    """By inception, the names of the holders that were away during every search."""
    is_doubted: bool
    """Whether the node lacked a link to a holder, or had something to fetch."""
    tag: str = ""
    """A short hash of the term, by which a repeated request finds the case."""

    def repeating(self, earlier: SearchMark) -> SearchMark:
        absent = {id: name for id, name in self.absent.items() if id in earlier.absent}
        return self._replace(at_ms=earlier.at_ms, absent=absent)


def mark_search(call: Call, prefix: str) -> SearchMark:
    """Call it before the search."""
    node = call.node
    unlinked = _unlinked_holders(call, prefix)
    return SearchMark(
        at_ms=call.now_ms,
        row=node.store.last_row(),
        node=node.own.inception.hex(),
        absent=_absent(node, unlinked),
        is_doubted=bool(unlinked) or node.is_copy or _is_fetching(node),
    )


def _unlinked_holders(call: Call, prefix: str) -> list[RosterEntry]:
    node = call.node
    names = held_boundaries(call, prefix)
    return [
        entry
        for entry in node.roster.reachable_entries()
        if not entry.is_removed
        if not node.network.is_connected(entry.peer)
        or state_of(node, entry.peer) in ("suspect", "dead")
        if any(
            entry.member.org in node.access.holders.of(name)
            and node.access.may_be_in((entry.member.region,), name)
            for name in names
        )
    ]


def _absent(node: Node, unlinked: Collection[RosterEntry]) -> dict[str, str]:
    """A node has no link to most members of a large federation, which are not absent for that."""
    names = {entry.member.node.hex(): entry.member.name for entry in unlinked}
    if not node.network.connected_count:
        return names
    reported = {view["inception"] for view in fleet.absent(node)}
    return {id: name for id, name in names.items() if id in reported}


def _is_fetching(node: Node) -> bool:
    network = node.network
    if network.is_comparing or network.is_fetching_cut_offs:
        return True
    return bool(network.catch_up()[1] or network.held_push_count())


def marks_of(call: Call, case_number: int) -> dict[str, SearchMark]:
    """By the prefix that was searched."""
    unstored = call.shared.search_marks.get(case_number, b"{}")
    return _parsed(unstored) | _stored_marks(call, case_number)


def _stored_marks(call: Call, case_number: int) -> dict[str, SearchMark]:
    return noted(call.node.store, marks_key(case_number), _parsed) or {}


def _parsed(encoded: bytes) -> dict[str, SearchMark]:
    return {prefix: SearchMark(*fields) for prefix, fields in json.loads(encoded).items()}


def replace_marks(
    call: Call, case_number: int, marks: Mapping[str, SearchMark], notes: CaseNotes | None = None
) -> list[PutMeta]:
    """Returns the writes for the store. Hold the editing lock until they are applied.

    Marks are stored beside their case, whose format admits no further field.
    """
    store = call.node.store
    call.shared.search_marks.pop(case_number, None)
    is_stored = any(mark.is_doubted or call.node.network.connected_count for mark in marks.values())
    if marks and not is_stored:
        call.shared.search_marks[case_number] = json.dumps(marks).encode()
        marks = {}
    notes = notes or CaseNotes.load(store, case_number)
    earlier = _stored_marks(call, case_number)
    notes.note_changes(MARK, earlier, marks, call.now_ms)
    notes.searched = {prefix: logs for prefix, logs in notes.searched.items() if prefix in marks}
    writes = [notes.to_write(case_number)] if notes != CaseNotes.load(store, case_number) else []
    if marks != earlier:
        writes.append(PutMeta(marks_key(case_number), json.dumps(marks).encode()))
    return writes


async def _save_marks(call: Call, case_number: int, marks: Mapping[str, SearchMark]) -> None:
    if writes := replace_marks(call, case_number, marks):
        await trio.to_thread.run_sync(call.node.store.apply, writes)
        call.node.kinds.cases.publish(case_number)


async def unstore_marks(call: Call, case_number: int) -> None:
    """Moves a case's marks to memory, if no doubt about its searches arises in `DOUBT_S`."""
    node = call.node
    try:
        marks = marks_of(call, case_number)
        await trio.sleep(DOUBT_S)
        for prefix, mark in marks.items():
            if mark.node != node.own.inception.hex():
                return
            if mark.is_doubted or _unlinked_holders(call, prefix) or _is_fetching(node):
                return
            if await trio.to_thread.run_sync(_has_late_entry, node, case_number, prefix, mark):
                return
        async with call.shared.editing:
            if marks and marks_of(call, case_number) == marks:
                await _save_marks(call, case_number, {})
                call.shared.search_marks[case_number] = json.dumps(marks).encode()
    except HiveError as error:
        node.log.write("warning", "search_marks_kept", reason=str(error))


def _still_absent(call: Call, prefix: str, mark: SearchMark) -> list[RosterEntry]:
    """The holders that were away during the searches, and are now."""
    unlinked = _unlinked_holders(call, prefix)
    absent = _absent(call.node, unlinked).keys() & mark.absent.keys()
    return [entry for entry in unlinked if entry.member.node.hex() in absent]


async def update_marks(
    call: Call, case_number: int, checked: Mapping[str, SearchMark], *, is_complete: bool
) -> None:
    """Removes the marks after a complete certificate, and stores them after one with a gap."""
    doubted = {
        prefix: mark._replace(is_doubted=True)
        for prefix, mark in checked.items()
        if not is_complete or _still_absent(call, prefix, mark)
    }
    async with call.shared.editing:
        if marks_of(call, case_number) != checked:  # a request has continued the case meanwhile
            return
        await _save_marks(call, case_number, doubted)


async def late_gaps(
    call: Call,
    case_number: int,
    marks: Mapping[str, SearchMark],
    listed: Collection[str],
    wait_s: int,
) -> list[Gap]:
    """`listed` are the holders whose receipts the certificate has or waits for."""
    node = call.node
    if marks and not await until(lambda: not _is_fetching(node), POLL_S, wait_s):
        return [Gap(prefix, Cause.CATCHING_UP) for prefix in marks]
    gaps = []
    for prefix, mark in marks.items():
        away = _still_absent(call, prefix, mark)
        absent = [entry for entry in away if entry.member.node.hex() not in listed]
        if await trio.to_thread.run_sync(_has_late_entry, node, case_number, prefix, mark):
            gaps.append(Gap(prefix, Cause.ARRIVED_LATER))
        elif any(_is_awaited(call, entry) for entry in absent):
            gaps.append(Gap(prefix, Cause.HOLDER_ABSENT))
        elif absent:
            call.warnings.append(
                "entries that only these expired nodes of partners have were not searched: "
                + listed_names(entry.member.name for entry in absent)
            )
    return gaps


def _is_awaited(call: Call, absent: RosterEntry) -> bool:
    """The operator can neither start nor retire a partner's node, so its expiry ends the wait."""
    return absent.member.org == call.node.own.org or absent.state(call.now_ms) == "active"


def _has_late_entry(node: Node, case_number: int, prefix: str, mark: SearchMark) -> bool:
    def is_late(delta: Delta) -> bool:
        header = delta.header
        if not delta.body or header.kind in (*PERMANENT_KINDS, Kind.READS):
            return False
        if first_signed_ms(header) > mark.at_ms or not covers_namespace(prefix, header.namespace):
            return False
        return not is_message(delta) and not _copies_kept_entry(node.store, prefix, delta)

    notes = CaseNotes.load(node.store, case_number)
    has_searched = mark.node == node.own.inception.hex()
    # Cut-off entries have no rows, and a standby cannot tell which of them the search saw.
    since_ms = notes.changed_ms.get(SEARCH + prefix, mark.at_ms) if has_searched else 0
    if any(is_late(kept.delta) for kept in all_cut_offs(node.store) if kept.cut_at_ms >= since_ms):
        return True
    if has_searched:
        return any(map(is_late, _after_row(node.store, Row(mark.row))))
    if not node.standbys.is_member:  # it was restored
        return True
    searched = notes.searched.get(prefix)
    return not searched or any(map(is_late, _after_logs(node.store, prefix, searched)))


def _copies_kept_entry(store: StoreReader, prefix: str, delta: Delta) -> bool:
    """Whether it copies an unerased entry in the scope, as when a project's sharing stops.

    The search has judged that entry, or else that entry is late itself.
    """
    if not is_relocated(delta.header):
        return False
    held = store.delta(origins_of(delta.header)[-1].id)
    if held is None or not held.delta.body or store.forgets_of(held.delta.id):
        return False
    return covers_namespace(prefix, held.delta.header.namespace)


def _after_row(store: StoreReader, row: Row) -> Iterator[Delta]:
    while page := store.rows_after(row, PAGE_COUNT):
        yield from (held.delta for held in page)
        row = Row(page[-1].row)


def _after_logs(store: StoreReader, prefix: str, lengths: Mapping[str, int]) -> Iterator[Delta]:
    """For the search of another standby, whose rows have other numbers."""
    for head in (head for name in store.namespaces(prefix) for head in store.heads(name)):
        start = lengths.get(log_name(head.chain), 0) + 1
        for first in range(start, head.sequence + 1, PAGE_COUNT):
            yield from (held.delta for held in store.chain_slice(head.chain, first, PAGE_COUNT))
