"""Decides from the roster which nodes an erasure certificate waits for, names or leaves out.

- A node is left out if it was cut off from the federation before the delta was written.
- A node that may have held the delta and will never answer is named, and not waited for.
- Every other node that may hold the namespace must sign a receipt.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

import trio

from hive.api.calls.call import Call
from hive.api.governance import read_index
from hive.errors import HiveError
from hive.memory.deltas.delta import Header
from hive.memory.reissue import first_signed_ms
from hive.node.presentation.views import View
from hive.protocol.roster.members import EXPIRED_KEPT_MS, Member
from hive.protocol.roster.nodes import NO_RECORD, RosterEntry, Tenure
from hive.trust.identity.clones import clones_in, sources_of
from hive.trust.identity.departures import departures
from hive.wire.ids import Inception

EXPIRED: Final = "expired"


class Retired(NamedTuple):
    """Why and when a node left for good."""

    reason: str
    at_ms: int


class Holders:
    """The roster's history, read once for all deltas of a request."""

    def __init__(self, call: Call) -> None:
        self._node, self._now_ms = call.node, call.now_ms
        self._departed = departures(call.node.trust)
        self._tenures = self._read()
        self._is_log_current = False

    def _read(self) -> dict[bytes, Tenure]:
        return {each.entry.member.node: each for each in self._node.roster.history()}

    async def check_renewals(self, wait_s: int) -> None:
        """Asks the voters whether the expired nodes were renewed. Otherwise they are waited for."""
        states = (each.entry.state(self._now_ms) for each in self._tenures.values())
        if self._node.governance.is_enabled and EXPIRED in states:
            with trio.move_on_after(wait_s), suppress(HiveError):
                await read_index(self._node)
                self._tenures, self._is_log_current = self._read(), True

    def of(self, header: Header) -> list[RosterEntry]:
        """The nodes that were ever allowed a copy, even if a policy has since excluded them."""

        def may_hold(member: Member) -> bool:
            return self._node.access.was_allowed(member.org, member.region, header)

        return [
            each.entry
            for node, each in self._tenures.items()
            if node == self._node.own.inception or may_hold(each.entry.member)
        ]

    def of_pending_write(self, writer: bytes) -> list[RosterEntry]:
        """The node that requested a write, and the nodes restored or cloned from its disk."""
        if writer not in self._tenures:
            return []
        clones = clones_in(self._node.trust, self._tenures[writer].entry.member.org)
        copies = (x.inception for x in clones if any(s.inception == writer for s in sources_of(x)))
        return [self._tenures[each].entry for each in (writer, *copies) if each in self._tenures]

    def left_before(self, node: bytes, header: Header) -> bool:
        """Whether a node was cut off before a delta's content was first written."""
        tenure = self._tenures.get(node)
        if tenure is None or node in (header.writer, self._node.own.inception):
            return False
        is_certain = tenure.entry.is_removed or self._knows_renewals_of(tenure.entry.member)
        return is_certain and tenure.cut_off_ms < min(first_signed_ms(header), self._now_ms)

    def _knows_renewals_of(self, member: Member) -> bool:
        if self._node.governance.is_enabled:
            return self._is_log_current
        return member.org == self._node.own.org and self._node.identity.issuer_service.is_open

    def entry_of(self, row: View) -> RosterEntry:
        """The node of a saved answer, which the roster may have dropped since."""
        node, org = (Inception(bytes.fromhex(row[key])) for key in ("node", "org"))
        if node in self._tenures:
            return self._tenures[node].entry
        life = row.get("generation", 0), row.get("not_after_ms", self._now_ms)
        member = Member(node, org, row["name"], row["region"], NO_RECORD, *life)
        return self._node.roster.entry_of(member)

    def retirement(self, entry: RosterEntry) -> Retired | None:
        """None for a node that may still answer, and for the nodes of a former member.

        A node that was only revoked or has expired can return, so it is waited for until it is
        retired, or until it has been away for so long that the roster drops it.
        """
        member = entry.member
        if member.org in self._departed:
            return None
        is_long_expired = member.not_after_ms + EXPIRED_KEPT_MS < self._now_ms
        if entry.is_retired or (entry.is_removed and is_long_expired):
            return Retired(entry.removals[0].reason, entry.removals[0].at_ms)
        is_dropped = is_long_expired and member.node not in self._tenures
        return Retired(EXPIRED, member.not_after_ms) if is_dropped else None

    def orgs_with_known_nodes(self) -> set[bytes]:
        """Without a log, a removed node does not count: its replacement may be unknown here."""
        has_log = self._node.governance.is_enabled
        return {
            entry.member.org
            for entry in (each.entry for each in self._tenures.values())
            if has_log or not entry.is_removed or entry.member.org in self._departed
        }
