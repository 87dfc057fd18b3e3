"""Intervals and limits of the SWIM state machine, and of the rings of super-peers."""

from __future__ import annotations

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.wire.clock import HOUR_US, MILLISECOND_US, SECOND_US


@dataclass(frozen=True, kw_only=True, slots=True)
class SwimConfig:
    """The settings of one cell. All members of a cell should use the same values."""

    probe_interval_us: int = 1_200 * MILLISECOND_US
    """Time between probes. Lower values detect failures sooner and send more traffic (a ping and
    its ack take 340 B on the wire). 0.2–5 s.
    """
    ping_timeout_us: int = 500 * MILLISECOND_US
    """Time until indirect pings are requested. Keep it above the 99th percentile of the round-trip
    time. Local health does not scale it.
    """
    ping_retry_us: int = 150 * MILLISECOND_US
    """Time between the direct pings of one probe. Lower values cost more traffic."""
    ping_attempts: int = 3
    """Direct pings per probe. All must fit in `ping_timeout_us`. 1–4."""
    helpers: int = 3
    """Members asked for an indirect ping when the direct pings go unanswered. 1–5."""
    nack_timeout_us: int = 350 * MILLISECOND_US
    """How long a helper waits for an ack before it sends a nack. The nack must arrive before the
    probe ends.
    """
    health_max: int = 7
    """The worst local health score. At this score a probe takes `health_max + 1` intervals. 0–8."""

    suspicion_multiplier_milli: int = 750
    """The shortest suspicion timeout, in thousandths of log10(n) probe intervals."""
    suspicion_floor_us: int = 3_500 * MILLISECOND_US
    """Lower bound on the suspicion timeout in any cell. It should be at least twice the
    dissemination time and, together with the preceding probe, outlast two back-to-back pauses of 2
    s.
    """
    suspicion_maximum_factor: int = 6
    """An unconfirmed suspicion lasts this many times the shortest timeout. 1–10."""
    confirmations: int = 3
    """Additional accusers needed to reduce a suspicion to the shortest timeout. The nacks of one
    probe can supply `helpers` of them. 0–5.
    """
    accusers_per_org_max: int = 1
    """Accusers that count per organisation. With few live organisations, each gets an even share of
    the accusers needed instead. Higher values let one organisation shorten a suspicion alone. 1–6.
    """
    accusations_burst: int = 16
    """Burst size of the accusation rate limit, per accuser (including this node)."""
    accusation_refill_us: int = 4 * SECOND_US
    """Time to earn one more accusation. Higher values limit false accusations by a badly connected
    node.
    """
    flap_half_life_us: int = 60 * SECOND_US
    """Half-life of the penalty that a member gets for returning after it died or left."""
    flap_limit_milli: int = 2_500
    """Penalty at which a member's state changes are suppressed. Each return adds 1,000."""
    flap_reuse_milli: int = 1_000
    """Penalty below which suppression ends. Must be below `flap_limit_milli`."""
    flap_ceiling_milli: int = 8_000
    """The highest penalty. By default, suppression ends within three half-lives of the last flap.
    """

    gossip_interval_us: int = 200 * MILLISECOND_US
    """Time between gossip rounds while statements are queued."""
    gossip_fanout: int = 3
    """Members contacted in one gossip round. 2–5."""
    gossip_multiplier: int = 4
    """A statement is sent `gossip_multiplier * ceil(log10(n + 1))` times. 2–6."""
    answers_burst: int = 4
    """Burst size, per organisation, for acks that carry queued gossip. Keep it below the number of
    times a statement is sent, or one member's pings could consume every copy.
    """
    answer_refill_us: int = 300 * MILLISECOND_US
    """Time to earn one more such ack. A member normally gets about one ping per probe interval."""
    queue_max: int = 1_024
    """Size of the gossip queue. When it is full, the most often sent statement is dropped."""

    digest_interval_us: int = 15 * SECOND_US
    """Time between digest offers to a random member. An offer takes 190 B."""
    exchange_burst: int = 128
    """Burst size for anti-entropy replies to one peer. A view of 512 members takes 18 pages."""
    exchange_refill_us: int = 250 * MILLISECOND_US
    """Time to earn one more anti-entropy reply."""

    members_max: int = 512
    """Members kept, including dead ones. A full cell evicts a dead or departed member, or refuses
    the new one.
    """
    reap_after_us: int = HOUR_US
    """How long dead and departed members are kept. Dead members are contacted during this time, so
    that partitions heal.
    """
    unknown_max: int = 512
    """Unknown peers remembered while their records are fetched, with one statement each."""
    unknown_retry_us: int = 10 * SECOND_US
    """Time before the same unknown peer is reported again."""
    verifications_max: int = 256
    """Messages awaiting signature verification. Further ones are dropped and counted."""
    signatures_max: int = 64
    """This node's statements awaiting a signature. Further ones are dropped and counted."""
    relays_max: int = 64
    """Indirect pings in progress for other members. Further requests are dropped and counted."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            lowest = 0 if name in ("health_max", "suspicion_floor_us", "confirmations") else 1
            if getattr(self, name) < lowest:
                raise ConfigError(f"{name} must be at least {lowest}")
        if not self.flap_reuse_milli < self.flap_limit_milli <= self.flap_ceiling_milli:
            raise ConfigError("flap levels must be in ascending order: reuse, limit, ceiling")
        if self.ping_retry_us * (self.ping_attempts - 1) >= self.ping_timeout_us:
            raise ConfigError("ping_attempts do not fit into ping_timeout_us")
        if self.ping_timeout_us + self.nack_timeout_us >= self.probe_interval_us:
            raise ConfigError("the probe must last long enough for a nack to arrive")

    @classmethod
    def for_lan(cls) -> SwimConfig:
        """For one site. A killed process is declared dead after 4–7 s."""
        return cls()

    @classmethod
    def for_internet(cls) -> SwimConfig:
        """For round trips of up to 300 ms. A killed process is declared dead after 4–12 s."""
        return cls(
            probe_interval_us=1_200 * MILLISECOND_US,
            ping_timeout_us=450 * MILLISECOND_US,
            ping_retry_us=150 * MILLISECOND_US,
            ping_attempts=3,
            nack_timeout_us=400 * MILLISECOND_US,
            suspicion_multiplier_milli=1_500,
            suspicion_maximum_factor=3,
            reap_after_us=24 * HOUR_US,
        )

    @classmethod
    def for_simulation(cls) -> SwimConfig:
        """The LAN settings, but dead members are kept for a day so that long partitions heal."""
        return cls(reap_after_us=24 * HOUR_US)


@dataclass(frozen=True, kw_only=True, slots=True)
class HierarchyConfig:
    """Settings for a node's rings."""

    cluster: SwimConfig
    """SWIM settings for the cluster ring."""
    region: SwimConfig
    """SWIM settings for the region ring."""
    contacts_max: int = 4_096
    """Contacts remembered from other cells. The oldest is evicted first."""
    seek_interval_us: int = 5 * SECOND_US
    """Longest delay from a membership change to the next search for groups missing from a ring.
    1–60 s.
    """
    outline_interval_us: int = 10 * SECOND_US
    """Shortest time between two summaries of a group that changed. 1–60 s."""
    outline_repeat_us: int = 60 * SECOND_US
    """Time between repeats of an unchanged summary, and of a member's interests. 10–600 s."""
    settle_us: int = SECOND_US
    """A node that is new in its cell or cluster ring joins the ring above only after this long
    without meeting a new member (see `settling`). 0–10 s.
    """
    silent_after_us: int = 30 * SECOND_US
    """Time after which a peer that never sent a statement in a ring is removed from it. 10–300 s.
    """
    answers_burst: int = 8
    """Burst size for `Speakers` replies to one peer."""
    answers_refill_us: int = SECOND_US
    """Time to earn one more such reply."""

    def __post_init__(self) -> None:
        if not SECOND_US <= self.seek_interval_us <= self.silent_after_us <= HOUR_US:
            raise ConfigError("rings need 1 s <= seek_interval_us <= silent_after_us <= 1 h")
        if min(self.contacts_max, self.outline_interval_us, self.answers_burst) < 1:
            raise ConfigError("ring limits and intervals must be positive")
        if not 0 <= self.settle_us <= self.silent_after_us:
            raise ConfigError("settle_us must be between 0 and silent_after_us")
        if self.outline_repeat_us < self.outline_interval_us or self.answers_refill_us < 1:
            raise ConfigError(
                "outline_repeat_us must be at least outline_interval_us, and answers_refill_us "
                "positive"
            )

    @classmethod
    def for_lan(cls) -> HierarchyConfig:
        """For clusters that each stay within one site. Regions may be anywhere."""
        return cls(cluster=SwimConfig.for_lan(), region=SwimConfig.for_internet())

    @classmethod
    def for_internet(cls) -> HierarchyConfig:
        """For clusters whose cells are as far apart as regions."""
        return cls(cluster=SwimConfig.for_internet(), region=SwimConfig.for_internet())
