"""Tracks the age of this peer's knowledge of revocations (ingress step 8, P4).

Every 10 s, each issuer named by the root signs its index, the time and the Merkle root of its
revocations. A statement counts once this peer holds all revocations under that root. Until then the
previous statement keeps counting, so a spreading revocation does not stop writes. Revocations that
cannot be stored (over quota, or by an unknown node) count as held; otherwise one organisation could
stop everyone.

The peer is as fresh as the `freshness_threshold`-th newest issuer. Age is the larger of the
wall-clock difference and the monotonic time since receipt, so a slow clock gains nothing. Local
writes are refused beyond `age_us_max`. A statement that directly follows its predecessor is at most
one interval old; if all such statements look much older, the local clock is ahead.

The statement of a *member signer* (`hive.trust.roles`) counts too, but only in other organisations.
A laptop that is alone therefore still queues its shared writes. A server also counts its own.

Every other issuer signs *internal* statements, which stay within its organisation. For private
namespaces, one recent statement of an own issuer is enough (P19).
"""

from __future__ import annotations

from typing import Final

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.trust.envelope import Signed
from hive.trust.records import FreshnessRecord
from hive.trust.roles import server_address
from hive.trust.verification.chain import Chain
from hive.trust.verification.checks import has_begun
from hive.trust.verification.state import TrustState
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.ids import Digest, Inception, RecordId

NEVER_US: Final = 10**15
JUMP_US: Final = SECOND_US
"""A bound on how far the wall and monotonic clocks drift apart between two statements."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FreshnessConfig:
    """How often freshness statements are signed, and how old they may be."""

    interval_us: int = 10 * SECOND_US
    """Time between two statements of one issuer. Higher values delay revocation."""
    gather_us: int = 300 * MILLISECOND_US
    """The longest time that a statement is held for batching before it is forwarded. All issuers
    sign at the same tick, so their statements travel together. It adds delay to each hop. 0.05–1 s.
    """
    age_us_max: int = 40 * SECOND_US
    """Local writes are refused beyond this age. Lower values stop them sooner in a partition."""
    clock_ahead_us_max: int = 60 * SECOND_US
    """The local clock counts as ahead if the issuers' time lags it by more than this."""
    covered_root_count_max: int = 64
    """Revocation roots remembered as completely held."""

    def __post_init__(self) -> None:
        if not 0 < self.interval_us < self.age_us_max:
            raise ConfigError("freshness needs interval < age_us_max")
        if not 0 < self.gather_us < self.interval_us:
            raise ConfigError("gather_us must be positive and less than interval_us")


@dataclass(slots=True)
class _Received:
    index: int
    at_ms: int
    root: Digest
    heard_at: MonotonicUs
    heard_wall_us: int
    is_prompt: bool
    """Whether it directly followed its predecessor, and so was at most one interval old."""
    is_lapsed: bool = False
    """Whether it is by an own issuer whose organisation record or root had expired."""

    def ahead_us(self, now: Now) -> int | None:
        """How far the local clock is ahead according to this statement, or None if unknown.

        A statement that may have been old on arrival can show only a later jump of the clock.
        """
        jumped_us = now.wall_us - self.heard_wall_us - (now.monotonic_us - self.heard_at)
        if self.is_prompt:
            return self.heard_wall_us - self.at_ms * MILLISECOND_US + jumped_us
        return jumped_us if jumped_us > JUMP_US else None


class Freshness:
    """The newest freshness statement of each issuer, and the resulting age."""

    def __init__(self, config: FreshnessConfig, trust: TrustState) -> None:
        self.config = config
        self._trust = trust
        self._latest: dict[Inception, _Received] = {}
        self._previous: dict[Inception, _Received] = {}
        """Each issuer's last statement whose revocations this node holds. It is used while some
        revocations of the newest statement are missing."""
        self._covered: dict[Digest, None] = {}
        self._lacking: dict[Inception, dict[RecordId, None]] = {}  # from each issuer's last list
        self._unstorable: dict[RecordId, RecordId] = {}  # revocation -> the record that it lacks
        self._own_issuers: tuple[Inception, ...] = ()
        self._member_statements: dict[Inception, FreshnessRecord] = {}
        """The newest statement of each member signer that can make this node fresh."""
        self.return_count = 0
        """How often an issuer was heard after a long silence, or for the first time. When a long
        partition heals, this rises on every node of at least one side."""

    def own(self, issuers: tuple[Inception, ...]) -> None:
        """Sets the issuers whose keys this node holds. Their statements are dated by the local
        clock, so `is_clock_ahead` ignores them."""
        self._own_issuers = issuers

    def hear(self, statement: Signed[FreshnessRecord], now: Now) -> bool:
        """Records an admitted statement. Returns False if it is not the issuer's newest.

        A statement from the future, admitted while the local clock was ahead, is ignored too.
        """
        record = statement.record
        issuer = Inception(record.issuer)
        before = self._latest.get(issuer)
        if before is not None and record.index <= before.index:
            return False
        if not has_begun(record, now.wall_us // MILLISECOND_US):
            return False
        if before is not None and not self.lacks(before.root):
            self._previous[issuer] = before
        if before is None or now.monotonic_us - before.heard_at > self.config.age_us_max:
            self.return_count += 1
        is_prompt = before is not None and record.index == before.index + 1
        root = Digest(record.revocation_root)
        # More revocations may have arrived since the issuer signed. While they keep coming, neither
        # this peer's current root nor a neighbour's list would ever match a statement.
        if not self.lacks(root) or root == self._trust.revocation_root_at(record.revocation_count):
            self._cover(root)
        self._latest[issuer] = _Received(
            record.index,
            record.at_ms,
            root,
            now.monotonic_us,
            now.wall_us,
            is_prompt,
            self._is_lapsed(record),
        )
        if self._trust.is_by_member_signer(record) and (
            self._own_chain(record) is None or server_address(self._trust.signer_assertions(record))
        ):
            self._member_statements[issuer] = record
        return True

    def _own_chain(self, statement: FreshnessRecord) -> Chain | None:
        chain = self._trust.chain_of(RecordId(statement.issuer_record))
        return chain if chain and chain.org == self._trust.own_org else None

    def _is_lapsed(self, statement: FreshnessRecord) -> bool:
        chain = self._own_chain(statement)
        if chain is None:
            return False
        return statement.at_ms > chain.not_after_ms or bool(self._trust.own_exits())

    def is_internal(self, statement: FreshnessRecord) -> bool:
        """Whether a statement counts only within this node's organisation."""
        trust = self._trust
        if statement.issuer in trust.freshness_issuers or trust.is_by_member_signer(statement):
            return self._is_lapsed(statement)
        return self._own_chain(statement) is not None

    def own_statements(self) -> list[FreshnessRecord]:
        """The newest statement of each unrevoked issuer of this node's organisation."""
        return [
            record
            for signed in self._trust.records_of(FreshnessRecord)
            if isinstance(record := signed.record, FreshnessRecord)
            if (chain := self._own_chain(record)) and chain.is_valid_within_org_at(record.at_ms)
            if not self._trust.is_locally_revoked(chain)
        ]

    def is_fresh_within_org(self, now: Now) -> bool:
        """Whether this node is fresh enough for its organisation's private namespaces."""
        if self.is_fresh(now):
            return True
        heard = (self._counting_of(Inception(each.issuer)) for each in self.own_statements())
        return any(each and _age_us(each, now) <= self.config.age_us_max for each in heard)

    def lacks(self, root: Digest) -> bool:
        """Whether some revocations under this root may be missing, so the list is needed."""
        return root not in self._covered and root != self._trust.revocation_root()

    def cover(self, ids: tuple[RecordId, ...]) -> tuple[RecordId, ...]:
        """Returns the revocations to fetch from a list. If there are none, marks its root as held.

        Only roots from an issuer's statement are remembered, so that a peer cannot evict them with
        lists of its own.
        """
        lacking = tuple(record for record in ids if self._trust.signed(record) is None)
        unknown = tuple(record for record in lacking if not self._is_unstorable(record))
        known_count = len(ids) - len(lacking)
        if known_count > self._trust.revocation_index or list(ids) != sorted(ids):
            return unknown
        root = merkle.root(ids)
        issuers = [issuer for issuer, heard in self._latest.items() if heard.root == root]
        if issuers:
            self._lacking |= {issuer: dict.fromkeys(lacking) for issuer in issuers}
            noted = self._unstorable.items()
            self._unstorable = {each: by for each, by in noted if self._is_listed(each)}
            if not unknown:
                self._cover(root)
        return unknown

    def _cover(self, root: Digest) -> None:
        """Remembers a root as held. Roots in current statements are never evicted."""
        if len(self._covered) >= self.config.covered_root_count_max:
            stated = dict.fromkeys(heard.root for heard in self._latest.values())
            self._covered = {each: None for each in self._covered if each in stated}
        self._covered[root] = None

    def mark_unstorable(self, revocation: RecordId, absent: RecordId) -> None:
        """Records that a revocation cannot be stored while `absent` (possibly itself) is missing.

        Only revocations that an issuer listed are recorded, which bounds the memory used.
        """
        if self._is_listed(revocation):
            self._unstorable[revocation] = absent

    def _is_unstorable(self, revocation: RecordId) -> bool:
        absent = self._unstorable.get(revocation)
        return absent is not None and self._trust.signed(absent) is None

    def _is_listed(self, revocation: RecordId) -> bool:
        return any(revocation in listed for listed in self._lacking.values())

    def _counting(self) -> list[_Received]:
        signers = *map(Inception, self._trust.freshness_issuers), *self._member_signers()
        newest = map(self._counting_of, signers)
        return [heard for heard in newest if heard is not None and not heard.is_lapsed]

    def _member_signers(self) -> list[Inception]:
        """Those that were heard, and are still members. An expulsion takes effect at once."""
        trust = self._trust
        return [
            issuer
            for issuer, statement in self._member_statements.items()
            if trust.is_by_member_signer(statement)
            if (chain := trust.chain_of(RecordId(statement.issuer_record)))
            if statement.at_ms <= chain.not_after_ms and not trust.is_revoked(chain)
        ]

    def _counting_of(self, issuer: Inception) -> _Received | None:
        """The issuer's newest statement, or the previous one while revocations are missing."""
        heard = self._latest.get(issuer)
        return self._previous.get(issuer) if heard is not None and self.lacks(heard.root) else heard

    def age_us(self, now: Now) -> int:
        """The age of this peer's knowledge of revocations, or `NEVER_US` if it has none."""
        ages = sorted(_age_us(heard, now) for heard in self._counting())
        needed = self._trust.freshness_threshold
        return ages[needed - 1] if len(ages) >= needed else NEVER_US

    def described(self, now: Now) -> str:
        """`age_us` as a sentence for users."""
        age_us = self.age_us(now)
        if age_us >= NEVER_US:
            return "fewer issuers have sent statements than the root requires"
        return f"the newest statement is {age_us // SECOND_US} s old"

    def silent_issuers(self, now: Now) -> list[Inception]:
        """The freshness issuers without a recent statement that counts."""
        return [
            issuer
            for issuer in map(Inception, self._trust.freshness_issuers)
            if not (heard := self._counting_of(issuer))
            or _age_us(heard, now) > self.config.age_us_max
        ]

    def is_fresh(self, now: Now) -> bool:
        """Whether this node may admit writes."""
        return self.age_us(now) <= self.config.age_us_max

    def index(self, now: Now) -> int:
        """The time in ms of the statement that determines `age_us`. Receipts cite it."""
        times = sorted((heard.at_ms for heard in self._counting()), reverse=True)
        needed = self._trust.freshness_threshold
        return times[needed - 1] if len(times) >= needed else 0

    def is_clock_ahead(self, now: Now) -> bool:
        """Whether all other issuers' recent statements look far too old by the local clock."""
        shown = [heard.ahead_us(now) for heard in self._recent_of_others(now)]
        ahead = [ahead_us for ahead_us in shown if ahead_us is not None]
        return bool(ahead) and min(ahead) > self.config.clock_ahead_us_max

    def silent_since(self, now: Now) -> MonotonicUs | None:
        """The earliest arrival time among the other issuers' latest statements that are recent."""
        members = (
            heard
            for issuer, heard in self._recent(now).items()
            if issuer in self._member_statements
        )
        awaited = *self._recent_of_others(now), *members
        return min((heard.heard_at for heard in awaited), default=None)

    def _recent(self, now: Now) -> dict[Inception, _Received]:
        """Recent statements signed on other nodes."""
        return {
            issuer: heard
            for issuer, heard in self._latest.items()
            if issuer not in self._own_issuers
            and now.monotonic_us - heard.heard_at <= self.config.age_us_max
        }

    def _recent_of_others(self, now: Now) -> list[_Received]:
        """The recent statements that the local clock is compared with.

        Internal ones count only if there is no other, because the nodes of one organisation often
        share a time source. A member signer's never do: its slow clock would stop private writes.
        """
        recent = self._recent(now)
        named = [recent[issuer] for issuer in recent if issuer in self._trust.freshness_issuers]
        return named or [
            recent[issuer] for issuer in recent if issuer not in self._member_statements
        ]

    def last_index(self, issuer: Inception) -> int:
        """The highest statement index received from an issuer, or 0."""
        heard = self._latest.get(issuer)
        return heard.index if heard else 0


def _age_us(heard: _Received, now: Now) -> int:
    by_wall = now.wall_us - heard.at_ms * MILLISECOND_US
    return max(by_wall, now.monotonic_us - heard.heard_at, 0)
