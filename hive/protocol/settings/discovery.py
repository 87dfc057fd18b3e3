"""Limits and intervals of discovery, with their trade-offs and useful ranges."""

from __future__ import annotations

from typing import Self

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.wire.clock import HOUR_US, MILLISECOND_US, SECOND_US

DATAGRAM_BYTES_MAX = 1_090
"""The largest discovery message. An encrypted datagram of 1,200 bytes can carry 1,094."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DiscoveryConfig:
    """Settings of one `Discovery`. The defaults suit the open internet."""

    k: int = 20
    """Contacts per bucket, reply and result. Higher values tolerate more churn and cost more
    queries. 8..32.
    """
    alpha: int = 10
    """Concurrent queries while a lookup converges. Higher is faster but wasteful. 3..16."""
    beta: int = 3
    """Nearest candidates that must answer before a path queries all of its k nearest. 1..k."""
    record_paths: int = 4
    """Disjoint paths for reading or publishing a record. Each adds about k queries. 1..8."""
    refresh_paths: int = 1
    """Disjoint paths for a plain lookup or refresh. 1..8."""
    region_peers: int = 40
    """Sets the region around a record key: the distance within which this many peers are expected.
    Reads and publications query every peer found in it, however many Sybils are nearer. k..4 k.
    """
    diverse_min: int = 10
    """Peers that a record lookup's path must query, counting at most `contacts_per_org_max` per
    organisation. 1..k.
    """
    holders_max: int = 128
    """Peers at which one record is stored when its key is unusually crowded. 2 k..256."""
    split_bits: int = 1
    """The paper's b: buckets that do not contain this node's id split until their depth is a
    multiple of it. Higher values shorten lookups and enlarge the table. 1..5.
    """

    contacts_per_org_max: int = 2
    """Contacts per organisation in a bucket, or an even share of k if that is more. Lower values
    resist id grinding, and higher ones suit large organisations. 1..k.
    """
    contacts_per_subnet_max: int = 2
    """Contacts per IPv4 /24, IPv6 /48 or host name in a bucket. 1..k."""
    siblings_max: int = 40
    """Nearest verified contacts that are kept even if their bucket is full. With at least 2 k, the
    k nearest peers are known exactly.
    """
    siblings_per_org_max: int = 10
    """Siblings per organisation, or an even share if that is more. 1..siblings_max."""
    answer_bytes_max: int = DATAGRAM_BYTES_MAX - 32
    """Bytes of pointers and records in one reply. Lower values need more pages. 960..1,058."""
    named_max: int = 128
    """Contacts returned for one target over all pages. At least 2 k, so that a lookup can get past
    k dead ones. The cost falls on the responder. 2 k..255.
    """
    passers_max: int = 512
    """Size of the cache of recently verified contacts (`Table.passers`), which saves handshakes."""
    fails_max: int = 3
    """Consecutive failed exchanges after which a contact is evicted. 2..8."""
    probe_idle_us: int = 15 * 60 * SECOND_US
    """Idle time after which a full bucket's oldest contact is pinged to make room for a new one."""
    heard_grain_us: int = SECOND_US
    """Resolution of a contact's `heard_at`. Activity within this time only reorders the bucket.
    Must be far below `probe_idle_us`.
    """
    closeness_margin_bits: int = 24
    """An id that shares more than log2(network size) plus this many bits with a target is dropped
    from replies, unless it is the target. By chance, that happens once in 2^margin. 16..64.
    """

    rto_initial_us: int = 150 * MILLISECOND_US
    """Retransmission timeout for a peer whose round-trip time is unknown. 100..1000 ms."""
    rto_min_us: int = 20 * MILLISECOND_US
    """Lower bound of the adaptive timeout. Values below scheduling jitter only cause duplicates."""
    rto_max_us: int = 2 * SECOND_US
    """Upper bound of the adaptive timeout, including its backoff."""
    tries_max: int = 5
    """Transmissions of a request before the exchange fails. 2..6. With 5% loss each way, 4 tries
    lose one exchange in 11,000 and 5 tries one in 110,000. A lookup has about 30 exchanges.
    """
    estimates_max: int = 1_024
    """Peers whose round-trip estimate is remembered."""
    exchanges_max: int = 4_096
    """Requests in flight. At least lookups_max * max(paths) * k, so that none is refused."""

    lookups_max: int = 32
    """Concurrent lookups, reads and publications. Further ones are queued."""
    lookups_waiting_max: int = 1_024
    """Size of that queue. Requests beyond it finish immediately with an empty result."""
    lookup_timeout_us: int = 10 * SECOND_US
    """Time after which a lookup finishes with the results that it has."""
    introduction_timeout_us: int = 4 * SECOND_US
    """How long a lookup waits for a handshake before it treats the candidate as unreachable."""
    candidates_max: int = 128
    """Candidates kept per path. At least 2 k."""
    queries_max: int = 128
    """Peers contacted per path, which bounds the work that a liar can cause. At least 2 k."""
    bad_pointers_max: int = 10
    """Unreachable pointers from one responder after which its other pointers are ignored."""
    hedge_us: int = SECOND_US // 2
    """Age at which an open query is *slow*, and the next candidate is queried too. 0.2..1 s."""
    patience_us: int = 3 * SECOND_US // 2
    """Age at which an open query is *doubtful*, and the lookup stops waiting for it. Lower values
    skip dead peers sooner but miss slow ones. From the time of the last retransmission up to 3 s.
    """
    pages_max: int = 12
    """Pages requested from one peer per lookup. At six records a page, they must cover
    `records_per_key_max`.
    """

    records_max: int = 8_192
    """Records stored for other peers. At the limit, the key farthest from this node is evicted."""
    records_per_key_max: int = 64
    """Records stored under one key (the providers of one namespace). At the limit, a record of the
    organisation with the most is evicted for one with fewer.
    """
    records_per_org_max: int = 1_024
    """Records stored per organisation, over all keys."""
    records_per_read_max: int = 256
    """Records with unknown signers that one read returns."""
    unattested_per_peer_min: int = 4
    """Records with unknown signers that each responder may still add once that limit is reached, so
    that liars who answer first cannot hide a true one. Each costs 1 KB per responder. 1..8.
    """
    unattested_per_slot_max: int = 4
    """Conflicting unverified records returned for one signer. Higher values tolerate more liars,
    but the caller has more addresses to try. 1..8.
    """
    records_per_org_read_max: int = 64
    """Verified records per organisation that one read returns."""
    bad_records_max: int = 8
    """Badly signed records from one responder after which a read ignores its records."""
    verifications_max: int = 1_024
    """Signature batches awaiting verification. Further store requests get `BUSY`."""
    verifications_per_peer_max: int = 32
    """The part of `verifications_max` that one peer's store requests may use."""
    sweep_interval_us: int = 5 * 60 * SECOND_US
    """Time between sweeps of expired records. Replies exclude them even before a sweep."""
    record_lifetime_us: int = 3 * HOUR_US
    """How long a record is kept without being republished."""
    record_lifetime_jitter_us: int = HOUR_US // 4
    """Random addition to the lifetime, so that the copies do not all expire together."""
    republish_interval_us: int = HOUR_US
    """Time between republications of this node's records. Must be less than the lifetime."""
    republish_jitter_us: int = HOUR_US // 10
    """Random addition to `republish_interval_us`."""
    publications_max: int = 1_024
    """The most records that this node keeps published."""
    refresh_interval_us: int = 10 * 60 * SECOND_US
    """Time without a lookup after which a bucket is refreshed."""
    refresh_jitter_us: int = 60 * SECOND_US
    """Random addition to `refresh_interval_us`."""

    def __post_init__(self) -> None:
        widest = self.k * max(self.record_paths, self.refresh_paths)
        rules = (
            (1 <= self.beta <= self.k, "beta must be between 1 and k"),
            (1 <= self.alpha <= self.k, "alpha must be between 1 and k"),
            (min(self.record_paths, self.refresh_paths) >= 1, "paths must be at least 1"),
            (self.siblings_max >= self.k, "siblings_max must be at least k"),
            (self.holders_max >= 2 * self.k, "holders_max must be at least 2 k"),
            (
                960 <= self.answer_bytes_max <= DATAGRAM_BYTES_MAX - 32,
                "answer_bytes_max must hold a record and leave room for kind and flags",
            ),
            (2 * self.k <= self.named_max <= 255, "named_max must be between 2 k and 255"),
            (
                self.fails_max >= 2,
                "fails_max must be at least 2, so that one lost packet cannot evict a contact",
            ),
            (1 <= self.tries_max <= 6, "tries_max must be between 1 and 6"),
            (
                0 < self.rto_min_us <= self.rto_initial_us <= self.rto_max_us,
                "the retransmission timeouts must be in ascending order: min, initial, max",
            ),
            (
                self.exchanges_max >= self.lookups_max * max(widest, self.holders_max),
                "exchanges_max must be at least lookups_max * paths * k and lookups_max * "
                "holders_max",
            ),
            (
                self.heard_grain_us <= self.probe_idle_us // 2,
                "heard_grain_us must be much smaller than probe_idle_us",
            ),
            (self.hedge_us <= self.patience_us, "hedge_us must not exceed patience_us"),
            (self.candidates_max >= 2 * self.k, "candidates_max must be at least 2 k"),
            (self.queries_max >= 2 * self.k, "queries_max must be at least 2 k"),
            (
                self.republish_interval_us + self.republish_jitter_us < self.record_lifetime_us,
                "records must be republished before they expire",
            ),
        )
        for holds, message in rules:
            if not holds:
                raise ConfigError(message, hint="see the docstrings of DiscoveryConfig")

    @classmethod
    def for_internet(cls) -> Self:
        """For many organisations, hostile subnets and long round trips."""
        return cls()

    @classmethod
    def for_lan(cls) -> Self:
        """For one site in one subnet: no subnet limit, and shorter timeouts."""
        return cls(
            contacts_per_subnet_max=20,
            rto_initial_us=100 * MILLISECOND_US,
            rto_min_us=5 * MILLISECOND_US,
        )

    @classmethod
    def for_simulation(cls) -> Self:
        """The internet settings with smaller tables, for many peers in one process."""
        return cls(passers_max=128, records_max=1_024, estimates_max=256, records_per_org_max=256)
