"""Token-bucket rate limits per peer, organisation and subnet (ingress step 0).

A peer spends from all three accounts at once, so many identities of one organisation or machine
cost no more than a few. An account meters bytes received, signature checks, requests and bytes
served. Bytes served may go negative, because a reply's size is known only afterwards; a peer in
debt must wait.

Each account has a health score in permille that scales its refill rate and burst. Sender faults
lower it and time restores it. A fault counts one tenth against the organisation and subnet, whose
health stays above a quarter so that one bad peer cannot starve the others. A peer below the minimum
health is *shunned* (banned): its streams are closed for a while, and it then restarts with low
health.

Full, healthy accounts are dropped, so idle contacts cost no memory.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Hashable
from enum import Enum
from functools import lru_cache
from typing import Final, NamedTuple, Self

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import Inception, PeerId

FULL_HEALTH: Final = 1_000
_GROUP_FAULT_DIVISOR: Final = 10
_GROUP_HEALTH_MIN: Final = 250
_REFILL_US_MIN: Final = 1_000


class Lack(Enum):
    """Why `Budgets.pay` failed. Each value maps to a refusal reason of step 0."""

    OVER_BUDGET = "the peer's own account lacks"
    CROWDED = "the account of its organisation or subnet lacks"
    SHUNNED = "the peer is not served for a while"


@dataclass(frozen=True, slots=True, kw_only=True)
class BudgetConfig:
    """Rate limits per peer. Higher values allow more traffic, and lower ones limit abuse."""

    bytes_per_second: int = 64 * 1024 * 1024
    """Sustained bytes of deltas and records that a peer may send. 1 MiB–1 GiB."""
    verifications_per_second: int = 20_000
    """Sustained signature checks that a peer may cause. 100–50,000."""
    requests_per_second: int = 2_000
    """Sustained requests per peer, for records, deltas or reconciliation steps. 50–20,000."""
    served_bytes_per_second: int = 64 * 1024 * 1024
    """Sustained bytes of replies to a peer. 1 MiB–1 GiB."""
    forgery_verifications: int = 100
    """The cost of an invalid signature, in valid ones. Higher values stop forgers sooner. But an
    honest peer may forward a full cell's statements under rotated keys that are unknown here, and
    that must fit in one burst. 10–150.
    """
    org_multiple: int = 4
    """The limits of an organisation's peers together, as a multiple of one peer's. 1–64."""
    subnet_multiple: int = 16
    """The limits of a subnet's peers together, as a multiple of one peer's. 1–256."""
    burst_seconds: int = 4
    """The size of each bucket, in seconds of refill. 1–60."""
    fault_cost_permille: int = 50
    """Health that a peer loses for one fault. 1–500."""
    excess_cost_permille: int = 5
    """Health that a peer loses for exceeding its own limit. 1–100."""
    recovery_permille_per_second: int = 5
    """Health that a peer regains per second. 1–100."""
    health_permille_min: int = 10
    """The lowest health, which keeps the refill rate above zero. 1–100."""
    shun_below_permille: int = 100
    """A peer whose health falls below this is shunned. 20–400."""
    shun_us: int = 30 * SECOND_US
    """How long a shunned peer's messages are refused. 1 s–10 min."""
    peer_count_max: int = 4_096
    """Accounts kept of each kind. The least recently used is evicted, healthy accounts first."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} must be positive")
        if self.health_permille_min > FULL_HEALTH:
            raise ConfigError("health_permille_min must be between 1 and 1000")
        if self.shun_below_permille * 2 > FULL_HEALTH:
            raise ConfigError("shun_below_permille must be between 1 and 500")

    @classmethod
    def for_lan(cls) -> Self:
        """For many nodes in one subnet, as on a laptop or in a rack."""
        return cls(subnet_multiple=64)

    @classmethod
    def for_internet(cls) -> Self:
        """The defaults."""
        return cls()

    @classmethod
    def for_simulation(cls) -> Self:
        """For many simulated nodes in one process, with fewer peers each."""
        return cls(peer_count_max=1_024)


class _Account:
    """The four buckets of one peer, organisation or subnet, scaled by its health."""

    __slots__ = (
        "_buckets",
        "_config",
        "_multiple",
        "_regained",
        "health",
        "received",
        "requests",
        "served",
        "shunned_until",
        "updated_at",
        "verifications",
    )

    def __init__(self, config: BudgetConfig, multiple: int, now: MonotonicUs) -> None:
        self._config = config
        self._multiple = multiple
        self._regained = 0
        self.health = FULL_HEALTH
        self.updated_at = now
        self.shunned_until = 0
        self._buckets = [TokenBucket(rate, now) for rate in _rates(config, multiple, FULL_HEALTH)]
        self.received, self.verifications, self.requests, self.served = self._buckets

    def refill(self, now: MonotonicUs) -> None:
        """Restores health and tokens, at most once a millisecond."""
        elapsed = now - self.updated_at
        if elapsed < _REFILL_US_MIN:
            return
        self.updated_at = now
        if self.health < FULL_HEALTH:
            since = self._regained + elapsed * self._config.recovery_permille_per_second
            regained, self._regained = divmod(since, SECOND_US)
            self._set_health(min(FULL_HEALTH, self.health + regained))
        else:
            for bucket in self._buckets:
                bucket.refill(now)

    def _set_health(self, health: int) -> None:
        self.health = health
        rates = _rates(self._config, self._multiple, health)
        for bucket, rate in zip(self._buckets, rates, strict=True):
            bucket.rate = rate
            bucket.refill(self.updated_at)

    def left_permille(self, now: MonotonicUs) -> int:
        """The level of the emptiest bucket, relative to a full one at full health."""
        self.refill(now)
        rates = _rates(self._config, self._multiple, FULL_HEALTH)
        return min(map(TokenBucket.permille_of, self._buckets, rates, strict=False))

    def is_idle(self, now: MonotonicUs) -> bool:
        """True if it has been unused for as long as an empty bucket takes to fill."""
        return now - self.updated_at >= self._config.burst_seconds * SECOND_US

    def is_evictable(self, now: MonotonicUs) -> bool:
        """True if all buckets and the health are full and no ban is active."""
        is_full = self.left_permille(now) >= FULL_HEALTH
        return is_full and self.health == FULL_HEALTH and self.shunned_until <= now

    def can_pay(self, bytes_count: int, verifications: int, requests: int) -> bool:
        """True if every bucket has enough. A request also needs no debt for bytes served."""
        return (
            self.received.has(bytes_count)
            and self.verifications.has(verifications)
            and self.requests.has(requests)
            and (not requests or self.served.has(0))
        )

    def take(self, bytes_count: int, verifications: int, requests: int) -> None:
        self.received.spend(bytes_count)
        if verifications:
            self.verifications.spend(verifications)
        if requests:
            self.requests.spend(requests)

    def weaken(self, cost_permille: int, health_min: int) -> None:
        """Lowers the health, and at once caps the buckets at what that allows."""
        self._set_health(max(health_min, self.health - cost_permille))


@lru_cache(maxsize=256)
def _rates(config: BudgetConfig, multiple: int, health: int) -> tuple[Rate, ...]:
    """The rates of an account's buckets. They are cached, so that accounts share them."""
    per_second = (
        config.bytes_per_second,
        config.verifications_per_second,
        config.requests_per_second,
        config.served_bytes_per_second,
    )
    return tuple(
        Rate.of(count, burst=count * config.burst_seconds).scaled(multiple * health)
        for count in per_second
    )


class _Accounts:
    """The accounts of one kind, in LRU order. Each access may also drop one idle account."""

    __slots__ = ("_by_name", "_config", "_multiple")

    def __init__(self, config: BudgetConfig, multiple: int) -> None:
        self._config = config
        self._multiple = multiple
        self._by_name: OrderedDict[Hashable, _Account] = OrderedDict()

    def __len__(self) -> int:
        return len(self._by_name)

    def get(self, name: Hashable) -> _Account | None:
        """The account, or None if there is none."""
        return self._by_name.get(name)

    def of(self, name: Hashable, now: MonotonicUs) -> _Account:
        """The account for `name`, which is created if necessary."""
        self._drop_idle(now)
        account = self._by_name.get(name)
        if account is None:
            if len(self._by_name) >= self._config.peer_count_max:
                del self._by_name[min(self._by_name, key=self._rank)]
            account = self._by_name[name] = _Account(self._config, self._multiple, now)
        else:
            self._by_name.move_to_end(name)
        return account

    def _drop_idle(self, now: MonotonicUs) -> None:
        """Drops the least recently used account if it is idle and full, or else requeues it."""
        oldest = next(iter(self._by_name), None)
        if oldest is None or not self._by_name[oldest].is_idle(now):
            return
        if self._by_name[oldest].is_evictable(now):
            del self._by_name[oldest]
        else:
            self._by_name.move_to_end(oldest)

    def _rank(self, name: Hashable) -> tuple[bool, int]:
        account = self._by_name[name]
        return account.health < FULL_HEALTH, account.updated_at


class Home(NamedTuple):
    """The organisation and subnet whose accounts a peer shares."""

    org: Inception
    subnet: str


class Budgets:
    """The accounts of peers, of their organisations and of their subnets.

    `spared` is this node's id. It is never penalised, although imported bundles name it as their
    sender and may be faulty.
    """

    def __init__(
        self,
        config: BudgetConfig,
        spared: PeerId,
        home_of: Callable[[PeerId], Home | None],
    ) -> None:
        self._config = config
        self._spared = spared
        self._peers = _Accounts(config, 1)
        self._orgs = _Accounts(config, config.org_multiple)
        self._subnets = _Accounts(config, config.subnet_multiple)
        self._newly_shunned: list[PeerId] = []
        self.home_of = home_of
        """Returns a peer's organisation and subnet, or None if it is not a contact."""

    @property
    def peer_count_max(self) -> int:
        """The most accounts kept of each kind."""
        return self._config.peer_count_max

    @property
    def forgery_verifications(self) -> int:
        """The cost of an invalid signature, in valid ones."""
        return self._config.forgery_verifications

    @property
    def account_counts(self) -> dict[str, int]:
        """The number of accounts of each kind."""
        return {
            "peers": len(self._peers),
            "orgs": len(self._orgs),
            "subnets": len(self._subnets),
        }

    # Shared accounts.

    def org_of(self, peer: PeerId | None) -> bytes:
        """The peer's organisation, or empty bytes, which all unknown peers share."""
        home = None if peer is None else self.home_of(peer)
        return b"" if home is None else home.org

    def _shared_by(self, peer: PeerId, now: MonotonicUs) -> tuple[_Account, ...]:
        """The accounts of the peer's organisation and subnet."""
        home = self.home_of(peer)
        if home is None:
            return ()
        return self._orgs.of(home.org, now), self._subnets.of(home.subnet, now)

    # Costs.

    def pay(
        self,
        peer: PeerId,
        bytes_count: int,
        verifications: int,
        now: MonotonicUs,
        *,
        requests: int = 0,
    ) -> Lack | None:
        """Charges all of the peer's accounts, or charges none and returns the reason.

        A peer that exceeds its own limit loses a little health. It is not penalised if its
        organisation or subnet is over the limit.
        """
        own = self._peers.of(peer, now)
        own.refill(now)
        if own.shunned_until > now:
            return Lack.SHUNNED
        if not own.can_pay(bytes_count, verifications, requests):
            self._penalise(peer, self._config.excess_cost_permille, now)
            return Lack.OVER_BUDGET
        shared = self._shared_by(peer, now)
        for account in shared:
            account.refill(now)
            if not account.can_pay(bytes_count, verifications, requests):
                return Lack.CROWDED
        own.take(bytes_count, verifications, requests)
        for account in shared:
            account.take(bytes_count, verifications, requests)
        return None

    def charge(self, peer: PeerId, bytes_count: int, verifications: int, now: MonotonicUs) -> bool:
        """Like `pay`, but returns only whether it succeeded."""
        return self.pay(peer, bytes_count, verifications, now) is None

    def repay(self, peer: PeerId, verifications: int) -> None:
        """Refunds signature checks that were charged in advance. The next refill caps the level."""
        for account in self._open_of(peer):
            account.verifications.spend(-verifications)

    def served(self, peer: PeerId, bytes_count: int, now: MonotonicUs) -> None:
        """Charges for the bytes of a reply. This may leave the peer's accounts in debt."""
        if not bytes_count:
            return
        for account in (self._peers.of(peer, now), *self._shared_by(peer, now)):
            account.refill(now)
            account.served.spend(bytes_count)

    # Faults.

    def blame(self, peer: PeerId, now: MonotonicUs) -> None:
        """Lowers the peer's health for a fault, which shrinks its buckets and their refill rate."""
        self._penalise(peer, self._config.fault_cost_permille, now)

    def _penalise(self, peer: PeerId, cost_permille: int, now: MonotonicUs) -> None:
        own = self._peers.of(peer, now)
        own.refill(now)
        if own.shunned_until > now or peer == self._spared:
            return
        own.weaken(cost_permille, self._config.health_permille_min)
        for account in self._shared_by(peer, now):
            account.refill(now)
            share = max(1, cost_permille // _GROUP_FAULT_DIVISOR)
            account.weaken(share, max(_GROUP_HEALTH_MIN, self._config.health_permille_min))
        if own.health < self._config.shun_below_permille:
            own.shunned_until = now + self._config.shun_us
            own.health = 2 * self._config.shun_below_permille  # a few more faults ban it again
            self._newly_shunned.append(peer)

    def newly_shunned(self) -> list[PeerId]:
        """Returns the peers shunned since the last call. Their streams should be closed."""
        news, self._newly_shunned = self._newly_shunned, []
        return news

    def is_shunned(self, peer: PeerId, now: MonotonicUs) -> bool:
        """Whether all of the peer's messages are currently refused."""
        return self.shunned_until(peer) > now

    def shunned_until(self, peer: PeerId) -> int:
        """When the peer's ban ends, or 0 if it was not shunned recently."""
        own = self._peers.get(peer)
        return own.shunned_until if own else 0

    def health(self, peer: PeerId) -> int:
        """The peer's health in permille. 1000 for an unknown peer."""
        own = self._peers.get(peer)
        return own.health if own else FULL_HEALTH

    def left_permille(self, peer: PeerId, now: MonotonicUs) -> int:
        """The level of the emptiest bucket in any of the peer's accounts, in permille."""
        left = (account.left_permille(now) for account in self._open_of(peer))
        return min(left, default=FULL_HEALTH)

    def _open_of(self, peer: PeerId) -> list[_Account]:
        """The peer's accounts that currently exist."""
        found, home = [self._peers.get(peer)], self.home_of(peer)
        if home is not None:
            found += [self._orgs.get(home.org), self._subnets.get(home.subnet)]
        return [account for account in found if account is not None]
