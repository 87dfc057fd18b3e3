"""Flap damping, after RFC 2439: suppresses the state changes of a member that keeps failing.

Each return from dead or left adds a penalty that decays exponentially. At the limit the member is
suppressed: the cell still tracks its state but does not report changes, ask it for indirect pings
or elect it. When the penalty falls below the reuse level, its current state is reported. The
arithmetic is in integers so that it is the same on every platform.
"""

from __future__ import annotations

from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.settings.membership import SwimConfig
from hive.wire.ids import PeerId

FLAP_MILLI: Final = 1_000
"""The penalty added by one return."""


@dataclass(slots=True)
class _Penalty:
    milli: int
    at: int
    is_suppressed: bool = False


class Damping:
    """Flap penalties, one per member that returned recently.

    `version` increases whenever the set of suppressed members changes.
    """

    def __init__(self, config: SwimConfig) -> None:
        self._config = config
        self._penalties: dict[PeerId, _Penalty] = {}
        self.version = 0

    def flapped(self, peer: PeerId, now_us: int) -> None:
        """Adds the penalty for a member that became alive after it died or left."""
        config = self._config
        penalty = self._penalties.setdefault(peer, _Penalty(0, now_us))
        milli = self._decayed(penalty, now_us) + FLAP_MILLI
        penalty.milli, penalty.at = min(milli, config.flap_ceiling_milli), now_us
        if penalty.milli >= config.flap_limit_milli and not penalty.is_suppressed:
            penalty.is_suppressed = True
            self.version += 1

    def is_suppressed(self, peer: PeerId) -> bool:
        """Whether the member's state changes are suppressed."""
        penalty = self._penalties.get(peer)
        return penalty is not None and penalty.is_suppressed

    def release(self, now_us: int) -> list[PeerId]:
        """Drops decayed penalties and returns the members whose suppression ended, by peer id."""
        released = []
        for peer in sorted(self._penalties):
            penalty = self._penalties[peer]
            milli = self._decayed(penalty, now_us)
            if penalty.is_suppressed and milli < self._config.flap_reuse_milli:
                penalty.is_suppressed = False
                self.version += 1
                released.append(peer)
            if milli < FLAP_MILLI // 8:
                del self._penalties[peer]
        return released

    def forget(self, peer: PeerId) -> None:
        """Drops the penalty of a member that was removed from the view."""
        penalty = self._penalties.pop(peer, None)
        if penalty is not None and penalty.is_suppressed:
            self.version += 1

    def _decayed(self, penalty: _Penalty, now_us: int) -> int:
        half_lives, rest = divmod(now_us - penalty.at, self._config.flap_half_life_us)
        milli = penalty.milli >> min(half_lives, 32)
        return milli - milli * rest // (2 * self._config.flap_half_life_us)
