"""State shared by the parts of `Swim`: view, gossip queue, rate limits, random stream, outbox."""

from __future__ import annotations

from dataclasses import fields

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.protocol.machine import Send, Token
from hive.protocol.membership.damping import Damping
from hive.protocol.membership.events import (
    Effect,
    Introduction,
    MemberAlive,
    MemberDied,
    MemberLeft,
    MemberSuspected,
)
from hive.protocol.membership.gossip_queue import GossipQueue
from hive.protocol.membership.health import LocalHealth
from hive.protocol.membership.messages import STATEMENTS_BYTES_MAX, Gossip, Message, Signed
from hive.protocol.membership.suspicion import Suspicions, sends_max
from hive.protocol.membership.view import Member, View
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import MonotonicUs, WallUs
from hive.wire.ids import Digest, Inception, PeerId, digest
from hive.wire.randomness import Stream


@dataclass(slots=True)
class Tally:
    """Monotonic counters of dropped input and local stalls."""

    malformed_messages: int = 0
    bad_signatures: int = 0
    unproven_accusations: int = 0
    over_budget: int = 0
    over_capacity: int = 0
    stalls: int = 0

    def as_dict(self) -> dict[str, int]:
        """The counters by name, for metrics."""
        return {field.name: getattr(self, field.name) for field in fields(self)}


class Cell:
    """One node's state for one SWIM group, and the effects of the event being handled."""

    def __init__(
        self,
        config: SwimConfig,
        own: Introduction,
        seed: bytes,
        incarnation: int,
        view: View,
        scope: str = "",
    ) -> None:
        self.config = config
        self.scope = scope_of(scope)
        self.own = own
        self.incarnation = incarnation
        self.is_leaving = False
        self.view = view
        self.queue = GossipQueue(config.queue_max)
        self.suspicions = Suspicions(config.ping_timeout_us // 2)
        self.health = LocalHealth(config.health_max)
        self.accusers: TokenBuckets[PeerId] = TokenBuckets(
            config.accusations_burst, config.accusation_refill_us, config.members_max
        )
        self.nacks: TokenBuckets[PeerId] = TokenBuckets(
            config.accusations_burst, config.accusation_refill_us, config.members_max
        )
        """Limits the suspicions signed in nacks, per requester. It is separate from `accusers` so
        that a requester cannot use up this node's own accusation budget.
        """
        self.exchanges: TokenBuckets[PeerId] = TokenBuckets(
            config.exchange_burst, config.exchange_refill_us, config.members_max
        )
        self.answers: TokenBuckets[Inception] = TokenBuckets(
            config.answers_burst, config.answer_refill_us, config.members_max
        )
        self.damping = Damping(config)
        self.stream = Stream(seed, f"membership {scope}", own.peer)
        self.tally = Tally()
        self.now_us = MonotonicUs(0)
        self.wall_us = WallUs(0)
        self.heard_at = MonotonicUs(0)
        """When the last message from any member arrived."""
        self.revived: list[PeerId] = []
        """Members that became alive during this event and must be handed to the prober."""
        self._outbox: list[Effect] = []
        self._counter = 0

    def send(self, receiver: PeerId, message: Message) -> None:
        self._outbox.append(Send(receiver, message.to_body()))

    def emit(self, effect: Effect) -> None:
        """Appends an effect or notification to the outbox."""
        self._outbox.append(effect)

    def take_outbox(self) -> tuple[Effect, ...]:
        """Returns the effects of this event, in order, and empties the outbox."""
        effects, self._outbox = tuple(self._outbox), []
        return effects

    def next_token(self) -> Token:
        """Returns a new number. Tokens and probe sequence numbers share this counter."""
        self._counter += 1
        return Token(self._counter)

    def incarnation_known(self, peer: PeerId) -> int:
        """The peer's highest verified incarnation, or 0 if it is unknown."""
        member = self.view.get(peer)
        return 0 if member is None else member.incarnation

    def statements_for(
        self, receiver: Member, *, is_behind: bool = False, is_asked: bool = False
    ) -> tuple[Signed, ...]:
        """Selects the statements to piggyback on a message to `receiver`.

        First comes any accusation against the receiver (Lifeguard's buddy system), then this node's
        own latest statement if the receiver has an old incarnation of it (`is_behind`), then queued
        gossip.

        A statement is sent a limited number of times, so a member that pings constantly could use
        up all of them. Gossip in replies (`is_asked`) is therefore rate limited per organisation.
        """
        first = receiver.accusations[-1:]
        own = self.view.get(self.own.peer)
        if is_behind and own is not None and own.proof is not None:
            first += (own.proof,)
        if is_asked and len(self.queue) and not self._may_attach_gossip(receiver):
            return first
        room = STATEMENTS_BYTES_MAX - sum(signed.size for signed in first)
        sends = sends_max(self.view.live_count, self.config.gossip_multiplier)
        return first + tuple(self.queue.take(room, sends))

    def _may_attach_gossip(self, asker: Member) -> bool:
        return self.answers.take(asker.introduction.org, self.now_us)

    def send_statements(self, receiver: PeerId, statements: list[Signed]) -> None:
        """Sends statements to one member now, split over as many messages as needed."""
        packed: list[Signed] = []
        for signed in statements:
            if sum(each.size for each in packed) + signed.size > STATEMENTS_BYTES_MAX:
                self.send(receiver, Gossip(tuple(packed)))
                packed = []
            packed.append(signed)
        if packed:
            self.send(receiver, Gossip(tuple(packed)))

    def emit_change(self, news: MemberAlive | MemberSuspected | MemberDied | MemberLeft) -> None:
        """Emits a member's state change, unless flap damping suppresses it."""
        if not self.damping.is_suppressed(news.peer):
            self.emit(news)


def scope_of(name: str) -> Digest:
    """The digest that binds a signed statement to the group called `name`."""
    return digest("hive/membership-scope", name.encode())
