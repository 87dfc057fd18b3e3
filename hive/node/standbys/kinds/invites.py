"""Shares the invites for nodes and agents. Uses add up, and a cancellation wins."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

import trio

from hive.errors import StateError
from hive.node.concurrency.committing import commit_in_order
from hive.node.issuer.messages import EnrolmentReply
from hive.node.issuer.service import LEDGER_META, load_invites, refusal_reply
from hive.node.relay.relays import address_of
from hive.node.relay.routes import InviteAddresses
from hive.node.standbys.kind import VALUE_BYTES_MAX, Row, SavedNode
from hive.node.standbys.kinds.base import SharingNode, SnapshotKind, canonical_json
from hive.node.standbys.kinds.invite_makers import InviteMakers
from hive.node.trust.signing import record_time_ms
from hive.protocol.ports import PutMeta, noted
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.identity.invite import ADDRESS_COUNT_MAX, ended_digest, named_invite
from hive.trust.identity.invite_ledger import NO_FACTS, USES_MAX, InviteLedger
from hive.trust.identity.standbys import thefts
from hive.wire.codec import Array, Fields, Octets, Text, decode_untrusted, encode
from hive.wire.ids import Digest, peer_id

MAKERS_META: Final = "invite-makers"
"""The name of each invite's maker, by its id. One that is not listed was made here."""
DELIVERY_S: Final = 2
_VALUE: Final = Fields((Text(NAME_BYTES_MAX), Array(Octets(1, VALUE_BYTES_MAX), 1 + USES_MAX)))


class Invites(SnapshotKind):
    name = "invites"

    def __init__(self, node: SharingNode, ledger: InviteLedger) -> None:
        super().__init__(node)
        self._ledger = ledger
        self._makers = InviteMakers(node)
        self._maker_by_id: dict[str, str] = noted(node.store, MAKERS_META, json.loads) or {}

    async def refusal_for(self, untrusted_request: bytes) -> EnrolmentReply | None:
        """None if this node should judge the request. Empty if another standby should."""
        invite = self._ledger.find(named_invite(untrusted_request))
        if invite and invite.not_before_ms < self._last_theft_ms():
            return refusal_reply(invite, "the invite was cancelled, because a standby was stolen")
        if invite is None:
            return None
        try:
            if await self._makers.should_answer(self._maker_of(invite.id), invite.not_before_ms):
                return None
        except StateError as error:
            return refusal_reply(invite, f"{error}; {error.hint}")
        return refusal_reply(None, "")

    async def deliver(self) -> None:
        """Sends a new invite or a use, and waits no longer than a joiner would."""
        self.publish()
        with trio.move_on_after(DELIVERY_S):
            await self._node.standbys.flush()

    def with_standbys(self, reachable: InviteAddresses) -> InviteAddresses:
        """Adds the addresses of the connected standbys, as far as an invite has room."""
        node = self._node
        peers = (peer_id(member.identity, member.org) for member in node.standbys.members())
        contacts = filter(None, map(node.network.contact, peers))
        added = [address_of(peer) for peer in contacts if peer.record and not peer.is_dead]
        room = ADDRESS_COUNT_MAX - len(reachable.addresses) if reachable.own else 0
        return reachable._replace(own=tuple(dict.fromkeys((*reachable.own, *added[:room]))))

    async def merge_cancellations(self, saved: SavedNode) -> bool:
        """Uses count too, or an invite that was used up there would admit another member here."""
        theirs = InviteLedger(NO_FACTS)
        load_invites(saved.store, theirs)
        before = self._ledger.export()
        for issued in theirs.unexpired(record_time_ms()):
            if self._ledger.find(issued.invite.id):
                self._ledger.merge(issued, record_time_ms())
        after = self._ledger.export()
        await commit_in_order(self._node.store, [PutMeta(LEDGER_META, encode(after))])
        self.publish()
        return after != before

    def ended_credentials(self) -> Iterable[bytes]:
        return [ended_digest(invite.secret) for invite in self._ledger.ended(record_time_ms())]

    def _last_theft_ms(self) -> int:
        """A thief may have every earlier invite, also one that the revoking node never received.

        A time in the future does not count, or a thief could block all later invites.
        """
        times = (theft.at_ms for theft in thefts(self._node.trust, self._node.own.org))
        return max((at_ms for at_ms in times if at_ms <= record_time_ms()), default=0)

    def _maker_of(self, invite: Digest) -> str:
        return self._maker_by_id.get(invite.hex(), self._node.own.name)

    def _compute_rows(self) -> Iterable[Row]:
        for issued in self._ledger.unexpired(record_time_ms()):
            entries = replace(issued, refused_count=0).merged(issued).entries()
            bodies = tuple(entry.to_body() for entry in entries)
            yield Row(issued.invite.id, encode((self._maker_of(issued.invite.id), bodies)))

    async def _merge(self, rows: Sequence[Row]) -> None:
        ledger = self._ledger
        theft_ms = self._last_theft_ms()
        for row in rows:
            maker, bodies = decode_untrusted(row.value, _VALUE, bytes_max=VALUE_BYTES_MAX)
            received = InviteLedger(NO_FACTS)
            received.restore(bodies)
            for issued in received.unexpired(record_time_ms()):
                invite = issued.invite
                if ledger.find(invite.id) is None:
                    self._maker_by_id[invite.id.hex()] = maker
                made_ms = invite.not_before_ms
                if made_ms < theft_ms or self._makers.was_lost_in_restore(maker, made_ms):
                    issued.is_cancelled = True
                ledger.merge(issued, record_time_ms())
        ids = [issued.invite.id for issued in ledger.unexpired(0)]
        self._maker_by_id = {id.hex(): self._maker_of(id) for id in ids}
        writes = [
            PutMeta(LEDGER_META, encode(ledger.export())),
            PutMeta(MAKERS_META, canonical_json(self._maker_by_id)),
        ]
        await commit_in_order(self._node.store, writes)
