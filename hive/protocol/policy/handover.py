"""Hands over, then erases, the namespaces that this node has lost; see `state.holding`.

Holders stop replicating with such a node, but it may have deltas that nobody else has. It offers
its ids page by page to one holder and sends what that one lacks. It erases a namespace only after
the holder has reported every page durable. A node of the same organisation is used if one
qualifies.

Cut-off entries are in no log. The node offers their ids in the same way, to the holders in turn,
and erases each entry that one of them has. It sends none: `recovery.branches` lets their authors'
organisation fetch them.

Two nodes never each rely on the other's copy. A node confirms only a namespace that it may hold
itself, and both must be in the same policy epoch. A setting changes only with a restart, which
discards all confirmations.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from typing import Annotated, Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import Head, Held, State
from hive.memory.held_edits import is_held_copy
from hive.policy.regions import admits
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.requests import Pins
from hive.protocol.machine import Token
from hive.protocol.messages import IDS_PER_CHECK, Deltas
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import DropCutOff, Position, Truncate, Write
from hive.protocol.refusals import Refusal
from hive.protocol.roster.members import ListedNodes, Member
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.state.handed_over import unerased_note
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Fields, Flag, Integer, Octets, Text
from hive.wire.ids import (
    DIGEST_BYTES,
    NAMESPACE_BYTES_MAX,
    DeltaId,
    Digest,
    PeerId,
    RecordId,
    peer_id,
)
from hive.wire.schema import Record, record

PAGE_COUNT: Final = 128
OFFER_COUNT_MAX: Final = 16
"""Namespaces offered in one round."""
ROUND_US: Final = SECOND_US // 5
REVIEW_US: Final = 5 * SECOND_US
LINK_COUNT_MAX: Final = 32
RETRY_US: Final = SECOND_US // 2
OFFER_DELAYS: Final = Delays(RETRY_US, 4 * SECOND_US)
STALL_US: Final = 15 * SECOND_US
"""Time without progress before another holder is tried."""

_Namespace = Annotated[str, Text(NAMESPACE_BYTES_MAX)]


@record("handover-offer", 1, bytes_max=8_192)
class Offer(Record):
    """Ids that the sender is about to erase, each with a flag: the sender has the body."""

    namespace: _Namespace
    epoch: Annotated[int, Integer()]
    nonce: Annotated[int, Integer()]
    deltas: Annotated[
        tuple[tuple[DeltaId, bool], ...],
        Array(Fields((Octets(DIGEST_BYTES, DIGEST_BYTES), Flag())), PAGE_COUNT),
    ]


@record("handover-missing", 1, bytes_max=1_024)
class Missing(Record):
    """The positions in an offer that are not on the holder's disk."""

    namespace: _Namespace
    nonce: Annotated[int, Integer()]
    positions: Annotated[tuple[int, ...], Array(Integer(0, PAGE_COUNT - 1), PAGE_COUNT)]


@dataclass(slots=True)
class Transfer:
    """The handover of one namespace to one holder. It begins again after a restart."""

    epoch: int
    holder: Member | None
    progressed_at_us: int
    offered_at_us: int = 0
    confirmed: dict[Digest, int] = field(default_factory=dict)
    """Up to which sequence the holder has each log."""
    offer: Offer | None = None
    page_end: tuple[Digest, int] | None = None
    retry: Retry = field(default_factory=lambda: Retry(OFFER_DELAYS))
    """Delays the repetition of an unanswered offer."""


class _CutOffOffer(NamedTuple):
    peer: PeerId
    offer: Offer


def peer_of(member: Member) -> PeerId:
    """The peer id of a node on the roster."""
    return peer_id(member.node, member.org)


class Handover(Component):
    """Offers the namespaces that this node must erase, and answers other nodes' offers."""

    has_upkeep = True
    frames = (Offer, Missing)

    def __init__(
        self,
        core: Core,
        members: ListedNodes,
        write_queue: WriteQueue,
        wants: Callable[[str], bool],
        pins: Pins,
        on_truncated: Callable[[], None],
        ask_to_fetch: Callable[[PeerId], Effects],
    ) -> None:
        """`ask_to_fetch` has a peer fetch the cut-off entries that this node keeps for it."""
        super().__init__(core)
        self._roster = NodeRoster(core, members)
        self._write_queue = write_queue
        self._wants = wants
        self._pins = pins
        self._on_truncated = on_truncated
        self._ask_to_fetch = ask_to_fetch
        self.transfers: dict[str, Transfer] = {}
        self._noting: Token | None = None
        self._receivers: list[PeerId] = []
        self._revision = core.policies.revision
        self._review_at_us = 0
        self._round_at_us = 0
        self._cut_off_offers: list[_CutOffOffer] = []
        self._cut_off_after: Position | None = None
        self._cut_off_at_us = 0
        self._cut_off_pass = 0
        self._cut_off_link = object()
        """The owner of the pins for these offers."""

    @property
    def deadline(self) -> MonotonicUs | None:
        return MonotonicUs(self._round_at_us) if self._receivers else None

    def ticked(self, now: Now) -> Effects:
        policies, now_us = self.core.policies, now.monotonic_us
        if now_us < self._round_at_us:
            return []
        self._round_at_us = now_us + ROUND_US
        if policies.is_syncing():  # the policies may be outdated, so do not act on them
            self.transfers.clear()
            return []
        if self._revision != policies.revision or now_us >= self._review_at_us:
            self._revision = policies.revision
            self._review_at_us = now_us + REVIEW_US
            self.review(now)
        return [*self.advance(now), *self._offer_cut_offs(now)]

    def holders(self, namespace: str, now: Now) -> list[Member]:
        """The other live nodes that may hold a namespace, in ring order after this node."""
        core, own = self.core, self.core.own.inception
        orgs, regions = core.access.holders.of(namespace), core.access.rules.regions(namespace)
        found = [
            each
            for each in self._roster.active(now.wall_us // MILLISECOND_US)
            if each.node != own and each.org in orgs and admits(regions, each.region)
        ]
        return sorted(found, key=lambda each: (each.node < own, each.node))

    def review(self, now: Now) -> None:
        """Finds the namespaces that this node may no longer hold, and picks their receivers."""
        before, self.transfers = self.transfers, {}
        for name in self.core.holding.lost_namespaces():
            epoch, known = self.core.policies.of(name).epochs[0], before.get(name)
            if known is None or known.epoch != epoch or known.holder is None:
                known = Transfer(epoch, self._choose(name, None, now), now.monotonic_us)
            elif now.monotonic_us - known.progressed_at_us > STALL_US:
                holder = self._choose(name, known.holder, now)
                if holder != known.holder:
                    known = Transfer(epoch, holder, now.monotonic_us)
            self.transfers[name] = known
        holders = (transfer.holder for transfer in self.transfers.values())
        self._receivers = list(dict.fromkeys(map(peer_of, filter(None, holders))))
        self._pins.keep(self, self._receivers[:LINK_COUNT_MAX])

    def _choose(self, namespace: str, after: Member | None, now: Now) -> Member | None:
        found, owners = self.holders(namespace, now), self.core.access.holders.owners(namespace)
        own = [each for each in found if each.org == self.core.own.org]
        found = own or [each for each in found if each.org in owners] or found
        if after in found:
            return found[(found.index(after) + 1) % len(found)]
        return min(found, key=lambda each: peer_of(each) not in self.core.connected, default=None)

    def advance(self, now: Now) -> Effects:
        """Sends the offers that are due, and erases what is fully confirmed."""
        oldest = sorted(self.transfers.items(), key=lambda item: item[1].offered_at_us)
        due = [
            (namespace, transfer)
            for namespace, transfer in oldest
            if now.monotonic_us - transfer.offered_at_us >= RETRY_US
            if transfer.retry.is_due(now.monotonic_us)
        ]
        return [effect for item in due[:OFFER_COUNT_MAX] for effect in self._step(*item, now)]

    def _heads(self, namespace: str) -> list[Head]:
        pending = self.core.pending
        listed = (*self.core.reader.heads(namespace), *pending.pending_heads())
        chains = dict.fromkeys(each.chain for each in listed if each.namespace == namespace)
        return [head for chain in chains if (head := pending.head(chain))]

    def _may_send(self, namespace: str, epoch: int, peer: PeerId) -> bool:
        """`may_hold`, except that this node's organisation need not be a holder any more."""
        core = self.core
        is_holder = core.contacts.org_of(peer) in core.access.holders.of(namespace)
        is_current = core.policies.of(namespace).epochs == (epoch,)
        is_trusted = not core.access.is_withheld_from(peer)
        return is_current and is_holder and is_trusted and core.access.may_reside(peer, namespace)

    def _step(self, namespace: str, transfer: Transfer, now: Now) -> Effects:
        transfer.offered_at_us = now.monotonic_us
        peer = peer_of(transfer.holder) if transfer.holder else None
        if peer is None or not self._may_send(namespace, transfer.epoch, peer):
            return []
        heads, confirmed = self._heads(namespace), transfer.confirmed
        chain = next((h.chain for h in heads if h.sequence > confirmed.get(h.chain, 0)), None)
        if chain is None:
            transfer.progressed_at_us = now.monotonic_us
            effects = self._erase(heads)
            if heads and not effects:
                transfer.offered_at_us = 0  # first in line for the next round
            return effects
        page = self.core.reader.chain_slice(chain, confirmed.get(chain, 0) + 1, PAGE_COUNT)
        if not page:
            return []
        deltas = tuple((each.delta.id, bool(each.delta.body)) for each in page)
        if transfer.offer is None or transfer.offer.deltas != deltas:
            transfer.offer = Offer(namespace, transfer.epoch, self.core.stream.bits(63), deltas)
            transfer.page_end = chain, page[-1].delta.header.sequence
        if effects := self.send(peer, transfer.offer):
            transfer.retry.attempted(now.monotonic_us)
        return effects

    def _erase(self, heads: list[Head]) -> Effects:
        """Stores the lengths of the logs, and erases the logs on a later call."""
        if self._noting is not None:  # two writes of the note would overwrite each other
            return []
        core = self.core
        if unsaved := core.holding.unsaved_ends(heads):
            self._noting = self.store_token()
            return [self._write_queue.store(self._noting, unsaved)]
        for head in heads:
            core.pending.truncate(head.chain, 0)
        cuts = tuple(Truncate(head.chain, 0) for head in heads)
        return self._store_erasures(cuts, [head.namespace for head in heads])

    def _store_erasures(self, writes: Sequence[Write], namespaces: Sequence[str]) -> Effects:
        notes = map(unerased_note, dict.fromkeys(namespaces))
        return [self._write_queue.store(self.store_token(), (*writes, *notes))] if writes else []

    def _offer_cut_offs(self, now: Now) -> Effects:
        """Offers the lost ones among the next page of cut-off entries."""
        core = self.core
        if now.monotonic_us < self._cut_off_at_us or not core.access.rules.region_prefixes():
            return []
        page = core.reader.cut_offs(PAGE_COUNT, self._cut_off_after)
        self._cut_off_after = page[-1].position if len(page) == PAGE_COUNT else None
        self._cut_off_at_us = now.monotonic_us + (SECOND_US if self._cut_off_after else REVIEW_US)
        lost = [kept.delta for kept in page if core.holding.is_lost(kept.delta.header.namespace)]
        by_source: dict[tuple[str, bytes | None], list[DeltaId]] = {}
        for delta in (delta for delta in lost if delta.body):
            author_org = core.trust.org_of(RecordId(delta.header.leaf))
            by_source.setdefault((delta.header.namespace, author_org), []).append(delta.id)
        self._cut_off_offers = [
            _CutOffOffer(peer, self._cut_off_offer(namespace, ids))
            for (namespace, author_org), ids in by_source.items()
            if (peer := self._cut_off_receiver(namespace, author_org, now))
        ]
        if lost or not self._cut_off_after:
            self._pins.keep(
                self._cut_off_link, [x.peer for x in self._cut_off_offers][:LINK_COUNT_MAX]
            )
        self._cut_off_pass += self._cut_off_after is None
        effects = self._drop_cut_offs(
            [x.id for x in lost if not x.body and not core.reader.heads(x.header.namespace, 1)]
        )
        for peer, offer in self._cut_off_offers:
            if self._may_send(offer.namespace, offer.epoch, peer):
                effects += self.send(peer, offer)
        return effects

    def _cut_off_offer(self, namespace: str, ids: list[DeltaId]) -> Offer:
        epoch = self.core.policies.of(namespace).epochs[0]
        return Offer(namespace, epoch, self.core.stream.bits(63), tuple((id, True) for id in ids))

    def _cut_off_receiver(
        self, namespace: str, author_org: bytes | None, now: Now
    ) -> PeerId | None:
        """Each holder has two passes in turn, because the first may only open the link."""
        holders = self.holders(namespace, now)
        holders = [x for x in holders if x.org in (author_org, self.core.own.org)] or holders
        return peer_of(holders[self._cut_off_pass // 2 % len(holders)]) if holders else None

    def _cut_offs_confirmed(self, reply: Missing, sender: PeerId) -> Effects:
        for peer, offer in self._cut_off_offers:
            is_answer = (peer, offer.namespace, offer.nonce) == (
                sender,
                reply.namespace,
                reply.nonce,
            )
            if is_answer and self._may_send(offer.namespace, offer.epoch, sender):
                ids = [id for at, (id, _) in enumerate(offer.deltas) if at not in reply.positions]
                missing = [id for id, _ in offer.deltas if id not in ids]
                return [*self._drop_cut_offs(ids), *self._offer_held_copies(sender, missing)]
        return []

    def _offer_held_copies(self, peer: PeerId, ids: list[DeltaId]) -> Effects:
        """Has a node of this organisation fetch them. It may only now hold the namespace."""
        core = self.core
        kept = filter(None, map(core.reader.cut_off, ids))
        has_copies = any(is_held_copy(entry.delta.header) for entry in kept)
        is_colleague = core.contacts.org_of(peer) == core.own.org
        return self._ask_to_fetch(peer) if has_copies and is_colleague else []

    def _drop_cut_offs(self, ids: list[DeltaId]) -> Effects:
        kept = filter(None, map(self.core.reader.cut_off, ids))
        namespaces = [entry.delta.header.namespace for entry in kept]
        return self._store_erasures(list(map(DropCutOff, ids)), namespaces)

    def stored(self, token: Token, now: Now) -> Effects:
        if token == self._noting:
            self._noting = None
        else:
            self._on_truncated()
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        return self.stored(token, now) if token == self._noting else []

    def cost(self, message: Record) -> Cost:
        return 1 + PAGE_COUNT // IDS_PER_CHECK, 0

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, Offer):
            return self._answer(message, sender)
        assert isinstance(message, Missing)
        if effects := self._cut_offs_confirmed(message, sender):
            return effects
        name, transfer = message.namespace, self.transfers.get(message.namespace)
        if not (transfer and transfer.holder and transfer.offer and transfer.page_end):
            return []
        is_expected = (sender, message.nonce) == (peer_of(transfer.holder), transfer.offer.nonce)
        if not is_expected or not self._may_send(name, transfer.epoch, sender):
            return []
        offered, transfer.offer = transfer.offer.deltas, None
        transfer.retry.reset()
        if message.positions:
            ids = [id for at, (id, _) in enumerate(offered) if at in message.positions]
            envelopes = [
                held.delta.to_bytes() for id in ids if (held := self.core.pending.held(id))
            ]
            return [effect for each in envelopes for effect in self.send(sender, Deltas((each,)))]
        transfer.confirmed.update((transfer.page_end,))
        transfer.progressed_at_us = now.monotonic_us
        return self._step(name, transfer, now)

    def _answer(self, offer: Offer, sender: PeerId) -> Effects:
        core, name = self.core, offer.namespace
        policy, org = core.policies.of(name), core.contacts.org_of(sender)
        may_ask = org in core.access.holders.of(name) or policy.was_holder(org)
        keeps = core.access.may_hold(core.own.peer, name) and self._wants(name)
        if not (policy.epochs == (offer.epoch,) and may_ask and keeps):
            return []
        missing = tuple(
            position
            for position, (id, has_body) in enumerate(offer.deltas)
            if self._lacks(core.pending.held(id), name, has_body) and not self._keeps(id, name)
        )
        return self.send(sender, Missing(name, offer.nonce, missing))

    def _keeps(self, id: DeltaId, namespace: str) -> bool:
        """Whether this node has a delta among its cut-off entries, or has erased it there."""
        kept = self.core.reader.cut_off(id)
        return bool(
            kept and kept.delta.header.namespace == namespace and (kept.delta.body or kept.row)
        )

    def _lacks(self, held: Held | None, namespace: str, has_body: bool) -> bool:
        if held is None or held.delta.header.namespace != namespace:
            return True
        is_bare = held.state is State.LIVE and not held.delta.body
        return has_body and is_bare and not self.core.pending.has_ended(held.delta.id)
