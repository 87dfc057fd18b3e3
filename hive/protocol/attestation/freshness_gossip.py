"""Signs freshness statements on issuer nodes and relays them on all nodes.

Issuers sign at the same clock tick, so their statements travel together. A node subscribes to the
neighbours that deliver first, at least two, and asks all again if a statement is late, so no
neighbour can withhold one. It asks by datagram, to avoid a storm of streams when an issuer
restarts, and by stream only if that gets no answer. Each answer holds every issuer's statement, so
the requests back off for as long as any statement is late.

Internal statements go to every connected node of the same organisation, and to no other. A member
signer's go to those nodes too, which need them for private writes, and to subscribers that know the
role.

Statements are not flooded, because that would dominate idle traffic.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from enum import Enum, auto
from typing import Final, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.policy.epochs import UNKNOWN_EPOCH, epoch_root
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import SMALL_TALK_BYTES_MAX, SendDatagram, SendFrame, SignAs, small_talk
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.machine import Token, earliest
from hive.protocol.messages import Records, StatementsWanted, portions
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signature, Signed
from hive.trust.records import FreshnessRecord, IssuerRecord
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import Digest, Inception, PeerId, RecordId
from hive.wire.schema import Record

Say: TypeAlias = Callable[[PeerId, bytes], SendFrame | SendDatagram]
"""Builds the effect that sends a payload, on a stream or as a datagram."""
TELLERS: Final = 2
"""The fewest neighbours from which this node subscribes to statements."""
STATEMENT_BYTES_PER_MESSAGE: Final = SMALL_TALK_BYTES_MAX - 64
"""The room in one datagram, less the message's framing."""


class _Audience(Enum):
    """The peers that are sent a statement."""

    SUBSCRIBERS = auto()
    OWN_ORG = auto()
    BOTH = auto()


@dataclass(slots=True)
class _Batched:
    """A statement to forward, and the peers that already have it."""

    id: RecordId
    envelope: bytes
    audience: _Audience
    known_to: dict[PeerId, None] = field(default_factory=dict)


class FreshnessGossip(Component):
    """Spreads freshness statements.

    `admit` passes a statement that was signed here to `RecordSync`, which then calls `heard`.
    """

    connects_before_greeting = True
    has_upkeep = True
    frames = (StatementsWanted,)

    def __init__(self, core: Core, admit: Callable[[bytes, Now], Effects]) -> None:
        super().__init__(core)
        self._admit = admit
        self._due_at: MonotonicUs | None = None
        self._unsigned: dict[Token, tuple[FreshnessRecord, PublicKey]] = {}
        self._idle_at_version: int | None = None
        self._batch: dict[bytes, _Batched] = {}
        self._forward_at: MonotonicUs | None = None
        self._late_at: MonotonicUs | None = None
        interval_us = core.freshness.config.interval_us
        self._late_retry = Retry(Delays(interval_us, 2 * interval_us))
        self._sources: dict[PeerId, None] = {}
        self._first: dict[bytes, PeerId | None] = {}  # first sender, by issuer
        self._unsubscribed: dict[PeerId, Retry] = {}
        self._asked: dict[PeerId, None] = {}  # asked by datagram, no reply yet
        self._non_subscribers: dict[PeerId, None] = {}

    @property
    def deadline(self) -> MonotonicUs | None:
        """When to sign next, to forward the batch, or to treat a statement as late."""
        return earliest(self._signs_at, self._forward_at, self._late_at)

    @property
    def _signs_at(self) -> MonotonicUs | None:
        """When to sign next. At once if the trust state changed while this node was no issuer."""
        if self._idle_at_version in (None, self.core.trust.version):
            return self._due_at
        return MonotonicUs(0)

    @property
    def is_signing(self) -> bool:
        """Whether a statement is due at once, or waits for its signature."""
        return not self._signs_at or bool(self._unsigned)

    def retry(self) -> None:
        """Makes the next statement due now, because the key can sign again."""
        self._due_at = MonotonicUs(0)
        self.reschedule()

    def duties(self, now: Now) -> list[tuple[RecordId, IssuerRecord]]:
        """The valid records of the issuers whose keys this node holds, one per issuer."""
        found: dict[Inception, tuple[RecordId, IssuerRecord]] = {}
        for signed in self.core.trust.records_of(IssuerRecord):
            record = signed.record
            assert isinstance(record, IssuerRecord)
            is_named = record.inception in self.core.trust.freshness_issuers
            if not is_named and record.org != self.core.trust.own_org:
                continue
            if not self.core.custody.holds(record.key.digest):
                continue
            is_first = record.inception not in found  # a lapsed record never replaces a valid one
            if (self.core.live_chain if is_first else self.core.member_chain)(signed.id, now):
                found[Inception(record.inception)] = (signed.id, record)
        return list(found.values())

    def ticked(self, now: Now) -> Effects:
        """Forwards the batched statements, asks for late ones and signs those that are due."""
        effects = self._forward(now)
        if self._late_at is not None and self._late_at <= now.monotonic_us:
            silent, self._asked = self._asked, {}
            effects += [SendFrame(peer, StatementsWanted(1).to_body()) for peer in silent]
            effects += self._ask_all()
            self._late_retry.attempted(now.monotonic_us, round_length=2)
            self._expect(now)
        due_at = self._signs_at
        if due_at is not None and now.monotonic_us < due_at:
            return effects
        interval_us = self.core.freshness.config.interval_us
        self._due_at = MonotonicUs(now.monotonic_us + interval_us - now.wall_us % interval_us)
        duties = self.duties(now)
        self._idle_at_version = None if duties else self.core.trust.version
        self.core.freshness.own(tuple(Inception(record.inception) for _, record in duties))
        return [*effects, *(self._make(record_id, record, now) for record_id, record in duties)]

    def _make(self, record_id: RecordId, issuer: IssuerRecord, now: Now) -> SignAs:
        at_ms = now.wall_us // MILLISECOND_US
        interval_ms = self.core.freshness.config.interval_us // MILLISECOND_US
        inception = Inception(issuer.inception)
        statement = FreshnessRecord(
            federation=self.core.federation,
            issuer=inception,
            issuer_record=record_id,
            index=max(self.core.freshness.last_index(inception) + 1, at_ms // interval_ms),
            at_ms=at_ms,
            revocation_count=self.core.trust.revocation_index,
            revocation_root=self.core.trust.revocation_root(),
            epoch_root=self._epoch_root(),
        )
        token = self.core.tokens.fresh()
        self._unsigned = {
            other: unsigned
            for other, unsigned in self._unsigned.items()
            if unsigned[0].issuer != inception
        }
        self._unsigned[token] = (statement, issuer.key)
        subject = statement.id_of(statement.to_body())
        outer = self.core.tokens.route(self, token)
        return SignAs(outer, issuer.key.digest, FreshnessRecord.LABEL, subject)

    def _epoch_root(self) -> Digest:
        table = self.core.policies
        if not table.has_log():
            return self.core.epochs.root()
        return epoch_root(UNKNOWN_EPOCH if table.is_syncing() else table.newest_epoch)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        unsigned = self._unsigned.pop(token, None)
        if unsigned is None or not signature:
            return []
        statement, key = unsigned
        body = statement.to_body()
        entry = Signature(key.digest, signature)
        signed = Signed(statement, body, (entry,), RecordId(statement.id_of(body)))
        return self._admit(signed.to_bytes(), now)

    def heard(
        self, statements: Sequence[Signed[FreshnessRecord]], sender: PeerId | None, now: Now
    ) -> Effects:
        """Records verified statements, and batches new ones for the other connected peers."""
        self.reschedule()
        effects: Effects = []
        has_news = False
        public = [each for each in statements if not self.core.freshness.is_internal(each.record)]
        if sender is not None:
            self._asked.pop(sender, None)
        for statement in statements:
            is_new = self.core.freshness.hear(statement, now)
            has_news = has_news or (is_new and statement in public)
            self._add_to_batch(statement, is_new, sender, now)
            if not is_new:
                continue
            root = Digest(statement.record.revocation_root)
            if sender is not None and self.core.freshness.lacks(root):
                effects.append(self.core.want_revocations(sender))
        if sender in self.core.connected and public:
            effects += self._update_subscription(sender, has_news, now)
        if has_news:
            self._expect(now)
        return effects

    def _expect(self, now: Now) -> None:
        """Sets when to ask for a late statement. News from other issuers does not end the delay."""
        silent_since = self.core.freshness.silent_since(now)
        if silent_since is None:
            self._late_at = None
            return
        late_at = silent_since + self.core.freshness.config.interval_us * 3 // 2
        if late_at > max(now.monotonic_us, self._late_retry.due_us):
            self._late_retry.reset()
        self._late_at = MonotonicUs(max(late_at, self._late_retry.due_us))

    def _add_to_batch(
        self, statement: Signed[FreshnessRecord], is_new: bool, sender: PeerId | None, now: Now
    ) -> None:
        issuer = statement.record.issuer
        if is_new:
            audience = self._audience(statement.record)
            self._first[issuer] = None if audience is _Audience.OWN_ORG else sender
            self._batch[issuer] = _Batched(statement.id, statement.to_bytes(), audience)
            if self._forward_at is None:
                gather_us = self.core.freshness.config.gather_us
                wait_us = gather_us - self.core.stream.below(gather_us // 2 + 1)
                self._forward_at = MonotonicUs(now.monotonic_us + wait_us)
        news = self._batch.get(issuer)
        if news is not None and news.id == statement.id and sender is not None:
            news.known_to[sender] = None

    def _forward(self, now: Now) -> Effects:
        """Sends each subscribed neighbour the batched statements that it may lack."""
        if self._forward_at is None or now.monotonic_us < self._forward_at:
            return []
        news, self._batch, self._forward_at = tuple(self._batch.values()), {}, None
        effects: Effects = []
        for peer in self.core.connected:
            if self.core.access.is_withheld_from(peer):
                continue
            is_subscriber = peer not in self._non_subscribers
            fresh = tuple(
                batched.envelope
                for batched in news
                if peer not in batched.known_to
                if self._is_for(peer, batched.audience, is_subscriber=is_subscriber)
            )
            effects += [
                small_talk(peer, Records(portion).to_body())
                for portion in portions(fresh, STATEMENT_BYTES_PER_MESSAGE)
            ]
        return effects

    def _audience(self, statement: FreshnessRecord) -> _Audience:
        trust = self.core.trust
        if self.core.freshness.is_internal(statement):
            return _Audience.OWN_ORG
        is_own = trust.org_of(RecordId(statement.issuer_record)) == trust.own_org
        if is_own and trust.is_by_member_signer(statement):
            return _Audience.BOTH
        return _Audience.SUBSCRIBERS

    def _is_for(self, peer: PeerId, audience: _Audience, *, is_subscriber: bool) -> bool:
        is_own = self.core.contacts.org_of(peer) == self.core.own.org
        if audience is _Audience.OWN_ORG:
            return is_own
        return is_subscriber or (is_own and audience is _Audience.BOTH)

    # Subscriptions.

    def _update_subscription(self, source: PeerId, has_news: bool, now: Now) -> Effects:
        """Subscribes to a neighbour that delivered first, or unsubscribes from a redundant one."""
        if has_news or len(self._sources) < TELLERS:
            self._sources[source] = None
        elif self._is_redundant(source):
            self._sources.pop(source, None)
            config = self.core.freshness.config
            delays = Delays(config.interval_us // 2, config.age_us_max)
            retry = self._unsubscribed.setdefault(source, Retry(delays))
            if retry.is_due(now.monotonic_us):  # one batch of statements takes several datagrams
                retry.attempted(now.monotonic_us)
                return [small_talk(source, StatementsWanted(0).to_body())]  # may be lost
        return []

    def _is_redundant(self, source: PeerId) -> bool:
        """Whether the subscription can be dropped.

        A neighbour that was first with any issuer's statement is kept, because the next one will
        take the same route. Dropping it could leave some peers with no source for that issuer.
        """
        if source in self._first.values():
            return False
        return len(self._sources) > TELLERS or source not in self._sources

    def _ask_all(self) -> Effects:
        """Resubscribes to all neighbours. The next statements show which are fastest."""
        asked = dict.fromkeys((*self._unsubscribed, *self._sources))
        self._asked |= asked
        self._unsubscribed, self._sources = {}, {}
        return [small_talk(peer, StatementsWanted(1).to_body()) for peer in asked]

    def cost(self, message: Record) -> Cost:
        assert isinstance(message, StatementsWanted)
        return 1, message.is_wanted

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, StatementsWanted)
        return self.wanted(sender, bool(message.is_wanted))

    def received_by_datagram(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, StatementsWanted)
        return self.wanted(sender, bool(message.is_wanted), small_talk)

    def wanted(self, peer: PeerId, is_wanted: bool, say: Say = SendFrame) -> Effects:
        """Handles a neighbour's subscription change. `say` builds the reply's effect."""
        if is_wanted:
            self._non_subscribers.pop(peer, None)
            return self.greet(peer, say)
        self._non_subscribers[peer] = None
        return []

    def connected(self, peer: PeerId, now: Now) -> Effects:
        return [*self.greet(peer), self.core.want_revocations(peer)]

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        """Handles a closed stream, and resubscribes to all if that peer was a source."""
        self._unsubscribed.pop(peer, None)
        self._asked.pop(peer, None)
        self._non_subscribers.pop(peer, None)
        was_teller = self._sources.pop(peer, 0) is None
        return self._ask_all() if was_teller else []

    def greet(self, peer: PeerId, say: Say = SendFrame) -> Effects:
        """Sends a newly connected peer the newest statement of every issuer."""
        if self.core.access.is_withheld_from(peer):
            return []
        known = [
            signed.to_bytes()
            for signed in self.core.trust.records_of(FreshnessRecord)
            if isinstance(signed.record, FreshnessRecord)
            if self._is_for(peer, self._audience(signed.record), is_subscriber=True)
        ]
        bytes_max = FRAME_BYTES_MAX // 2 if say is SendFrame else STATEMENT_BYTES_PER_MESSAGE
        told = portions(known, bytes_max)
        return [say(peer, Records(portion).to_body()) for portion in told]
