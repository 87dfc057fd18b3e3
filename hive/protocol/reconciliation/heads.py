"""Step one: compares log heads. It is the cheapest step, is exact, and finds forks.

Logs have no gaps, so the heads determine which ids a replica holds. Where a peer is ahead, the
difference is queued for fetching. A different id at a position that this node holds is a fork; the
peer's deltas up to it are then fetched, so that ingress can build the fork proof.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from hive.memory.deltas.log import Head
from hive.memory.proofs.fork import parse_fork_untrusted
from hive.protocol.messages import Forks
from hive.protocol.ports import KeptFork
from hive.protocol.reconciliation.elements import ChargeWork
from hive.protocol.reconciliation.fetcher import Fetcher, Gap
from hive.protocol.reconciliation.messages import SLOT_BYTES, HeadEntry, Heads, Slots
from hive.protocol.reconciliation.replica import (
    ALL_SLOTS,
    NO_SLOTS,
    Replica,
    bitmap,
    cut,
    entry_of,
    is_in,
)
from hive.protocol.reconciliation.session import Comparison, Session
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import Digest, PeerId

FORK_COUNT_MAX = 16
HEAD_COST = 16
"""The cost of reading one head, in index lines. A tiny request can cause thousands of reads."""
HeadsAnswer = list[Heads | Forks]


class HeadsStep:
    """Compares the heads of one namespace at a time."""

    def __init__(self, config: ReconciliationConfig, replica: Replica, fetcher: Fetcher) -> None:
        self._config = config
        self._replica = replica
        self._fetcher = fetcher

    def opening(self, session: Session, namespace: str) -> Heads | Slots | None:
        """The initiator's first message: its heads if they are few, or else 256 slot digests.

        Returns None if there are too many heads to compare.
        """
        heads = self._replica.few_heads(namespace)
        if heads is None:
            return None
        if len(heads) < self._config.slots_from_heads:
            entries = tuple(map(entry_of, heads))
            return Heads(session.id, namespace, ALL_SLOTS, False, True, False, False, entries)
        return Slots(session.id, namespace, self._replica.slots(session.key, heads))

    def answer_slots(
        self, session: Session, message: Slots, charge_work: ChargeWork
    ) -> HeadsAnswer:
        """Replies with the heads in the differing slots. Declines if too many or over budget."""
        namespace = message.namespace
        heads = self._replica.few_heads(namespace)
        if heads is None or not charge_work(HEAD_COST * len(heads)):
            return [self._declined(session, namespace)]
        own = cut(self._replica.slots(session.key, heads), SLOT_BYTES)
        pairs = zip(own, cut(message.digests, SLOT_BYTES), strict=True)
        slots = bitmap(slot for slot, (ours, theirs) in enumerate(pairs) if ours != theirs)
        listed = [entry_of(head) for head in heads if is_in(slots, head.chain[0])]
        if len(listed) > self._config.heads_listed_max:
            return [self._declined(session, namespace)]
        entries = tuple(listed)
        return [Heads(session.id, namespace, slots, False, True, False, False, entries)]

    def answer_heads(
        self,
        session: Session,
        message: Heads,
        state: Comparison,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> HeadsAnswer:
        """Queues the gaps that the peer's heads show, and answers a request with what it lacks."""
        heads = () if message.is_reply else self._replica.few_heads(message.namespace)
        if heads is None or not charge_work(HEAD_COST * (len(heads) + len(message.heads))):
            return [] if session.is_own else [self._declined(session, message.namespace)]
        found = self._note_gaps(session.peer, message.namespace, message.heads, now_us)
        session.found += found
        state.moved = state.moved or found > 0 or message.is_fetching
        answer: HeadsAnswer = list(self.proofs(session.peer, message.heads, charge_work, now_us))
        if not message.is_reply:
            lacking = self._lacking(message, heads)
            state.moved = state.moved or bool(lacking)
            if lacking or not session.is_own:
                answer.append(self._reply(session, message, lacking, is_fetching=found > 0))
        return answer

    def _reply(
        self,
        session: Session,
        message: Heads,
        lacking: tuple[HeadEntry, ...],
        *,
        is_fetching: bool,
    ) -> Heads:
        namespace, slots = message.namespace, message.slots
        return Heads(session.id, namespace, slots, True, True, is_fetching, False, lacking)

    def refusal(self, session: Session) -> Heads:
        """The reply to the first message about a namespace that this node will not compare."""
        session.has_refused = True
        return self._declined(session, "")

    def _declined(self, session: Session, namespace: str) -> Heads:
        return Heads(session.id, namespace, NO_SLOTS, True, True, False, True, ())

    def _note_gaps(
        self, peer: PeerId, namespace: str, entries: Sequence[HeadEntry], now_us: MonotonicUs
    ) -> int:
        gaps = (self._gap(namespace, entry) for entry in entries)
        return sum(self._fetcher.add(peer, gap, now_us) for gap in gaps if gap is not None)

    def _gap(self, namespace: str, entry: HeadEntry) -> Gap | None:
        chain = Digest(entry.chain)
        head = self._replica.reader.head(chain)
        if head is not None and head.namespace != namespace:
            return None
        held = head.sequence if head else 0
        if entry.sequence > held:
            return Gap(namespace, chain, held + 1, entry.sequence, entry.delta)
        if self._replica.diverges(entry):
            first = max(1, entry.sequence - self._config.fork_window + 1)
            return Gap(namespace, chain, first, entry.sequence, entry.delta, is_fork=True)
        return None

    def _lacking(self, message: Heads, heads: Sequence[Head]) -> tuple[HeadEntry, ...]:
        theirs = {entry.chain: entry for entry in message.heads}
        lacking = [
            head
            for head in heads
            if is_in(message.slots, head.chain[0]) and self._is_lacked(head, theirs.get(head.chain))
        ]
        return tuple(map(entry_of, lacking[: self._config.heads_page]))

    def _is_lacked(self, head: Head, theirs: HeadEntry | None) -> bool:
        return theirs is None or head.sequence > theirs.sequence or self._replica.diverges(theirs)

    def proofs(
        self,
        peer: PeerId,
        entries: Sequence[HeadEntry],
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> Iterator[Forks]:
        """The known fork proofs for logs that the peer holds at or beyond the fork."""
        forks = self._replica.reader.forks() if entries else ()
        if not forks or not charge_work(HEAD_COST * len(forks)):
            return
        reach = {entry.chain: entry.sequence for entry in entries}
        of_use = (fork for fork in forks if reach.get(fork.chain, 0) >= fork.sequence)
        yield from self._unsent_proofs(peer, of_use, now_us)

    def all_proofs(self, peer: PeerId, now_us: MonotonicUs) -> Iterator[Forks]:
        """All fork proofs, for a peer whose heads were not listed. Repeats are rate limited."""
        yield from self._unsent_proofs(peer, self._replica.reader.forks(), now_us)

    def _unsent_proofs(
        self, peer: PeerId, forks: Iterable[KeptFork], now_us: MonotonicUs
    ) -> Iterator[Forks]:
        fresh = (
            fork.proof
            for fork in forks
            if self._may_know(peer, fork) and self._fetcher.try_once(peer + fork.id, now_us)
        )
        proofs = tuple(islice(fresh, FORK_COUNT_MAX))
        if proofs:
            yield Forks(proofs)

    def _may_know(self, peer: PeerId, fork: KeptFork) -> bool:
        """Whether the proof is valid and the peer may hold the namespace of its headers (P7)."""
        namespace = parse_fork_untrusted(fork.proof).first.header.namespace
        return self._replica.is_standing(fork.id) and self._replica.admissible(peer, namespace)
