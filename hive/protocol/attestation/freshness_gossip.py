"""Signs freshness statements on issuer nodes and relays them on all nodes.

Issuers sign at the same clock tick, so their statements travel together. A node subscribes to the
neighbours that deliver first, at least two, and asks all again if a statement is late, so no
neighbour can withhold one. It asks by datagram, to avoid a storm of streams when an issuer
restarts, and by stream only if that gets no answer.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from hive.policy.epochs import UNKNOWN_EPOCH, epoch_root
from hive.protocol.core import Core, Effects
from hive.protocol.events import SMALL_TALK_BYTES_MAX, SendDatagram, SendFrame, SignAs, small_talk
from hive.protocol.machine import Token, earliest
from hive.protocol.messages import Records, StatementsWanted, portions
from hive.trust.envelope import Signature, Signed
from hive.trust.keys import PublicKey
from hive.trust.records import FreshnessRecord, IssuerRecord
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import Digest, Inception, PeerId, RecordId

Say: TypeAlias = Callable[[PeerId, bytes], SendFrame | SendDatagram]
"""By a stream, or as small talk."""
TELLERS: Final = 2
"""From how many neighbours, at least, statements are heard."""
STATEMENT_BYTES_PER_MESSAGE: Final = SMALL_TALK_BYTES_MAX - 64
"""All but what wraps them."""


@dataclass(slots=True)
class _News:
    """A statement to be told on, and who has it already."""

    id: RecordId
    envelope: bytes
    known_to: dict[PeerId, None] = field(default_factory=dict)


class FreshnessGossip:
    """The part of a peer that keeps knowledge of revocations fresh."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._due_at: MonotonicUs | None = None
        self._unsigned: dict[Token, tuple[FreshnessRecord, PublicKey]] = {}
        self._idle_at_version: int | None = None
        self._news: dict[bytes, _News] = {}
        self._tells_at: MonotonicUs | None = None
        self._misses_at: MonotonicUs | None = None
        self._tellers: dict[PeerId, None] = {}
        self._first: dict[bytes, PeerId | None] = {}  # who brought the newest of an issuer
        self._hushed: dict[PeerId, None] = {}
        self._asked: dict[PeerId, None] = {}  # by small talk, and silent since
        self._not_told: dict[PeerId, None] = {}

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next own statement is due, what was heard is told on, or a wave is missing."""
        return earliest(self._signs_at, self._tells_at, self._misses_at)

    @property
    def _signs_at(self) -> MonotonicUs | None:
        """At once where an issuer may have come to life."""
        if self._idle_at_version in (None, self._core.trust.version):
            return self._due_at
        return MonotonicUs(0)

    @property
    def is_signing(self) -> bool:
        """Whether a statement is due at once, or waits for its signature."""
        return not self._signs_at or bool(self._unsigned)

    def retry(self) -> None:
        """Makes the next statement due now, because the key can sign again."""
        self._due_at = MonotonicUs(0)

    def duties(self, now: Now) -> list[tuple[RecordId, IssuerRecord]]:
        """The issuer records named by the root whose keys this node holds, newest of each."""
        found: dict[Inception, tuple[RecordId, IssuerRecord]] = {}
        for signed in self._core.trust.records_of(IssuerRecord):
            record = signed.record
            assert isinstance(record, IssuerRecord)
            if record.inception not in self._core.trust.freshness_issuers:
                continue
            if not self._core.custody.holds(record.key.digest):
                continue
            if self._core.live_chain(signed.id, now) is not None:
                found[Inception(record.inception)] = (signed.id, record)
        return list(found.values())

    def ticked(self, now: Now) -> Effects:
        """Makes the statements that are due, and tells on what was gathered."""
        effects = self._tell(now)
        if self._misses_at is not None and self._misses_at <= now.monotonic_us:
            silent, self._asked = self._asked, {}
            effects += [SendFrame(peer, StatementsWanted(1).to_body()) for peer in silent]
            effects += self._ask_all()
            self._expect(now, self._core.freshness.config.interval_us)
        due_at = self._signs_at
        if due_at is not None and now.monotonic_us < due_at:
            return effects
        interval_us = self._core.freshness.config.interval_us
        self._due_at = MonotonicUs(now.monotonic_us + interval_us - now.wall_us % interval_us)
        duties = self.duties(now)
        self._idle_at_version = None if duties else self._core.trust.version
        self._core.freshness.own(tuple(Inception(record.inception) for _, record in duties))
        return [*effects, *(self._make(record_id, record, now) for record_id, record in duties)]

    def _make(self, record_id: RecordId, issuer: IssuerRecord, now: Now) -> SignAs:
        at_ms = now.wall_us // MILLISECOND_US
        interval_ms = self._core.freshness.config.interval_us // MILLISECOND_US
        inception = Inception(issuer.inception)
        statement = FreshnessRecord(
            federation=self._core.federation,
            issuer=inception,
            issuer_record=record_id,
            index=max(self._core.freshness.last_index(inception) + 1, at_ms // interval_ms),
            at_ms=at_ms,
            revocation_count=self._core.trust.revocation_index,
            revocation_root=self._core.trust.revocation_root(),
            epoch_root=self._epoch_root(),
        )
        token = self._core.tokens.fresh()
        self._unsigned = {
            other: unsigned
            for other, unsigned in self._unsigned.items()
            if unsigned[0].issuer != inception
        }
        self._unsigned[token] = (statement, issuer.key)
        subject = statement.id_of(statement.to_body())
        outer = self._core.tokens.route("statement", token)
        return SignAs(outer, issuer.key.digest, FreshnessRecord.LABEL, subject)

    def _epoch_root(self) -> Digest:
        table = self._core.policies
        if not table.has_log():
            return self._core.epochs.root()
        return epoch_root(UNKNOWN_EPOCH if table.is_syncing() else table.newest_epoch)

    def signed(self, token: Token, signature: bytes) -> bytes | None:
        """The envelope of an own statement once its signature is made; to be taken like any."""
        unsigned = self._unsigned.pop(token, None)
        if unsigned is None or not signature:
            return None
        statement, key = unsigned
        body = statement.to_body()
        entry = Signature(key.digest, signature)
        return Signed(statement, body, (entry,), RecordId(statement.id_of(body))).to_bytes()

    def heard(
        self, statements: Sequence[Signed[FreshnessRecord]], sender: PeerId | None, now: Now
    ) -> Effects:
        """Takes verified statements; new ones are gathered for every other connected peer."""
        effects: Effects = []
        has_news = False
        if sender is not None:
            self._asked.pop(sender, None)
        for statement in statements:
            is_new = self._core.freshness.hear(statement, now)
            has_news = has_news or is_new
            self._gather(statement, is_new, sender, now)
            if not is_new:
                continue
            root = Digest(statement.record.revocation_root)
            if sender is not None and self._core.freshness.lacks(root):
                effects.append(self._core.want_revocations(sender))
        if sender in self._core.connected and statements:
            effects += self._judge(sender, has_news)
        if has_news:
            self._expect(now, 0)
        return effects

    def _expect(self, now: Now, rest_us: int) -> None:
        """When all are asked, unless every issuer was heard again before; not before a rest."""
        silent_since = self._core.freshness.silent_since(now)
        wait_us = self._core.freshness.config.interval_us * 3 // 2
        self._misses_at = (
            None
            if silent_since is None
            else MonotonicUs(max(silent_since + wait_us, now.monotonic_us + rest_us))
        )

    def _gather(
        self, statement: Signed[FreshnessRecord], is_new: bool, sender: PeerId | None, now: Now
    ) -> None:
        issuer = statement.record.issuer
        if is_new:
            self._first[issuer] = sender
            self._news[issuer] = _News(statement.id, statement.to_bytes())
            if self._tells_at is None:
                gather_us = self._core.freshness.config.gather_us
                wait_us = gather_us - self._core.stream.below(gather_us // 2 + 1)
                self._tells_at = MonotonicUs(now.monotonic_us + wait_us)
        news = self._news.get(issuer)
        if news is not None and news.id == statement.id and sender is not None:
            news.known_to[sender] = None

    def _tell(self, now: Now) -> Effects:
        """One message for each neighbour, with all that it may not have heard."""
        if self._tells_at is None or now.monotonic_us < self._tells_at:
            return []
        news, self._news, self._tells_at = tuple(self._news.values()), {}, None
        effects: Effects = []
        for peer in self._core.connected:
            if peer in self._not_told:
                continue
            fresh = tuple(each.envelope for each in news if peer not in each.known_to)
            effects += [
                small_talk(peer, Records(portion).to_body())
                for portion in portions(fresh, STATEMENT_BYTES_PER_MESSAGE)
            ]
        return effects

    # Who tells whom.

    def _judge(self, teller: PeerId, has_news: bool) -> Effects:
        """Whoever is first becomes a teller; whoever is late and not needed may be silent."""
        if has_news or len(self._tellers) < TELLERS:
            self._tellers[teller] = None
        elif self._is_spare(teller):
            self._tellers.pop(teller, None)
            self._hushed[teller] = None
            return [small_talk(teller, StatementsWanted(0).to_body())]  # else it is told again
        return []

    def _is_spare(self, teller: PeerId) -> bool:
        """Not whoever was first with any issuer's word: by those ways the next wave comes. To cut
        one of them because another was first with the rest would leave peers without any."""
        if teller in self._first.values():
            return False
        return len(self._tellers) > TELLERS or teller not in self._tellers

    def _ask_all(self) -> Effects:
        """Everybody may speak again: the next wave shows who is first."""
        asked = {**self._hushed, **self._tellers}
        self._asked |= asked
        self._hushed, self._tellers = {}, {}
        return [small_talk(peer, StatementsWanted(1).to_body()) for peer in asked]

    def wanted(self, peer: PeerId, is_wanted: bool, say: Say = SendFrame) -> Effects:
        """A neighbour says whether it hears statements from others; it is answered the way that it
        asked."""
        if is_wanted:
            self._not_told.pop(peer, None)
            return self.greet(peer, say)
        self._not_told[peer] = None
        return []

    def parted(self, peer: PeerId) -> Effects:
        """The stream to a neighbour is gone: a teller is replaced."""
        self._hushed.pop(peer, None)
        self._asked.pop(peer, None)
        self._not_told.pop(peer, None)
        was_teller = self._tellers.pop(peer, 0) is None
        return self._ask_all() if was_teller else []

    def greet(self, peer: PeerId, say: Say = SendFrame) -> Effects:
        """The newest word of every issuer, which a newly connected peer should know at once."""
        known = [signed.to_bytes() for signed in self._core.trust.records_of(FreshnessRecord)]
        told = portions(known, STATEMENT_BYTES_PER_MESSAGE)
        return [say(peer, Records(portion).to_body()) for portion in told]
