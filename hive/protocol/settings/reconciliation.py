"""The intervals and limits of reconciliation."""

from __future__ import annotations

from typing import Final

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.protocol.messages import DELTA_COUNT_MAX, MESSAGE_BYTES
from hive.wire.clock import MILLISECOND_US, SECOND_US

HEAD_COUNT_MAX: Final = 4_096
BUCKET_COUNT_MAX: Final = 4_096
SYMBOL_COUNT_MAX: Final = 65_536

MEBIBYTE = 1_024 * 1_024
_MAY_BE_ZERO = ("round_jitter_us", "ask_rest_permille", "slice_pause_us")


@dataclass(frozen=True, kw_only=True, slots=True)
class ReconciliationConfig:
    """The settings of one reconciler. Peers need not use the same values."""

    round_interval_us: int = 15 * SECOND_US
    """Time between rounds. Lower values find a lost push sooner. Probes take <100 B. 1–300 s."""
    round_rest_us: int = 60 * SECOND_US
    """Upper bound of the time between rounds, which doubles after each round in which nothing
    changed and every probed peer agreed. 15–300 s.
    """
    round_jitter_us: int = 5 * SECOND_US
    """Random addition to each interval, so that peers do not synchronise."""
    rest_per_namespace_us: int = 4 * MILLISECOND_US
    """The pause per namespace after comparing more than `FEW_NAMESPACES` with a peer. Comparing one
    takes 50 to 150 µs, so this limits the load to a few per cent of a core. The pause is a 32nd of
    this when their list was cached."""
    round_peers: int = 3
    """Random connected peers probed per round. Higher values repair faster. 1–8."""
    greeting_us: int = 500 * MILLISECOND_US
    """Upper bound of the random delay between a peer's connection and its first probe."""
    follow_up_us: int = 500 * MILLISECOND_US
    """Time from the end of a fetch to the probe that checks the result."""
    session_timeout_us: int = 30 * SECOND_US
    """Idle time after which a session is dropped."""
    session_longest_us: int = 600 * SECOND_US
    """The longest duration of a session, even an active one."""
    session_messages_max: int = 256
    """Messages that one session may receive, which bounds the work that a peer can cause."""
    session_namespaces_max: int = 64
    """Namespaces compared in one session. The others wait for the next."""
    sessions_max: int = 256
    """Concurrent sessions in both roles. Further ones are refused."""
    peers_max: int = 1_024
    """Connected peers tracked. Further peers are not reconciled with."""

    slots_from_heads: int = 32
    """With fewer logs than this, the heads are sent instead of 256 slot digests (1 KiB)."""
    heads_page: int = 2_048
    """Heads in one message (about 73 B each)."""
    heads_listed_max: int = 64
    """If the differing slots hold more heads than this, buckets are compared instead. 16–1,024."""
    descend_max: int = 120
    """The most differing buckets whose children (up to 32 each) are compared. Higher values send
    more digests (7 B each) and encode fewer ids (1 µs each). 8–120.
    """
    descend_from: int = 512
    """Average deltas per differing bucket from which its children are compared."""
    window_elements: int = 1 << 18
    """Deltas whose ids are compared in one window (about 60 B of memory each). 2^12–2^20."""
    windows_max: int = 4
    """Concurrent windows in both roles. Further ones wait for a later session."""
    symbols_growth: int = 4
    """Each further batch of coded symbols is the number already sent divided by this. Higher values
    waste fewer symbols and need more round trips.
    """
    symbols_max: int = 1 << 15
    """Coded symbols per window (12 B each). Beyond this, the ids are listed instead."""
    shelf_ids_max: int = 1 << 16
    """Ids offered to one peer per session and namespace (32 B each)."""
    shelves_max: int = 64
    """Offers kept for all peers together."""
    slice_lines: int = 16_384
    """Entries (*lines*) of the store's time index read or hashed in one slice, about 1 µs each."""
    slice_pause_us: int = 10 * MILLISECOND_US
    """Pause between slices. Higher values leave more CPU for other work."""
    lines_per_check: int = 256
    """How many index lines count as one signature check in a peer's rate limit. 64 would match the
    CPU time; at 256, a comparison of 10^6 deltas fits in a peer's burst. 64–1,024."""
    namespaces_cached_max: int = 4_096
    """Namespaces whose time buckets are cached. An evicted one is rescanned when it changes."""
    leaves_cached_max: int = 1 << 18
    """Leaf buckets (17.5 minutes each) cached over all namespaces, about 250 B each."""

    ask_deltas_max: int = 4_096
    """Deltas requested from a peer at once. At most what ingress can defer (`DeferredConfig`)."""
    ask_deltas_first: int = 64
    """Deltas in the first request to a peer. `Pace` sets the size of the following ones."""
    ask_span_us: int = 250 * MILLISECOND_US
    """Target time from a request until its last delta is stored, for a nearby peer. 50 ms–2 s."""
    ask_rest_permille: int = 0
    """Pause after a request, in thousandths of its duration."""
    fetch_deltas_per_s: int = 8_000
    """Deltas requested per second from all peers together: half of what one core can verify."""
    ask_timeout_us: int = 20 * SECOND_US
    """A request is abandoned after this long without a frame of its reply."""
    settle_us: int = 3 * SECOND_US
    """The rest of a reply counts as refused once ingress has stored none of it for this long."""
    asks_waiting_max: int = 16_384
    """Log ranges queued for one peer."""
    fruitless_us: int = 60 * SECOND_US
    """Initial backoff before a request that yielded nothing is repeated to the same peer."""
    fruitless_longest_us: int = 3_600 * SECOND_US
    """Upper bound of that backoff. Higher values save traffic when peers disagree permanently."""
    fruitless_max: int = 65_536
    """Backoff entries kept. The oldest is evicted."""
    missing_bodies_max: int = 64
    """Missing bodies requested from a peer in one round."""
    settled_us: int = 300 * SECOND_US
    """How long two roots are not compared again after a comparison found nothing to exchange, for
    example because of different interests or a quarantine.
    """

    serve_message_bytes: int = MESSAGE_BYTES
    """Bytes of deltas in one message. A larger delta is sent alone."""
    serve_ask_bytes: int = 4 * MEBIBYTE
    """Bytes of deltas sent for one request. The peer requests the rest again."""
    serve_burst_bytes: int = 32 * MEBIBYTE
    """Burst size of the bytes served to one peer."""
    serve_refill_bytes_per_s: int = 16 * MEBIBYTE
    """Refill rate of that budget. About the rate at which one core verifies deltas."""
    fork_window: int = 64
    """Log positions sent from before a suspected fork, to find where it starts. 1–256."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < (0 if name in _MAY_BE_ZERO else 1):
                raise ConfigError(f"{name} must be at least 1")
        if self.round_rest_us < self.round_interval_us:
            raise ConfigError("round_rest_us must not be below round_interval_us")
        if self.heads_page > HEAD_COUNT_MAX or self.heads_listed_max > self.heads_page:
            raise ConfigError("a page exceeds what one message can hold")
        if self.symbols_max > SYMBOL_COUNT_MAX or self.descend_max * 32 > BUCKET_COUNT_MAX:
            raise ConfigError("a comparison exceeds what one message can hold")
        if self.ask_deltas_first > self.ask_deltas_max:
            raise ConfigError("ask_deltas_first must be at most ask_deltas_max")
        if self.serve_burst_bytes < self.serve_ask_bytes:
            raise ConfigError("serve_burst_bytes must cover serve_ask_bytes")
        if self.fruitless_longest_us < self.fruitless_us:
            raise ConfigError("fruitless_longest_us must be at least fruitless_us")
        if self.session_longest_us < self.session_timeout_us:
            raise ConfigError("session_longest_us must be at least session_timeout_us")
        if self.settle_us >= self.session_timeout_us:
            raise ConfigError("settle_us must be shorter than session_timeout_us")
        if self.fork_window > DELTA_COUNT_MAX:
            raise ConfigError(f"fork_window must be at most {DELTA_COUNT_MAX}")

    @property
    def elements_max(self) -> int:
        """The most deltas read for one window. A single bucket may exceed `window_elements`."""
        return 4 * self.window_elements

    @classmethod
    def for_lan(cls) -> ReconciliationConfig:
        """For one site. A lost push is found within seconds."""
        return cls(
            round_interval_us=5 * SECOND_US,
            round_rest_us=40 * SECOND_US,
            round_jitter_us=2 * SECOND_US,
        )

    @classmethod
    def for_internet(cls) -> ReconciliationConfig:
        """For many organisations on slow links: fewer rounds and longer timeouts."""
        return cls(
            round_interval_us=30 * SECOND_US,
            round_rest_us=120 * SECOND_US,
            round_jitter_us=10 * SECOND_US,
            session_timeout_us=60 * SECOND_US,
            ask_timeout_us=40 * SECOND_US,
            ask_deltas_first=8,
        )

    @classmethod
    def for_simulation(cls) -> ReconciliationConfig:
        """The LAN settings."""
        return cls.for_lan()
