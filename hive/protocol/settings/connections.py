"""The limits and intervals of handshakes and of provider records."""

from __future__ import annotations

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.wire.clock import HOUR_US, SECOND_US


@dataclass(frozen=True, slots=True, kw_only=True)
class HandshakeConfig:
    """Limits and retry intervals for handshakes."""

    contact_count_max: int = 4_096
    """Contacts kept. The organisation with the most loses its oldest first."""
    repeat_interval_us: int = SECOND_US
    """Shortest time between two attempts to get a missing peer record or stream."""
    rest_interval_us: int = 10 * SECOND_US
    """Time between upkeep passes while nothing is missing or changing. Lower values notice expired
    records sooner. A pass costs a few microseconds per contact. 1–60 s.
    """
    redial_interval_us: int = 5 * SECOND_US
    """Initial time between greetings of a dead contact. It doubles, so the end of a partition is
    noticed within the partition's own duration. 1–30 s.
    """
    redial_interval_max_us: int = 60 * SECOND_US
    """Upper bound of that backoff. Lower values find a returning peer sooner, at 1,200 B per
    greeting.
    """
    search_interval_max_us: int = 300 * SECOND_US
    """Upper bound of the backoff between DHT searches for a peer that others named but that was not
    found. It starts at `redial_interval_us`. Each search costs about 100 requests. 30–3,600 s.
    """
    bootstrap_interval_us: int = 15 * SECOND_US
    """Time between greetings of an unreached bootstrap address. Lower values find the other side of
    a healed partition sooner, at 1,200 B per greeting. 5–60 s.
    """
    bootstrap_rest_us: int = 60 * SECOND_US
    """Time until the next check after one that found every bootstrap address reached. 15–300 s."""
    reverse_dial_after_us: int = 3 * SECOND_US
    """The peer with the larger id dials if no stream has opened after this long, because it may be
    behind a NAT. Lower values make duplicate streams more likely.
    """
    homing_interval_max_us: int = 3_600 * SECOND_US
    """Upper bound of the backoff between greetings at a contact's signed address, while it is
    reached at another. It starts at `redial_interval_us`. Lower values remove a relay from the path
    sooner, but cost 5 kB each time for every contact behind a NAT. 60–86,400 s.
    """
    introduce_timeout_us: int = 3 * SECOND_US
    """Time after which a handshake that discovery requested counts as failed."""

    def __post_init__(self) -> None:
        if min(self.contact_count_max, self.repeat_interval_us, self.redial_interval_us) < 1:
            raise ConfigError("handshake limits and intervals must be positive")
        if self.rest_interval_us < self.repeat_interval_us:
            raise ConfigError("rest_interval_us must not be below repeat_interval_us")
        longest = self.redial_interval_max_us, self.homing_interval_max_us
        if min(*longest, self.search_interval_max_us) < self.redial_interval_us:
            raise ConfigError("the longest intervals must not be below redial_interval_us")


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderConfig:
    """Limits and intervals for publishing and looking up provider records."""

    look_interval_us: int = 10 * SECOND_US
    """Time between checks of which names to publish and to look up. 1–60 s."""
    provided_max: int = 16
    """Names that this node publishes. Each costs one publication an hour: an estimated 100 kB, or
    28 B/s, among 1,000 peers. 4–256.
    """
    signed_per_look: int = 4
    """Records signed per check, so that a starting node does not publish everything at once."""
    life_us: int = 4 * HOUR_US
    """Lifetime of a provider record. 1–48 h."""
    sought_max: int = 64
    """Names being looked up at one time. Further ones wait."""
    seek_interval_us: int = 5 * 60 * SECOND_US
    """Time between two reads of one name."""
    org_interval_us: int = 30 * 60 * SECOND_US
    """Longest time between two reads of an organisation's nodes. Newcomers read sooner."""
    asked_life_us: int = 10 * 60 * SECOND_US
    """How long a prefix is looked up after an agent asked about it."""
    holders_max: int = 4
    """Providers dialled per read. Higher values find an honest one among liars sooner."""
    bodies_looked_at: int = 64
    """Missing bodies examined per check for namespaces to look up."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} must be positive")
        if self.life_us < 4 * self.look_interval_us:
            raise ConfigError(
                "a provider record's lifetime must span several check intervals",
                hint="raise life_us",
            )
