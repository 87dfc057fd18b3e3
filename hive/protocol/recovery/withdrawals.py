"""Verifies, stores and spreads withdrawals, by which a writer gives up one branch of a fork.

A node offers the ids of its withdrawals to each peer that may hold their namespaces, until the peer
answers that it lacks none. So a lost frame or a missing trust record only delays delivery.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from functools import cache, partial
from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.proofs.withdrawal import SignedWithdrawal, Withdrawal, Withdrawn
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import ForkHealed
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.machine import Check, Token, earliest
from hive.protocol.messages import IDS_PER_CHECK, WantRecords
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutMeta, Truncate, Write
from hive.protocol.state.withdrawn import WITHDRAWAL_META, parse_stored, stored_withdrawals
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, PeerId, RecordId
from hive.wire.schema import Record, record

OFFERED_COUNT_MAX: Final = 256
WANTED_COUNT_MAX: Final = 32
CHECKS_MAX: Final = 1_024
DELAYS: Final = Delays(SECOND_US, 60 * SECOND_US)
REVIEW_US: Final = 10 * SECOND_US
"""How often a node checks whether a peer has become a holder of more namespaces."""

_Id = Octets(DIGEST_BYTES, DIGEST_BYTES)


@record("withdrawal-ids", 1, bytes_max=16_384)
class WithdrawalIds(Record):
    """One page of an offer. `number` identifies it in the answer."""

    number: Annotated[int, Integer()]
    ids: Annotated[tuple[Digest, ...], Array(_Id, OFFERED_COUNT_MAX)]


@record("want-withdrawals", 1, bytes_max=2_048)
class WantWithdrawals(Record):
    """Some offered ids that the sender lacks; none if it has the whole page."""

    number: Annotated[int, Integer()]
    ids: Annotated[tuple[Digest, ...], Array(_Id, WANTED_COUNT_MAX)]


@dataclass(slots=True)
class _Offer:
    """What one peer has confirmed, and the page that awaits its answer."""

    confirmed: dict[Digest, None]
    number: int = 0
    page: tuple[Digest, ...] = ()
    wanted: tuple[Digest, ...] = ()
    retry_at_us: int | None = 0
    attempt_count: int = 0


class Withdrawals(Component):
    """Exchanges withdrawals with peers. `applied` is called after each new one takes effect."""

    frames = (WithdrawalIds, WantWithdrawals, SignedWithdrawal)
    has_upkeep = True

    def __init__(
        self,
        core: Core,
        write_queue: WriteQueue,
        proofs: ForkProofs,
        applied: Callable[[Withdrawn, Now], Effects],
    ) -> None:
        super().__init__(core)
        self._write_queue, self._proofs, self._applied = write_queue, proofs, applied
        self._table = core.quarantine.withdrawn
        self._offers: dict[PeerId, _Offer] = {}
        self._checks: SharedMap[Token, Withdrawn] = SharedMap(CHECKS_MAX, 1)
        self._stored_count = 0
        self._review_at_us = 0

    def load(self, now: Now) -> None:
        """Loads the withdrawals, before the fork proofs. Skips damaged ones, which peers resend."""
        for entry in stored_withdrawals(self.core.reader):
            self._stored_count += 1
            withdrawn = parse_stored(entry.value)
            if withdrawn is not None and self._add(withdrawn):
                self._write_queue.retry_later(
                    self._truncate(withdrawn)
                )  # a restored backup may hold the branch

    # Receiving.

    def apply(self, withdrawn: Withdrawn, now: Now) -> Effects:
        """Puts a verified withdrawal into effect."""
        if not self._add(withdrawn):
            return []
        entry = PutMeta(f"{WITHDRAWAL_META}{self._stored_count}", withdrawn.signed.to_body())
        self._stored_count += 1
        store = self._write_queue.store(
            self.core.tokens.fresh(), (entry, *self._truncate(withdrawn))
        )
        for offer in self._offers.values():
            offer.retry_at_us, offer.attempt_count = 0, 0
        header = withdrawn.header
        news = ForkHealed(Inception(header.author), header.namespace, header.sequence)
        return [store, *self.ticked(now), *self._applied(withdrawn, now), news]

    def _add(self, withdrawn: Withdrawn) -> bool:
        trust = self.core.trust
        leaf = trust.chain_of(RecordId(withdrawn.header.leaf))
        org = trust.org_of(withdrawn.node_record) or b""
        if leaf is None or not self._table.add(withdrawn, leaf.generation, org):
            return False
        self._proofs.lift_void()
        return True

    def _truncate(self, withdrawn: Withdrawn) -> list[Write]:
        """Cuts off the withdrawn branch if it is stored, found by binary search on timestamps."""
        pending, chain = self.core.pending, withdrawn.proof.chain
        head = pending.head(chain)
        positions = range(withdrawn.proof.sequence, head.sequence + 1 if head else 0)

        def is_late(sequence: int) -> bool:
            delta = self._proofs.delta_at(chain, sequence)
            return delta is not None and delta.header.hlc >= withdrawn.first_hlc

        for sequence in positions[bisect_left(positions, True, key=is_late) :][:1]:
            delta = self._proofs.delta_at(chain, sequence)
            if delta is not None and self._proofs.is_withdrawn(delta.header):
                pending.truncate(chain, sequence - 1)
                return [Truncate(chain, sequence - 1)]
        return []

    def _check(self, signed: SignedWithdrawal, sender: PeerId, now: Now) -> Effects:
        core = self.core
        try:
            withdrawn = Withdrawn.of_untrusted(signed)
        except MalformedFrame:
            core.budgets.blame(sender, now.monotonic_us)
            return []
        header, proof = withdrawn.header, withdrawn.proof
        if withdrawn.id in self._table.by_id or header.federation != core.federation:
            return []
        if not core.access.may_hold(core.own.peer, header.namespace, header.residency):
            return []
        needed = (withdrawn.node_record, RecordId(header.leaf), RecordId(proof.second.header.leaf))
        if missing := tuple(id for id in dict.fromkeys(needed) if not core.trust.chain_of(id)):
            return self.send(sender, WantRecords(missing))
        writer = core.trust.chain_of(withdrawn.node_record)
        checks = self._proofs.signature_checks(proof)
        if not checks or not writer or (writer.kind, writer.identity) != ("node", header.writer):
            return []
        key, token = writer.key, core.tokens.fresh()
        own = Check(key.algorithm, key.octets, Withdrawal.LABEL, withdrawn.id, signed.signature)
        self._checks.put(core.budgets.org_of(sender), token, withdrawn)
        return [core.verify(self, token, (own, *checks))]

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        withdrawn = self._checks.pop(token)
        return self.apply(withdrawn, now) if withdrawn and all(verdicts) else []

    # Offering.

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self._table.by_id:
            return None
        return earliest(*[each.retry_at_us for each in self._offers.values()])

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._offers[peer] = _Offer({})
        return self._offer(peer, now) if self._table.by_id else []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self._offers.pop(peer, None)
        return []

    def ticked(self, now: Now) -> Effects:
        if not self._table.by_id:
            return []
        now_us, effects = now.monotonic_us, Effects()
        if is_review := now_us >= self._review_at_us:
            self._review_at_us = now_us + REVIEW_US
        for peer, offer in self._offers.items():
            if is_review if offer.retry_at_us is None else offer.retry_at_us <= now_us:
                effects += self._offer(peer, now)
        return effects

    def _offer(self, peer: PeerId, now: Now) -> Effects:
        offer, may_hold = self._offers[peer], cache(partial(self.core.access.may_hold, peer))
        ids = [
            id
            for id, each in self._table.by_id.items()
            if id not in offer.confirmed and may_hold(each.header.namespace, each.header.residency)
        ]
        offer.number, offer.page = offer.number + 1, tuple(ids[:OFFERED_COUNT_MAX])
        offer.retry_at_us = now.monotonic_us + DELAYS.after(offer.attempt_count) if ids else None
        offer.attempt_count = offer.attempt_count + 1 if ids else 0
        return self.send(peer, WithdrawalIds(offer.number, offer.page)) if ids else []

    def cost(self, message: Record) -> Cost:
        if isinstance(message, WithdrawalIds | WantWithdrawals):
            return 1 + len(message.ids) // IDS_PER_CHECK, 1
        return 3, 0

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, SignedWithdrawal):
            return self._check(message, sender, now)
        if isinstance(message, WithdrawalIds):
            lacking = [id for id in message.ids if id not in self._table.by_id]
            wanted = WantWithdrawals(message.number, tuple(lacking[:WANTED_COUNT_MAX]))
            return self.send(sender, wanted)
        assert isinstance(message, WantWithdrawals)
        offer = self._offers.get(sender)
        if offer is None or message.number != offer.number:
            return []
        page, offer.page = offer.page, ()
        if not message.ids:
            offer.confirmed |= dict.fromkeys(page)
            offer.attempt_count = 0
            return self._offer(sender, now) if page else []
        if message.ids != offer.wanted:  # the peer makes progress
            offer.wanted, offer.attempt_count = message.ids, 0
        found = [self._table.by_id[id] for id in dict.fromkeys(message.ids) if id in page]
        return [effect for each in found for effect in self.send(sender, each.signed)]
