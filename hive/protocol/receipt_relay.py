"""Carries storage and erasure receipts between holders that have no link, as behind two NATs.

A node sends its request to a few neighbours that may hold the namespace. One that has a link to the
target asks it as if for itself, so the target may be of any release. Others pass the request on, up
to `RELAY_COUNT_MAX` in a row. Each remembers who asked, and answers return the same way.

Every hop passes `may_hold` (P7, P15), so a relay learns only what it could have asked for. It can
drop a receipt but not forge one: the asker verifies the target's signature.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Annotated, Final, TypeAlias

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.proofs.storage_receipts import ID, SignedReceipt
from hive.policy.actions import Action
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.durability.signing import WATCH_US, WantReceipt
from hive.protocol.erasure.receipts import ErasureQuery, ErasureReport, erasable
from hive.protocol.events import SendFrame
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.protocol.messages import IDS_PER_CHECK, WantRecords
from hive.trust.verification.chain import Chain
from hive.wire.clock import SECOND_US, Now
from hive.wire.codec import Integer, Octets
from hive.wire.ids import DIGEST_BYTES, PEER_ID_BYTES, DeltaId, PeerId, RecordId, peer_id
from hive.wire.schema import Record, label_of_untrusted, record

RELAY_COUNT_MAX: Final = 4
FAN_OUT: Final = 3
"""Neighbours asked in one search for a route. Each retry draws others."""
SEARCH_US: Final = SECOND_US // 2
"""The least time between two searches for one target."""
SEARCHES_PER_S: Final = 20
"""Searches for all targets, for each organisation that asks."""
OPEN_COUNT_MAX: Final = 1_024
ANSWER_COUNT_MAX: Final = 16
"""Different answers that are passed on after one request. A holder sends one for each backend."""

Request: TypeAlias = WantReceipt | ErasureQuery
Answer: TypeAlias = SignedReceipt | ErasureReport
_Key: TypeAlias = tuple[PeerId, WantReceipt | bytes]
"""The target, and what its answer names."""
_Target = Annotated[PeerId, Octets(PEER_ID_BYTES, PEER_ID_BYTES)]
_Payload = Annotated[bytes, Octets(1, 16_384)]


@record("relayed-request", 1, bytes_max=16_640)
class RelayedRequest(Record):
    """A `Request` for `target`. It may pass `relays_left` more nodes after the receiver."""

    target: _Target
    relays_left: Annotated[int, Integer(0, RELAY_COUNT_MAX - 1)]
    payload: _Payload


@record("relayed-answer", 1, bytes_max=16_640)
class RelayedAnswer(Record):
    """An `Answer` of `target`, and the id of its node record."""

    target: _Target
    node_record: Annotated[RecordId, ID]
    payload: _Payload


@dataclass(slots=True)
class _Open:
    request: Request
    until_us: int = 0
    askers: dict[PeerId, None] = field(default_factory=dict)
    asked: dict[PeerId, None] = field(default_factory=dict)
    answers: list[RelayedAnswer] = field(default_factory=list)


class ReceiptRelay(Component):
    """`deliver` gets the unverified answers to this node's requests, with the target's chain.

    `action_of` finds an action of the governance log.
    """

    frames = (RelayedRequest, RelayedAnswer)

    def __init__(
        self,
        core: Core,
        deliver: Callable[[Answer, Chain, Now], Effects],
        action_of: Callable[[bytes], Action | None],
    ) -> None:
        super().__init__(core)
        self._deliver, self._action_of = deliver, action_of
        self._open: SharedMap[_Key, _Open] = SharedMap(OPEN_COUNT_MAX, 1)
        self._routes: BoundedMap[PeerId, PeerId] = BoundedMap(OPEN_COUNT_MAX)
        self._by_target: TokenBuckets[PeerId] = TokenBuckets(1, SEARCH_US, OPEN_COUNT_MAX)
        self._by_org: TokenBuckets[bytes] = TokenBuckets(
            SEARCHES_PER_S, SECOND_US // SEARCHES_PER_S, OPEN_COUNT_MAX
        )

    def ask(self, target: PeerId, request: Record, now: Now, *, may_search: bool = True) -> Effects:
        """Asks a node without a link. Unless it `may_search`, a route must be known."""
        assert isinstance(request, WantReceipt | ErasureQuery)
        if not may_search and target not in self._routes:
            return []
        return self._forward(self.core.own.peer, target, request, RELAY_COUNT_MAX, now)

    def answered(self, sender: PeerId, answer: Record, now: Now) -> Effects:
        """Passes on a neighbour's own answer, if other nodes wait for it."""
        assert isinstance(answer, SignedReceipt | ErasureReport)
        if not len(self._open) or (contact := self.core.contacts.get(sender)) is None:
            return []
        relayed = RelayedAnswer(sender, contact.chain.leaf, answer.to_body())
        return self._return(sender, relayed, answer, now)

    def cost(self, message: Record) -> Cost:
        assert isinstance(message, RelayedRequest | RelayedAnswer)
        id_checks = len(message.payload) // DIGEST_BYTES // IDS_PER_CHECK
        return FAN_OUT * (1 + id_checks), int(isinstance(message, RelayedRequest))

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, RelayedRequest | RelayedAnswer)
        inner = _decoded(message.payload)
        if isinstance(message, RelayedAnswer) and isinstance(inner, SignedReceipt | ErasureReport):
            return self._return(sender, message, inner, now)
        if isinstance(message, RelayedRequest) and isinstance(inner, WantReceipt | ErasureQuery):
            if not self._may_know(sender, inner):
                return []
            return self._forward(sender, message.target, inner, message.relays_left, now)
        self.core.budgets.blame(sender, now.monotonic_us)
        return []

    def _may_know(self, peer: PeerId, request: Request) -> bool:
        """The target judges an erasure query by the relay's rights, and not by the asker's. So the
        relay must know that the delta or pending write is in the namespace that the query names.
        """
        may_hold = self.core.access.may_hold
        if isinstance(request, WantReceipt):
            return may_hold(peer, request.namespace)
        held = erasable(self.core.reader, DeltaId(request.target))
        if held is not None:
            name, residency = held.delta.header.namespace, held.delta.header.residency
        elif action := self._action_of(request.target):
            name, residency = action.proposal.namespace, ()
        else:
            return False
        return name == request.namespace and may_hold(peer, name, residency)

    def _may_ask(self, target: PeerId, request: Request) -> bool:
        """The target of an erasure query may also be a former holder."""
        if isinstance(request, ErasureQuery):
            held = erasable(self.core.reader, DeltaId(request.target))
            if held and held.delta.header.namespace == request.namespace:
                return self.core.access.may_ask_about(target, held.delta.header)
        return self._may_know(target, request)

    def _forward(
        self, asker: PeerId, target: PeerId, request: Request, relays_left: int, now: Now
    ) -> Effects:
        core, org = self.core, self.core.budgets.org_of(asker)
        if target in core.connected:
            is_able = core.contacts.speaks(target, self.version) and self._may_ask(target, request)
            peers, frame = [target] if is_able else [], request.to_body()
        elif relays_left:
            peers = self._next_relays(asker, target, request, now)
            frame = RelayedRequest(target, relays_left - 1, request.to_body()).to_body()
        else:
            return []
        key = target, request if isinstance(request, WantReceipt) else request.target
        entry = self._open.get(key)
        if entry is None or entry.until_us < now.monotonic_us:
            entry = _Open(request)
        entry.until_us, entry.answers = now.monotonic_us + 2 * WATCH_US, []
        entry.askers[asker] = None
        entry.asked |= dict.fromkeys(peers)
        self._open.put(org, key, entry)
        return [SendFrame(peer, frame) for peer in peers]

    def _next_relays(
        self, asker: PeerId, target: PeerId, request: Request, now: Now
    ) -> list[PeerId]:
        """The last relay that brought an answer, and a few others in case it no longer does."""
        core, now_us = self.core, now.monotonic_us
        able = [
            peer
            for peer in core.connected
            if peer != asker and core.contacts.speaks(peer, self.version)
            if self._may_know(peer, request)
        ]
        peers = [peer for peer in able if peer == self._routes.get(target)]
        org = core.budgets.org_of(asker)
        if self._by_target.take(target, now_us) and self._by_org.take(org, now_us):
            peers += core.stream.sample([peer for peer in able if peer not in peers], FAN_OUT)
        return peers

    def _return(self, sender: PeerId, relayed: RelayedAnswer, answer: Answer, now: Now) -> Effects:
        named: WantReceipt | bytes
        if isinstance(answer, SignedReceipt):
            named = WantReceipt(answer.receipt.namespace, answer.receipt.ids)
        else:
            named = answer.target
        entry = self._open.get((relayed.target, named))
        if entry is None or entry.until_us < now.monotonic_us or sender not in entry.asked:
            return []
        if relayed in entry.answers or len(entry.answers) >= ANSWER_COUNT_MAX:
            return []  # the relays can form a cycle
        entry.answers.append(relayed)
        self._routes.put(relayed.target, sender)
        effects: Effects = []
        chain = self.core.live_chain(relayed.node_record, now)
        if chain is None:  # the next attempt can use it, and a relay can then serve it
            effects += self.send(sender, WantRecords((relayed.node_record,)))
        for asker in entry.askers:
            if asker != self.core.own.peer:
                if asker != sender and self._may_know(asker, entry.request):
                    effects += self.send(asker, relayed)
            elif chain and sender != relayed.target == peer_id(chain.identity, chain.org):
                effects += self._deliver(answer, chain, now)
        return effects


def _decoded(untrusted: bytes) -> Record | None:
    label = label_of_untrusted(untrusted)
    for cls in (WantReceipt, ErasureQuery, SignedReceipt, ErasureReport):
        if label == cls.LABEL:
            try:
                return cls.from_body_untrusted(untrusted)
            except MalformedFrame:
                return None
    return None
