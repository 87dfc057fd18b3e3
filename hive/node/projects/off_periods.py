"""Records when hive was off for a project, and finds the messages said meanwhile.

Their times decide, because no hook need run while hive is off. A message without a time was said
at some point between its dated neighbours.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from hive.node.projects.identity import newest_clones

_OFF_PERIOD_COUNT_MAX: Final = 256


class OffSwitch(NamedTuple):
    """The effect of `hive mcp off` on one project. Full standbys share its times."""

    is_off: bool = False
    off_clones: tuple[str, ...] = ()
    """The clones that were seen while it was off. They stay off if their origin changes."""
    former_off_clones: tuple[str, ...] = ()
    """Those of earlier periods. They keep `off_periods` if their origin changes."""
    off_since_ms: int = 0
    """When it was turned off; 0 if the stored entry does not say."""
    off_periods: tuple[tuple[int, int], ...] = ()
    """The start and end of each earlier period in which it was off, in ms and in order."""

    def turned_off(self, clone: str, now_ms: int = 0) -> OffSwitch:
        # A standby's clock may be ahead, and a start inside a past period would not count.
        since_ms = max([now_ms, *(end_ms for _, end_ms in self.off_periods)])
        return self._replace(
            is_off=True,
            off_clones=newest_clones(self.off_clones, [clone]),
            off_since_ms=self.off_since_ms if self.is_off else since_ms,
        )

    def turned_on(self, now_ms: int) -> OffSwitch:
        if not self.is_off:
            return self
        period = self.off_since_ms, max(now_ms, self.off_since_ms + 1)
        return self.with_off_periods([period])._replace(
            is_off=False,
            off_clones=(),
            former_off_clones=newest_clones(self.former_off_clones, self.off_clones),
            off_since_ms=0,
        )

    def at_times(self, times: OffSwitch) -> OffSwitch:
        """This machine's clones with the result of `shared_times`."""
        own = self if times.is_off else self.turned_on(0)
        return times._replace(off_clones=own.off_clones, former_off_clones=own.former_off_clones)

    def following(self, successor: OffSwitch, now_ms: int) -> OffSwitch:
        """On, if a project that inherited the present period has been turned on since."""
        has_ended = any(start_ms == self.off_since_ms for start_ms, _ in successor.off_periods)
        return self.turned_on(now_ms) if has_ended else self

    def inheriting(self, original: OffSwitch) -> OffSwitch:
        """`with_times_of`, unless this copy was turned on after the original was turned off."""
        if self.was_off(original.off_since_ms, original.off_since_ms):
            return self.with_off_periods(original.off_periods)
        return self.with_times_of(original)

    def with_times_of(self, other: OffSwitch) -> OffSwitch:
        """Also off whenever the other is or was."""
        starts = [switch.off_since_ms for switch in (self, other) if switch.is_off]
        switch = self._replace(is_off=bool(starts), off_since_ms=min(starts, default=0))
        return switch.with_off_periods(other.off_periods)

    def with_off_periods(self, added: Iterable[tuple[int, int]]) -> OffSwitch:
        """Above the limit, the oldest periods are joined, so that none is forgotten."""
        periods = sorted({*self.off_periods, *added})
        if len(oldest := periods[: 1 - _OFF_PERIOD_COUNT_MAX]) > 1:
            periods[: len(oldest)] = [(oldest[0][0], max(end for _, end in oldest))]
        return self._replace(off_periods=tuple(periods))

    def was_off(self, from_ms: int, to_ms: int) -> bool:
        """Whether an earlier period overlaps this time."""
        return any(start <= to_ms and from_ms < end for start, end in self.off_periods)

    def including(self, other: OffSwitch) -> OffSwitch:
        """With the times and clones from another record of the same project."""
        return self.with_times_of(other)._replace(
            off_clones=newest_clones(self.off_clones, other.off_clones),
            former_off_clones=newest_clones(self.former_off_clones, other.former_off_clones),
        )


def shared_times(switches: Sequence[OffSwitch]) -> OffSwitch:
    """The times of several machines. It is off if one turned it off after any last turned it on."""
    periods = [period for switch in switches for period in switch.off_periods]
    last_on_ms = max((end_ms for _, end_ms in periods), default=0)
    starts_ms = []
    for switch in (switch for switch in switches if switch.is_off):
        # A switch can inherit periods that ended while it was off. They do not turn it on.
        known_ms = max([switch.off_since_ms, *(end_ms for _, end_ms in switch.off_periods)])
        if known_ms >= last_on_ms:
            starts_ms.append(switch.off_since_ms)
        elif not any(start <= switch.off_since_ms < end for start, end in periods):
            next_on_ms = min(end_ms for _, end_ms in periods if end_ms > known_ms)
            periods.append((switch.off_since_ms, next_on_ms))
    since_ms = max(starts_ms, default=0)
    periods += [(start_ms, since_ms) for start_ms in starts_ms if start_ms < since_ms]
    return OffSwitch(is_off=bool(starts_ms), off_since_ms=since_ms).with_off_periods(periods)


def said_while_off(switch: OffSwitch, times_ms: Sequence[int], now_ms: int) -> list[bool]:
    """For each message of a conversation, in order. A time of 0 is unknown."""
    earliest = [0]
    for time_ms in times_ms:
        earliest.append(time_ms or earliest[-1])
    latest = [now_ms]
    for time_ms in reversed(times_ms):
        latest.append(_end_of(time_ms) if time_ms else latest[-1])
    spans = zip(earliest[1:], reversed(latest[1:]), strict=True)
    return [switch.is_off or switch.was_off(min(span), max(span)) for span in spans]


def _end_of(time_ms: int) -> int:
    """A time in whole seconds may have been rounded down."""
    return time_ms if time_ms % 1_000 else time_ms + 999
