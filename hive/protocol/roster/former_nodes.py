"""Stores a note about each revoked or retired node, for `NodeRoster.history`.

The governance log and the trust state both drop a node about a month after its last record, but its
disk may still have memories that are erased later. There is one note of about 200 bytes for each
removed node, so the limits on revocations and on nodes bound them.

The log lists only valid nodes, so it misses one that joined and was removed while the voters were
out of reach. Nodes pass the records of such nodes to their neighbours instead.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.messages import Records
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutMeta
from hive.protocol.roster.members import EXPIRED_KEPT_MS, ListedNodes
from hive.protocol.roster.nodes import FORMER_META, NO_RECORD, FormerNode, NodeRoster, RosterEntry
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import PeerId, RecordId

UNLISTED_COUNT_MAX: Final = 16
"""How many of the nodes that the log has missed are passed on: the last to be removed."""


class FormerNodes(Component):
    """Reviews the roster after each new node, and each revocation that arrives or is recorded."""

    has_upkeep = True

    def __init__(self, core: Core, listed: ListedNodes, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._listed = listed
        self._roster = NodeRoster(core, listed)
        self._write_queue = write_queue
        self._reviewed = 0, 0, 0
        """The numbers of known revocations, recorded revocations and nodes at the last review."""
        self._unlisted: tuple[bytes, ...] = ()

    def ticked(self, now: Now) -> Effects:
        trust = self.core.trust
        counts = trust.revocation_index, len(self._listed.revocations), trust.known_node_count
        if counts == self._reviewed or not trust.revocation_index:
            return []
        self._reviewed = counts
        removed = [each for each in self._roster.entries() if each.is_removed]
        removed.sort(key=lambda each: each.removals[0].at_ms)
        self._write_queue.retry_later(filter(None, (self._note(each, now) for each in removed)))
        unlisted = tuple(filter(None, (self._unlisted_record(each, now) for each in removed)))
        before, self._unlisted = self._unlisted, unlisted[-UNLISTED_COUNT_MAX:]
        if all(each in before for each in self._unlisted):
            return []
        return [each for peer in self.core.connected for each in self.connected(peer, now)]

    def connected(self, peer: PeerId, now: Now) -> Effects:
        return self.send(peer, Records(self._unlisted)) if self._unlisted else []

    def _unlisted_record(self, entry: RosterEntry, now: Now) -> bytes | None:
        """The record of a node whose revocation the log has, although it never listed the node."""
        member, log, trust = entry.member, self._listed, self.core.trust
        is_missed = entry.removals[0].revocation in log.revocations and member.node not in log.nodes
        if not is_missed or member.not_after_ms + EXPIRED_KEPT_MS < now.wall_us // MILLISECOND_US:
            return None
        signed, chain = trust.signed(id := RecordId(member.record)), trust.chain_of(id)
        is_admissible = chain and not trust.is_signer_revoked(chain.record_ids[-2])
        return signed.to_bytes() if signed and is_admissible else None

    def _note(self, entry: RosterEntry, now: Now) -> PutMeta | None:
        """None if the node has a note, or if the log has yet to record its revocation."""
        member, revocation = entry.member, entry.removals[0].revocation
        recorded = self._listed.revocations
        if self.core.policies.has_log() and revocation not in recorded:
            return None
        key = FORMER_META + member.node.hex()
        earlier = FormerNode.parse(self.core.reader.meta(key))
        if earlier and earlier.revocation == revocation:
            return None
        published_ms = recorded.get(revocation) or now.wall_us // MILLISECOND_US
        note = FormerNode(replace(member, record=NO_RECORD), revocation, published_ms)
        return PutMeta(key, note.to_body())
