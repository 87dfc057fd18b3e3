"""The bounds of the datagram machine."""

from __future__ import annotations

from typing import Final, Self

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.wire.clock import MILLISECOND_US, SECOND_US

PAGE_COUNT_MAX: Final = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class DatagramConfig:
    """Rate limits, timeouts and memory bounds.

    Rates are tokens per second and bursts are bucket sizes. A token is one datagram unless stated
    otherwise. The buckets are kept in six tables of `bucket_slot_count` slots, 8 bytes each.
    """

    cookie_life_us: int = 10 * SECOND_US
    """A cookie is valid for one to two times this. Lower values break slow links; higher ones help
    an attacker who briefly controlled an address."""
    hello_per_second: int = 50
    hello_burst: int = 200
    """Cookies given per subnet; many nodes behind one address need more."""
    claim_per_second: int = 20
    claim_burst: int = 100
    """CLAIM packets per subnet. Each costs one verification of a record chain."""
    cold_walk_per_second: int = 1
    cold_walk_burst: int = 1
    """Fetches of unknown issuer and org records per subnet."""
    peer_per_second: int = 5_000
    peer_burst: int = 10_000
    """Encrypted datagrams per peer, so that one peer cannot use up its org's limit."""
    org_per_second: int = 20_000
    org_burst: int = 40_000
    """Sealed datagrams per org; an org with many nodes here needs more."""
    bucket_slot_count: int = 1_024
    """More slots make fewer subnets share one budget."""
    retry_first_us: int = 250 * MILLISECOND_US
    retry_most_us: int = 2 * SECOND_US
    """The first and the longest interval between handshake retries. Each retry doubles it."""
    silence_us: int = 3 * SECOND_US
    """An address is unreachable if a HELLO goes unanswered for this long."""
    conversation_life_us: int = 15 * SECOND_US
    """The timeout of a whole handshake."""
    linger_us: int = 5 * SECOND_US
    """How long a completed outgoing handshake still answers a retransmitted WELCOME."""
    call_count_max: int = 256
    greeting_count_max: int = 1_024
    """Concurrent outgoing and incoming handshakes, at most 2.5 kB each. Higher values let more
    nodes start at once."""
    fetch_count_max: int = 32
    """Fetches of records under way, at most `records_bytes_max` each."""
    records_bytes_max: int = 65_536
    """The total size of one chain's records; at most 64 pages."""
    record_count_max: int = 64
    """Records in one chain, including every root and all earlier generations."""
    contact_count_max: int = 16_384
    """Peers known at once, about 1 kB each."""
    held_count_max: int = 1_024
    held_per_peer_count_max: int = 8
    """Messages held while their receiver is being dialled, in all and per peer."""
    rehello_interval_us: int = SECOND_US
    """The minimum interval between handshakes, or path challenges, with one contact."""
    rehello_interval_max_us: int = 60 * SECOND_US
    """The longest backoff between handshakes caused by forged RESETs. A lower value detects a real
    restart sooner during such an attack, but costs both sides more handshakes."""
    renewal_batch_count: int = 8
    """Handshakes started every `retry_first_us` after this node's record is renewed."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) <= 0:
                raise ConfigError(f"{name} must be positive")
        if self.retry_first_us > self.retry_most_us:
            raise ConfigError("retry_first_us exceeds retry_most_us")
        if self.silence_us > self.conversation_life_us:
            raise ConfigError("silence_us exceeds conversation_life_us")
        if self.conversation_life_us > 2 * self.cookie_life_us:
            raise ConfigError("conversation_life_us must be at most twice cookie_life_us")
        if self.records_bytes_max > PAGE_COUNT_MAX * 1_024:
            raise ConfigError("records_bytes_max exceeds 64 pages")

    @classmethod
    def for_lan(cls) -> Self:
        """Many nodes in one subnet, short round trips: a laptop, a rack, a demo."""
        return cls(
            hello_per_second=500,
            hello_burst=2_000,
            claim_per_second=200,
            claim_burst=1_000,
            cold_walk_per_second=50,
            cold_walk_burst=100,
            retry_first_us=100 * MILLISECOND_US,
        )

    @classmethod
    def for_internet(cls) -> Self:
        """The defaults."""
        return cls()

    @classmethod
    def for_simulation(cls) -> Self:
        """Many machines in one process: small tables."""
        return cls(bucket_slot_count=64, contact_count_max=2_048)
