"""Timers and bounds of the governance log."""

from __future__ import annotations

from typing import Final

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.wire.clock import MILLISECOND_US, SECOND_US

LEASE_US: Final = 10 * SECOND_US
"""How long a write lease lasts; see `hive.protocol.policy.leases`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GovernanceConfig:
    """Timers and bounds. They affect liveness only: safety depends on none of them."""

    heartbeat_us: int = 200 * MILLISECOND_US
    election_us: int = 600 * MILLISECOND_US
    """Silence before a follower campaigns; each wait is drawn between this and twice this."""
    stall_us: int = 3 * SECOND_US
    """How long a valid proposal may stay uncertified before the leader is replaced."""
    retry_us: int = 500 * MILLISECOND_US
    """The first delay before a retransmission. Later ones are longer."""
    request_timeout_us: int = 5 * SECOND_US
    announce_us: int = 10 * SECOND_US
    """The interval between announcements of an unchanged log position."""
    checkpoint_entries: int = 256
    """Entries between snapshots. A node further behind than this installs one."""
    anchor_us: int = 3 * SECOND_US
    """The interval at which a node looks for writes to anchor and nodes to add to the roster."""
    grace_us: int = 10 * SECOND_US
    """How far the frontier stays behind the clock, so that writers anchor in time. `schedule`
    adds to it in a large federation."""
    is_archive: bool = False
    """Keeps the whole log, as voters do. Other nodes prune it."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if name != "is_archive" and getattr(self, name) < 1:
                raise ConfigError(f"{name} must be positive")
        if self.election_us < 2 * self.heartbeat_us:
            raise ConfigError("election_us must be at least two heartbeats")
