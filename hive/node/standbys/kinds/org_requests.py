"""Shares the invites for organisations, and the requests whose votes this organisation collects.

The copy that has got further wins: unused, then pending, then ended, then approved. Of two pending
copies the later one wins. A vote that is lost in this way shows as missing, and can be cast again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from hive.federation.requests import APPROVED, PENDING, REJECTED, REQUEST_BYTES_MAX
from hive.node.orgs.ledger import ENTRY_COUNT_MAX, Entry, RequestLedger, stored_entries
from hive.node.standbys.kind import VALUE_BYTES_MAX, Row, SavedNode
from hive.node.standbys.kinds.base import SharingNode, SnapshotKind
from hive.node.standbys.kinds.invite_makers import InviteMakers
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.identity.invite import ended_digest
from hive.wire.codec import Fields, Integer, Octets, Text, decode_untrusted, encode

_BODY: Final = Octets(0, REQUEST_BYTES_MAX)
_VALUE: Final = Fields((_BODY, _BODY, Text(NAME_BYTES_MAX), Integer()))


class OrgRequests(SnapshotKind):
    name = "org-requests"

    def __init__(self, node: SharingNode, ledger: RequestLedger) -> None:
        super().__init__(node)
        self._ledger = ledger
        self._makers = InviteMakers(node)

    async def merge_cancellations(self, saved: SavedNode) -> bool:
        open_ids = {entry.id for entry in self._ledger.stored() if entry.is_open}
        theirs = stored_entries(saved.store)
        ended = [entry for entry in theirs if entry.id in open_ids and not entry.is_open]
        if ended:
            await self._ledger.update(lambda entries: merged_entries([*entries, *ended]))
        return bool(ended)

    def ended_credentials(self) -> Iterable[bytes]:
        ended = (entry.invite for entry in self._ledger.stored() if not entry.unused_invite)
        return [ended_digest(invite.secret) for invite in ended if invite]

    def _compute_rows(self) -> Iterable[Row]:
        for entry in self._ledger.stored():
            value = encode((*entry.bodies, entry.maker or self._node.own.name, entry.changed_ms))
            if len(value) <= VALUE_BYTES_MAX:  # an expulsion can have a larger seal
                yield Row(entry.id, value)

    async def _merge(self, rows: Sequence[Row]) -> None:
        received = []
        for row in rows:
            entry = Entry.parse(*decode_untrusted(row.value, _VALUE, bytes_max=VALUE_BYTES_MAX))
            if entry.is_open and self._makers.was_lost_in_restore(entry.maker, entry.changed_ms):
                _end(entry, f"{entry.maker} was restored")
            received.append(entry)
        await self._ledger.update(lambda entries: merged_entries([*entries, *received]))


def _end(entry: Entry, reason: str) -> None:
    if entry.request:
        entry.request = replace(entry.request, state=REJECTED, reason=reason)
    else:
        entry.cancel()


def merged_entries(entries: Iterable[Entry]) -> list[Entry]:
    """One entry for each id. Above the limit, those that ended first are dropped."""
    latest: dict[bytes, Entry] = {}
    for entry in entries:
        latest[entry.id] = max(latest.get(entry.id, entry), entry, key=_rank)
    by_value = sorted(latest, key=lambda id: (latest[id].is_open, latest[id].changed_ms, id))
    return [entry for id, entry in latest.items() if id in by_value[-ENTRY_COUNT_MAX:]]


def _rank(entry: Entry) -> tuple[int, int, tuple[bytes, bytes]]:
    if entry.request:
        stage = {PENDING: 1, APPROVED: 3}.get(entry.request.state, 2)
    else:
        stage = 0 if entry.unused_invite else 2
    return stage, entry.changed_ms, entry.bodies
