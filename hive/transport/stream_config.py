"""The bounds of streams."""

from __future__ import annotations

from typing import Final, Self

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.system import DESCRIPTOR_RESERVE_COUNT
from hive.trust.records import SEAL_BYTES_MAX
from hive.wire.clock import SECOND_US
from hive.wire.framing import FRAME_BYTES_MAX, PREFIX_BYTES

_FRAME_BYTES_LOWEST: Final = 1_024


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamConfig:
    """Timeouts, size limits and connection limits."""

    frame_bytes_max: int = FRAME_BYTES_MAX
    """Largest frame either way; more lets one peer hold more memory."""
    chunk_bytes: int = 65_536
    """Bytes per socket read. Lower values cost system calls, higher ones memory per stream."""
    dial_deadline_us: int = 5 * SECOND_US
    """The TCP connect timeout. Lower values fail on slow links."""
    handshake_deadline_us: int = 5 * SECOND_US
    """The TLS handshake timeout. An unauthenticated client can hold a slot for this long."""
    frame_deadline_us: int = 30 * SECOND_US
    """How long sending or receiving a frame may make no progress (see `frames`).
    Lower values detect dead streams sooner but disconnect slow readers. Use 10–60 s."""
    idle_deadline_us: int = 120 * SECOND_US
    """A stream on which no frame begins for so long is closed."""
    handshake_count_max: int = 256
    """Concurrent incoming handshakes. At the limit, the subnet or host with the most loses one.
    Higher values absorb larger bursts but let attackers hold more file descriptors."""
    handshake_per_second: int = 20
    handshake_burst: int = 200
    """The rate limit on incoming handshakes, about 0.8 ms each, per /24 or /48. Lower values delay
    nodes that share an address; higher ones let attackers use more CPU."""
    stream_count_max: int = 1_024
    """Streams accepted at once."""
    stream_per_subnet_count_max: int = 128
    """Streams accepted at once from one /24 or /48."""
    descriptor_reserve_count: int = DESCRIPTOR_RESERVE_COUNT
    """File descriptors reserved for 256 user sessions, files and outgoing connections, up to half
    of the process limit. With fewer, a connection flood can stop the node."""
    anonymous_count_max: int = 16
    """Streams without certificate at once: enrolment and renewal only."""
    anonymous_frame_bytes_max: int = SEAL_BYTES_MAX + 2_048
    anonymous_frame_count_max: int = 8
    """The largest frame and the most frames received on a stream without a certificate. They must
    fit the seal of a rotated key, which lists the final position of every log that it signed."""
    anonymous_life_us: int = 60 * SECOND_US
    """The maximum lifetime of a stream without a certificate, even an active one."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) <= 0:
                raise ConfigError(f"{name} must be positive")
        if self.anonymous_frame_bytes_max > self.frame_bytes_max:
            raise ConfigError("an anonymous frame exceeds frame_bytes_max")
        if self.frame_bytes_max < _FRAME_BYTES_LOWEST or self.frame_bytes_max >= 1 << (
            8 * PREFIX_BYTES
        ):
            raise ConfigError("frame_bytes_max does not fit a length prefix")
        if self.stream_per_subnet_count_max > self.stream_count_max:
            raise ConfigError("stream_per_subnet_count_max exceeds stream_count_max")

    @classmethod
    def for_lan(cls) -> Self:
        """All nodes may share one subnet."""
        return cls(
            stream_per_subnet_count_max=1_024, handshake_per_second=200, handshake_burst=1_000
        )

    @classmethod
    def for_internet(cls) -> Self:
        """The defaults."""
        return cls()

    @classmethod
    def for_simulation(cls) -> Self:
        """Many nodes in one process."""
        return cls(chunk_bytes=16_384, stream_per_subnet_count_max=1_024)
