"""Time: monotonic and wall microseconds as two types, and the hybrid logical clock.

The hybrid clock (HLC) is one 64-bit integer: 48 bits of milliseconds since 1970 and a 16-bit
counter; a counter that overflows advances the millisecond. Kulkarni et al. 2014, with the bound
that a remote stamp is merged only after its signature verified and never from more than
`HLC_AHEAD_MS_MAX` ahead.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, Literal, NewType, overload

from hive.lazy_dataclass import dataclass

if TYPE_CHECKING:
    from numpy.typing import NDArray

MonotonicUs = NewType("MonotonicUs", int)
WallUs = NewType("WallUs", int)
Hlc = NewType("Hlc", int)

LAST_ISO_MS: Final = 253_402_300_799_999
_EPOCH: Final = datetime(1970, 1, 1)

SECOND_US = 1_000_000
MILLISECOND_US = 1_000
HOUR_US = 3_600 * SECOND_US

COUNTER_BITS = 16
HLC_MAX = 2**64 - 1
HLC_AHEAD_MS_MAX = 5_000
"""A stamp at most this far ahead is deferred or merged; further ahead it is refused."""


@dataclass(frozen=True, slots=True)
class Now:
    """One reading of both clocks, taken by the driver when it handed in an event."""

    monotonic_us: MonotonicUs
    wall_us: WallUs


def hlc_at(wall_us: int) -> Hlc:
    """The stamp of a wall time in microseconds."""
    return Hlc((wall_us // MILLISECOND_US) << COUNTER_BITS)


@overload
def hlc_wall_ms(stamp: int) -> int: ...


@overload
def hlc_wall_ms(stamp: NDArray[Any]) -> NDArray[Any]: ...


def hlc_wall_ms(stamp: int | NDArray[Any]) -> int | NDArray[Any]:
    """Returns the wall time of a stamp, or of each stamp in an array, in milliseconds."""
    return stamp >> COUNTER_BITS


def hlc_wall_ms_sql(column: str) -> str:
    """Returns the SQL expression that applies `hlc_wall_ms` to a column of stamps."""
    return f"({column} >> {COUNTER_BITS})"


def hlc_wall_us(stamp: Hlc) -> WallUs:
    """The wall time of a stamp in microseconds, its counter dropped."""
    return WallUs(hlc_wall_ms(stamp) * MILLISECOND_US)


def iso_time(wall_ms: int, timespec: Literal["seconds", "milliseconds"] = "seconds") -> str:
    """Wall milliseconds in ISO 8601 and UTC; at most the end of the year 9999."""
    moment = _EPOCH + timedelta(milliseconds=min(wall_ms, LAST_ISO_MS))
    return moment.isoformat(timespec=timespec) + "Z"


def next_hlc(newest: Hlc, wall_us: int) -> Hlc:
    """The next own stamp: above `newest`, and at the wall clock where that is further."""
    return Hlc(max(newest + 1, hlc_at(wall_us)))


def is_too_far_ahead(stamp: Hlc, wall_us: int) -> bool:
    """Whether the stamp lies more than `HLC_AHEAD_MS_MAX` beyond the wall clock."""
    return hlc_wall_ms(stamp) > wall_us // MILLISECOND_US + HLC_AHEAD_MS_MAX
