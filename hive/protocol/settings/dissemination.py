"""Intervals and limits of dissemination: one config for views and one for trees."""

from __future__ import annotations

from dataclasses import field

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.protocol.messages import MESSAGE_BYTES
from hive.wire.clock import MILLISECOND_US, SECOND_US

MEBIBYTE = 1_024 * 1_024
_MAY_BE_ZERO = ("mesh_max", "outlook_count", "successor_retry_us")


@dataclass(frozen=True, kw_only=True, slots=True)
class ViewConfig:
    """The limits of one partial view (HyParView, Leitao et al. 2007, section 4)."""

    active_max: int = 6
    """Size of the active view. More neighbours are more robust and cause more duplicates. 3–8."""
    passive_max: int = 30
    """Size of the passive view, from which failed neighbours are replaced. 10–100."""
    mesh_max: int = 8
    """Cells with up to this many other members form a full mesh instead of using views. 0–16."""
    own_choice_min: int = 2
    """Active slots reserved for peers that this node chose, so attackers cannot take all. 1–4."""
    outlook_count: int = 2
    """The number of *outlooks*: extra lazy links to random peers of other organisations. One is
    replaced per shuffle. 0–4."""
    guest_max: int = 8
    """The number of *guests*: peers that use this node as an outlook or a successor. More are
    declined. Each other region adds a few. 2–32."""
    successor_retry_us: int = 30 * SECOND_US
    """Upper bound of the backoff between requests to a successor (see `successors`). With 0 a view
    has no successors, which suits only a static overlay."""
    join_walk_hops: int = 6
    """Length of a newcomer's random walk (the paper's ARWL)."""
    passive_walk_hops: int = 3
    """Hops left at which the walk adds the newcomer to a passive view (the paper's PRWL)."""
    shuffle_active_count: int = 3
    """Active peers included in a shuffle."""
    shuffle_passive_count: int = 4
    """Passive peers included in a shuffle."""
    shuffle_interval_us: int = 60 * SECOND_US
    """Time between shuffles, and between outlook replacements. 10–300 s."""
    fill_interval_us: int = 500 * MILLISECOND_US
    """Initial time between attempts to fill free active slots. 0.1–5 s."""
    fill_rest_us: int = 60 * SECOND_US
    """Upper bound of the backoff between those attempts. Losing a neighbour resets it. 10–300 s."""
    request_timeout_us: int = 500 * MILLISECOND_US
    """Time after which an unanswered neighbour request goes to another peer."""
    link_timeout_us: int = 10 * SECOND_US
    """Time after which a neighbour whose stream has not opened is replaced."""
    shun_us: int = 120 * SECOND_US
    """How long a failed neighbour is banned from the view."""
    member_max: int = 1_024
    """Members known to a view. At least a full cell (512). Further ones are ignored."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < (0 if name in _MAY_BE_ZERO else 1):
                raise ConfigError(f"{name} is too small")
        if self.fill_rest_us < self.fill_interval_us:
            raise ConfigError("fill_rest_us must not be below fill_interval_us")
        if self.own_choice_min >= self.active_max:
            raise ConfigError("own_choice_min must leave an active view slot for other peers")
        if self.passive_walk_hops > self.join_walk_hops:
            raise ConfigError("passive_walk_hops must not exceed join_walk_hops")

    @classmethod
    def for_ring(cls) -> ViewConfig:
        """For the overlay of super-peers: six neighbours, and never a mesh."""
        return cls(active_max=6, mesh_max=0)


@dataclass(frozen=True, kw_only=True, slots=True)
class TreeConfig:
    """The limits of the broadcast trees (Plumtree, Leitao et al. 2007, section 3)."""

    graft_first_us: int = 80 * MILLISECOND_US
    """Time from an announcement to the first graft. Lower values repair sooner, but request
    payloads that are already on their way.
    """
    graft_next_us: int = 40 * MILLISECOND_US
    """Time from a graft until the next announcer is asked."""
    graft_far_us: int = 400 * MILLISECOND_US
    """As `graft_next_us`, after a graft to another region. It should cover a round trip and
    ingress, or two copies cross between the regions.
    """
    graft_longest_us: int = 2 * SECOND_US
    """Upper bound of the adaptive first wait. The wait grows when pushed payloads arrive after
    their announcements, because grafts would then only duplicate them.
    """
    mesh_graft_us: int = SECOND_US
    """As `graft_first_us`, in a mesh, where payloads come directly from their authors."""
    mesh_digest_interval_us: int = 250 * MILLISECOND_US
    """As `digest_interval_us`, in a mesh and between regions, where grafts wait longer too."""
    crossing_wait_us: int = SECOND_US
    """Upper bound of an extra wait before grafting from another region. Each node draws its wait
    once, so usually only one node per region fetches a delta. Allow several round trips; higher
    values save duplicates but add latency."""
    digest_interval_us: int = 20 * MILLISECOND_US
    """How long ids are batched into one digest. Higher values delay repair. 1–100 ms."""
    digest_ids_max: int = 4_096
    """Ids queued for one peer. Further ones are dropped and counted, and left to reconciliation."""
    children_max: int = 10
    """The peers that may graft this node in one tree. Lower values make the tree deeper. 6–32."""
    repair_us: int = 5 * SECOND_US
    """How long a repair edge is kept, whatever duplicates it causes."""
    probe_interval_us: int = 5 * SECOND_US
    """The pause between two probes of a relay, while deltas flow."""
    reply_interval_us: int = SECOND_US
    """Shortest time between two prunes for an edge that is already lazy."""
    cache_us: int = 30 * SECOND_US
    """How long a payload is cached for grafts. After that, peers get it by reconciliation."""
    cache_bytes_max: int = 32 * MEBIBYTE
    """Total size of the payload cache."""
    seen_max: int = 65_536
    """Ids kept to detect duplicates, about 200 B each. Evicted ids may be refetched. 2^10–2^20."""
    missing_max: int = 16_384
    """Announced ids awaiting their payload. At the limit, ids from the peer that announced the most
    are dropped and left to reconciliation.
    """
    tree_max: int = 1_024
    """Trees, up to two for each first segment of a namespace. The oldest is evicted."""
    failure_max: int = 8
    """Consecutive unanswered grafts after which a neighbour is replaced. 2–64."""
    late_min: int = 8
    """Recent deltas that must arrive only by reconciliation in one shuffle interval before the
    neighbours are suspected of withholding.
    """

    message_bytes_max: int = MESSAGE_BYTES
    """Bytes of envelopes in one message. A larger delta is sent alone. Must fit in a frame."""
    link_burst_bytes: int = 8 * MEBIBYTE
    """Burst size of a link's byte budget. Over it, payloads wait."""
    link_refill_bytes_per_s: int = 8 * MEBIBYTE
    """Refill rate of that budget. A rate above the slowest link's only fills its outbox."""
    link_max: int = 1_024
    """The most links. Further peers get deltas only by reconciliation."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < (0 if name == "crossing_wait_us" else 1):
                raise ConfigError(f"{name} must be at least 1")
        if self.graft_longest_us < max(self.graft_first_us, self.mesh_graft_us):
            raise ConfigError("graft_longest_us must be at least the first wait")
        if self.graft_far_us < self.graft_next_us:
            raise ConfigError("graft_far_us must be at least graft_next_us")
        if self.link_burst_bytes < self.message_bytes_max:
            raise ConfigError("link_burst_bytes must cover one message")

    def wait_us(self, is_mesh: bool) -> int:
        """Time from an announcement to the first graft, before any adaptation."""
        return self.mesh_graft_us if is_mesh else self.graft_first_us

    def next_us(self, is_far: bool) -> int:
        """Time from a graft until the next announcer is asked."""
        return self.graft_far_us if is_far else self.graft_next_us

    def gather_us(self, is_mesh: bool) -> int:
        """How long ids are batched into one digest."""
        return self.mesh_digest_interval_us if is_mesh else self.digest_interval_us


@dataclass(frozen=True, kw_only=True, slots=True)
class DisseminationConfig:
    """Settings for a node's views and trees."""

    cell: ViewConfig = field(default_factory=ViewConfig)
    ring: ViewConfig = field(default_factory=ViewConfig.for_ring)
    tree: TreeConfig = field(default_factory=TreeConfig)

    @classmethod
    def for_lan(cls) -> DisseminationConfig:
        """For one site, with round trips of about a millisecond."""
        return cls()

    @classmethod
    def for_internet(cls) -> DisseminationConfig:
        """For round trips of a few hundred milliseconds and links of tens of Mbit/s."""
        return cls(
            cell=ViewConfig(request_timeout_us=2 * SECOND_US, link_timeout_us=20 * SECOND_US),
            ring=ViewConfig(
                active_max=6,
                mesh_max=0,
                request_timeout_us=2 * SECOND_US,
                link_timeout_us=20 * SECOND_US,
            ),
            tree=TreeConfig(
                graft_first_us=300 * MILLISECOND_US,
                graft_next_us=300 * MILLISECOND_US,
                graft_far_us=800 * MILLISECOND_US,
                link_burst_bytes=4 * MEBIBYTE,
                link_refill_bytes_per_s=2 * MEBIBYTE,
            ),
        )

    @classmethod
    def for_simulation(cls) -> DisseminationConfig:
        """The LAN settings, with more frequent shuffles for short simulations."""
        return cls(cell=ViewConfig(shuffle_interval_us=10 * SECOND_US))
