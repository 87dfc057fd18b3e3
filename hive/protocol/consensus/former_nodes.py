"""Stores a note about each revoked or retired node, for `NodeRoster.history`.

The governance log and the trust state both drop a node about a month after its last record, but its
disk may still have memories that are erased later. There is one note of about 200 bytes for each
removed node, so the limits on revocations and on nodes bound them.
"""

from __future__ import annotations

from dataclasses import replace

from hive.protocol.component import ANY_VERSION, Component
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.consensus.roster import FORMER_META, NO_RECORD, FormerNode, RosterEntry
from hive.protocol.core import Effects
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutMeta
from hive.wire.clock import MILLISECOND_US, Now


class FormerNodes(Component):
    """Reviews the roster when a revocation arrives or the log records one."""

    version = ANY_VERSION

    def __init__(self, log: GovernanceLog, write_queue: WriteQueue) -> None:
        super().__init__(log.core)
        self._log, self._write_queue = log, write_queue
        self._reviewed = 0, 0
        """The numbers of known and of recorded revocations at the last review."""

    def ticked(self, now: Now) -> Effects:
        counts = self.core.trust.revocation_index, len(self._log.members.revocations)
        if counts != self._reviewed:
            self._reviewed = counts
            removed = (each for each in self._log.roster.entries() if each.is_removed)
            self._write_queue.retry_later(filter(None, (self._note(x, now) for x in removed)))
        return []

    def _note(self, entry: RosterEntry, now: Now) -> PutMeta | None:
        """None if the node has a note, or if the log has yet to record its revocation."""
        member, revocation = entry.member, entry.removals[0].revocation
        recorded = self._log.members.revocations
        if self._log.is_enabled and revocation not in recorded:
            return None
        key = FORMER_META + member.node.hex()
        earlier = FormerNode.parse(self.core.reader.meta(key))
        if earlier and earlier.revocation == revocation:
            return None
        published_ms = recorded.get(revocation) or now.wall_us // MILLISECOND_US
        note = FormerNode(replace(member, record=NO_RECORD), revocation, published_ms)
        return PutMeta(key, note.to_body())
