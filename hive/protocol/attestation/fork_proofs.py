"""Verifies, stores and forwards fork proofs (P5).

A proof with unknown signing records waits for them, because it may be sent only once. Waiting
proofs are bounded per sender, and the earliest sender is evicted when there are too many senders.

A proof is void if a revocation or a withdrawal removes one of its deltas: replacing what a stolen
key signed is not a fork. Both are permanent, so peers agree whichever arrives first.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.delta import Delta, Header
from hive.memory.proofs.fork import ForkProof, parse_fork_untrusted
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import ForkNews, SendFrame
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.machine import Check, Token
from hive.protocol.messages import Forks, WantRecords
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutFork, Truncate, Write
from hive.protocol.state.quarantine import NOWHERE
from hive.trust.records import RevocationRecord
from hive.trust.verdicts import Sealed, Standing, Undecided
from hive.wire.clock import Now
from hive.wire.ids import Digest, Inception, PeerId, RecordId
from hive.wire.schema import Record

GREETING_MAX: Final = 16
"""Fork proofs sent to a newly connected peer."""
CHECKS_MAX: Final = 1_024
"""Received proofs awaiting verification. The organisation that sent most loses its oldest first."""
WAITING_OF_PEER_MAX: Final = 4 * GREETING_MAX
"""Proofs per peer that wait for a signing record. The oldest is dropped first."""
TELLERS_MAX: Final = 256
"""Peers with waiting proofs. Beyond this, the proofs of the earliest such peer are dropped."""


class ForkProofs(Component):
    """Verifies fork proofs, applies their quarantines and forwards them."""

    connects_before_greeting = True
    frames = unbilled_frames = (Forks,)

    def __init__(self, core: Core, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._write_queue = write_queue
        self._checks: SharedMap[Token, tuple[ForkProof, int, bytes]] = SharedMap(CHECKS_MAX, 1)
        self._waiting: BoundedMap[PeerId, BoundedMap[Digest, tuple[ForkProof, RecordId]]]
        self._waiting = BoundedMap(TELLERS_MAX)

    def _may(self, peer: PeerId, proof: ForkProof) -> bool:
        header = proof.first.header
        return self.core.access.may_hold(peer, header.namespace, header.residency)

    def recover(self, now: Now) -> None:
        """Loads the proofs. After a restore from backup, it truncates the forked logs again."""
        for stored in sorted(self.core.reader.forks(), key=lambda fork: -fork.sequence):
            proof = parse_fork_untrusted(stored.proof)
            org = self.core.trust.org_of(RecordId(proof.first.header.leaf)) or b""
            if not self.is_void(proof):
                self.core.quarantine.add(proof, stored.generation, org)
        if self.core.is_restored:
            self._write_queue.retry_later(self.all_cuts())

    def connected(self, peer: PeerId, now: Now) -> Effects:
        """Sends a new peer some proofs that it may hold. Reconciliation sends the rest."""
        proofs = [each for each in self.core.quarantine.proofs() if self._may(peer, each)]
        told = tuple(proof.to_bytes() for proof in proofs[:GREETING_MAX])
        return [SendFrame(peer, Forks(told).to_body())] if told else []

    def apply(self, proof: ForkProof, generation: int, first_bad: int) -> Effects:
        """Stores a verified proof, truncates the log before `first_bad` and forwards the proof."""
        header = proof.first.header
        writes: list[Write] = [
            PutFork(proof.id, proof.chain, proof.sequence, generation, proof.to_bytes())
        ]
        writes += self._truncate(proof, first_bad)
        token = self.core.tokens.fresh()
        effects: Effects = [self._write_queue.store(token, tuple(writes))]
        payload = Forks((proof.to_bytes(),)).to_body()
        effects += [
            SendFrame(peer, payload) for peer in self.core.connected if self._may(peer, proof)
        ]
        author = Inception(header.author)
        return [*effects, ForkNews(author, header.namespace, proof.sequence)]

    def _truncate(self, proof: ForkProof, first_bad: int) -> list[Write]:
        if first_bad == NOWHERE:
            return []
        self.core.pending.truncate(proof.chain, first_bad - 1)
        return [Truncate(proof.chain, first_bad - 1)]

    def all_cuts(self) -> list[Write]:
        """The truncations that all known proofs require, for a store that may lack some of them."""
        proofs = self.core.quarantine.proofs()
        return [
            cut for each in proofs for cut in self._truncate(each, self._first_bad(each, NOWHERE))
        ]

    def cost(self, message: Record) -> Cost:
        assert isinstance(message, Forks)
        return 2 * len(message.proofs), 0

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        """Handles proofs from a peer. Each is verified separately before it takes effect."""
        assert isinstance(message, Forks)
        effects: Effects = []
        for untrusted in message.proofs:
            try:
                proof = parse_fork_untrusted(untrusted)
            except MalformedFrame:
                self.core.budgets.blame(sender, now.monotonic_us)
                continue
            effects += self._check(proof, sender)
        return effects

    def _check(self, proof: ForkProof, sender: PeerId) -> Effects:
        if proof.first.header.federation != self.core.federation:
            return []
        if not self._may(self.core.own.peer, proof):
            return []
        for delta in (proof.first, proof.second):
            if (leaf := self.core.trust.chain_of(RecordId(delta.header.leaf))) is None:
                return self._wait(proof, RecordId(delta.header.leaf), sender)
        assert leaf is not None
        if not (checks := self.signature_checks(proof)) or self.is_void(proof):
            return []
        if any(isinstance(each, Undecided) for each in self._standings(proof)):
            return []  # a revoked key may have signed it; reconciliation brings it again
        if not self.core.quarantine.is_news(proof, leaf.generation, leaf.org):
            return []
        token = self.core.tokens.fresh()
        teller = self.core.budgets.org_of(sender)
        self._checks.put(teller, token, (proof, leaf.generation, leaf.org))
        return [self.core.verify(self, token, checks)]

    def signature_checks(self, proof: ForkProof) -> tuple[Check, ...]:
        """The checks of both signatures; empty unless one known key generation made both."""
        checks, generations = [], []
        for delta in (proof.first, proof.second):
            leaf = self.core.trust.chain_of(RecordId(delta.header.leaf))
            subject = delta.signed_subject()
            if leaf is None or subject is None or leaf.identity != delta.header.author:
                return ()
            key = leaf.key
            checks.append(Check(key.algorithm, key.octets, *subject, delta.proof.signature))
            generations.append(leaf.generation)
        return tuple(checks) if generations[0] == generations[1] else ()

    def is_withdrawn(self, header: Header) -> bool:
        """Whether the writer node withdrew this delta after a fork."""
        withdrawn = self.core.quarantine.withdrawn
        if header.chain not in withdrawn:
            return False
        leaf = self.core.trust.chain_of(RecordId(header.leaf))
        return leaf is not None and withdrawn.covers(header, leaf.generation)

    def is_excluded(self, header: Header) -> bool:
        """Whether a fork or a withdrawal excludes this delta from its log."""
        leaf = self.core.trust.chain_of(RecordId(header.leaf))
        if leaf is None or self.is_withdrawn(header):
            return True
        return self.core.quarantine.excludes(header.chain, header.sequence, leaf.generation)

    def is_healed(self, proof: ForkProof) -> bool:
        """Whether one of the two deltas is withdrawn."""
        return self.is_withdrawn(proof.first.header) or self.is_withdrawn(proof.second.header)

    def lift_void(self) -> None:
        """Ends the quarantines whose proofs have become void. Deltas in ingress are rechecked."""
        self.core.quarantine.lift(self.is_void)
        self.core.quarantine.version += 1

    def delta_at(self, chain: Digest, sequence: int) -> Delta | None:
        """The delta that this node holds at a position."""
        id = self.core.pending.at(chain, sequence)
        return self.core.pending.delta(id) if id else None

    def is_void(self, proof: ForkProof) -> bool:
        """Whether a revocation or a withdrawal removes one of the two deltas."""
        is_sealed = any(isinstance(each, Sealed) for each in self._standings(proof))
        return is_sealed or self.is_healed(proof)

    def _standings(self, proof: ForkProof) -> Iterator[Standing]:
        trust = self.core.trust
        for delta in (proof.first, proof.second):
            if leaf := trust.chain_of(RecordId(delta.header.leaf)):
                yield trust.local_standing(leaf, proof.chain, proof.sequence, delta.id)

    def _wait(self, proof: ForkProof, leaf: RecordId, sender: PeerId) -> Effects:
        told = self._waiting.get(sender) or BoundedMap(WAITING_OF_PEER_MAX)
        self._waiting.put(sender, told)
        told.put(proof.id, (proof, leaf))
        return [SendFrame(sender, WantRecords((leaf,)).to_body())]

    def records_admitted(self, records: Sequence[RecordId]) -> Effects:
        """Rechecks the proofs that waited for these records, and drops those a revocation voids."""
        found = map(self.core.trust.signed, records)
        if any(signed and isinstance(signed.record, RevocationRecord) for signed in found):
            self.core.quarantine.lift(self.is_void)
        known = dict.fromkeys(records)
        effects: Effects = []
        for sender, told in self._waiting.items():
            for id, (proof, leaf) in told.items():
                if leaf in known:
                    told.pop(id)
                    effects += self._check(proof, sender)
            if not len(told):
                self._waiting.pop(sender)
        return effects

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """Applies a received proof if its signatures verified."""
        checked = self._checks.pop(token)
        if checked is None or not all(verdicts) or self.is_void(checked[0]):
            return []
        proof, generation, _ = checked
        end = self.core.quarantine.begins(proof.chain, generation)
        if not self.core.quarantine.add(*checked):
            return []
        return self.apply(proof, generation, self._first_bad(proof, end))

    def _first_bad(self, proof: ForkProof, end: int) -> int:
        """The first stored position that the proof excludes, or `NOWHERE`.

        Deltas of a later key generation stay, even if a thief of the old key forks after the seal.
        Positions from `end` on were already excluded, so a log is read only once over all proofs.
        """
        pending, chain = self.core.pending, proof.chain
        head = pending.head(chain)
        for sequence in range(proof.sequence, min(end, head.sequence + 1 if head else 0)):
            held = self.delta_at(chain, sequence)
            leaf = self.core.trust.chain_of(RecordId(held.header.leaf)) if held else None
            if leaf is None or self.core.quarantine.excludes(chain, sequence, leaf.generation):
                return sequence
        return NOWHERE
