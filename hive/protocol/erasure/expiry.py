"""Removes the bodies of deltas whose retention period or own expiry has passed.

A delta expires at its signed time plus the namespace's retention, or at the time in its header
(`hive.memory.deltas.expiry`). Its body is then removed from the store and the indexes, and is
neither kept nor requested again. Header, proof and receipt stay, so the log remains verifiable and
replica digests agree whatever the clocks say. Forgets and read records never expire.

Removal is irreversible, so it is postponed while the node lacks recent freshness statements or they
show that its clock is ahead. It goes by the confirmed time (`state.confirmed_clock`), while reads
always hide by the wall clock. Extending retention restores only what was not removed yet.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Header
from hive.memory.deltas.expiry import expires_at_ms, has_expired, has_expiring
from hive.memory.deltas.log import State
from hive.memory.deltas.run import Run
from hive.memory.reissue import first_signed_ms
from hive.protocol.core import Core
from hive.protocol.erasure.deadlines import Deadlines
from hive.protocol.ports import DropBody, PutBody, PutDelta, PutRun, Summary, Write, is_dropped
from hive.protocol.state.watermarks import WatermarkCheck
from hive.wire.clock import MILLISECOND_US, SECOND_US, Hlc, Now, hlc_at

_BEGINNING: Final = (Hlc(0), b"")


@dataclass(frozen=True, slots=True, kw_only=True)
class ExpiryConfig:
    """Settings for removing expired bodies and cut-off deltas."""

    sweep_interval_us: int = 60 * SECOND_US
    """Time between sweeps for expired bodies. Recall hides them even before a sweep. 1 s–1 h."""
    looked_at_max: int = 1_024
    """Deltas examined per sweep (at most twice this). While more remain, sweeps run every second.
    Higher values clear a backlog sooner but block the peer for longer. 64–8,192.
    """
    cut_off_keep_ms: int = 0
    """How long cut-off deltas are kept. With 0, they stay until somebody erases them."""

    def __post_init__(self) -> None:
        if self.sweep_interval_us < 1 or self.looked_at_max < 2:
            raise ConfigError("sweep_interval_us must be positive and looked_at_max at least 2")


class Expiry:
    """Decides which deltas have expired, as of the current event."""

    def __init__(self, core: Core, config: ExpiryConfig, watermarks: WatermarkCheck) -> None:
        self._core = core
        self._config = config
        self._sweep_at = 0
        self.has_backlog = False
        """Whether the last sweep stopped early."""
        self._reached: dict[str, tuple[Hlc, bytes]] = {}
        """The last delta examined in each namespace."""
        self._left_off = ""
        """The namespace at which the last sweep stopped early. The next one starts after it."""
        self.dropped_count = 0
        self.deadlines = Deadlines(core, watermarks)
        self._deadlines_at = 0

    def set_time(self, now: Now) -> None:
        """Advances the clock for a read that happens outside the peer's events."""
        self._core.now = now

    @property
    def wall_us(self) -> int:
        """The time of the current event; 0 before the first."""
        return self._core.now.wall_us if self._core.now else 0

    def is_past(self, at_ms: int) -> bool:
        """Whether `at_ms` has passed in confirmed time. False while the node is not fresh."""
        core, now = self._core, self._core.now
        return (
            now is not None and at_ms <= core.clock.confirmed_ms(now) and self._is_clock_good(now)
        )

    def has_ended(self, header: Header) -> bool:
        """Whether the body may be erased, by its own expiry or its namespace's retention."""
        if (at_ms := expires_at_ms(header)) and self.is_past(at_ms):
            return True
        return header.kind not in PERMANENT_KINDS and self._is_over(header)

    def is_hidden(self, header: Header, now: Now | None = None) -> bool:
        """Whether reads omit a delta, by the wall clock of `now` or else of the current event.

        Hiding can be undone, so it needs neither freshness nor a confirmed clock.
        """
        if has_expired(header, (now.wall_us if now else self.wall_us) // MILLISECOND_US):
            return True
        if header.kind in PERMANENT_KINDS:
            return False
        up_to_ms = self.expired_up_to_ms(header.namespace, now)
        return bool(up_to_ms) and first_signed_ms(header) <= up_to_ms

    def expired_up_to_ms(self, namespace: str, now: Now | None = None) -> int:
        """The newest signed time in a namespace that retention hides; 0 if none."""
        if not (life_ms := self._core.access.rules.retention_ms(namespace)):
            return 0
        return max(0, (now.wall_us if now else self.wall_us) // MILLISECOND_US - life_ms)

    def _is_over(self, header: Header) -> bool:
        life_ms = self._life_us(header.namespace) // MILLISECOND_US
        return bool(life_ms) and self.is_past(first_signed_ms(header) + life_ms)

    def _life_us(self, namespace: str) -> int:
        """The retention period for erasing, or 0. A shared namespace needs a fresh node."""
        core = self._core
        if not (life_ms := core.access.rules.retention_ms(namespace)) or core.now is None:
            return 0
        applies = core.freshness.is_fresh(core.now) or core.access.is_private(namespace)
        return life_ms * MILLISECOND_US if applies else 0

    def _is_clock_good(self, now: Now) -> bool:
        freshness = self._core.freshness
        return freshness.is_fresh_within_org(now) and not freshness.is_clock_ahead(now)

    def settle(self, writes: tuple[Write, ...]) -> tuple[Write, ...]:
        """Returns the writes, adjusted so that they store no expired body.

        While the clock is not trusted, all bodies are stored, so the sweep position is reset.
        """
        if self._reached and self._core.now is not None and not self._is_clock_good(self._core.now):
            self.reset_sweep()
        elif self._reached and self._core.now and not self._core.freshness.is_fresh(self._core.now):
            self._reached = {name: at for name, at in self._reached.items() if self._life_us(name)}
        settled: list[Write] = []
        for write in writes:
            if isinstance(write, PutBody) and self._ends_held(write):
                continue
            settled.append(write)
            if _is_expiring(write):
                self.deadlines.note_write()
            for delta in self._ended_in(write):
                self._core.quotas.release(delta, len(delta.body), is_cut=False)
                settled.append(DropBody(delta.id))
        return tuple(settled)

    def _ended_in(self, write: Write) -> list[Delta]:
        """The new live deltas in a write that have already expired."""
        match write:
            case PutDelta(delta=delta, state=State.LIVE):
                return [delta] if self.has_ended(delta.header) else []
            case PutRun(run=run):
                return self.ended_of(run)
            case _:
                return []

    def ended_of(self, run: Run) -> list[Delta]:
        """The expired deltas of a run. Its first delta is the oldest, so that is checked first."""
        if not (self._is_over(run.first) or has_expiring(run)):
            return []
        return [delta for delta in run.deltas if self.has_ended(delta.header)]

    def _ends_held(self, write: PutBody) -> bool:
        held = self._core.pending.delta(write.delta)
        return held is not None and self.has_ended(held.header)

    def request_sweep(self) -> None:
        """Makes the next tick sweep."""
        self._sweep_at = self._deadlines_at = 0

    @property
    def is_sweep_requested(self) -> bool:
        return self._sweep_at == 0

    def sweep(self, now: Now) -> tuple[DropBody, ...]:
        """The writes that drop bodies past their retention, if a sweep is due."""
        if now.monotonic_us < self._sweep_at:
            return ()
        self._sweep_at = now.monotonic_us + self._config.sweep_interval_us
        self.has_backlog = False
        if not self._is_clock_good(now):
            self._reached.clear()
            return ()
        ended: list[DropBody] = []
        looked_at = 0
        for namespace in self._in_turn():
            page = self._page_of(namespace, now)
            ended += self._ended_among(page)
            looked_at += len(page)
            if looked_at >= self._config.looked_at_max:
                self._left_off, self.has_backlog = namespace, True
                self._sweep_at = now.monotonic_us + SECOND_US
                break
        self.dropped_count += len(ended)
        return tuple(ended)

    def sweep_deadlines(self, now: Now) -> tuple[Write, ...]:
        """The removals of memories with their own expiry, and the schedule. Call after `sweep`."""
        if now.monotonic_us < self._deadlines_at or not self._is_clock_good(now):
            return ()
        self._deadlines_at, now_ms = (
            now.monotonic_us + SECOND_US,
            self._core.clock.confirmed_ms(now),
        )
        writes = tuple(self.deadlines.sweep(now_ms))
        self.dropped_count += sum(isinstance(each, DropBody) for each in writes)
        self.has_backlog |= self.deadlines.has_unread_rows or self.deadlines.has_work(now_ms)
        return writes

    def _in_turn(self) -> list[str]:
        """The namespaces with a retention period, starting after where the last sweep stopped."""
        names = [name for name in self._core.reader.namespaces() if self._life_us(name)]
        return sorted(names, key=lambda name: (name <= self._left_off, name))

    def reset_sweep(self) -> None:
        """Resets the sweep position, because ranges that were swept may hold bodies again."""
        self.deadlines.reload()
        self._reached.clear()

    def _page_of(self, namespace: str, now: Now) -> tuple[Summary, ...]:
        """The oldest deltas that passed their retention since the last sweep, up to a page."""
        first, behind = self._reached.get(namespace, _BEGINNING)
        confirmed_us = self._core.clock.confirmed_ms(now) * MILLISECOND_US
        last = hlc_at(max(0, confirmed_us - self._life_us(namespace)))
        if first > last:
            return ()
        bound = self._config.looked_at_max
        page = self._core.reader.summaries(namespace, first, last, bound, behind)
        if page:
            self._reached[namespace] = page[-1].hlc, page[-1].id
        return page

    def _ended_among(self, page: Sequence[Summary]) -> list[DropBody]:
        reader = self._core.reader
        found = (reader.delta(each.id) for each in page if each.state is State.LIVE)
        return [
            DropBody(held.delta.id)
            for held in found
            if held is not None
            and self.has_ended(held.delta.header)
            and not is_dropped(reader, held)
        ]


def _is_expiring(write: Write) -> bool:
    if isinstance(write, PutDelta):
        return bool(expires_at_ms(write.delta.header))
    return isinstance(write, PutRun) and has_expiring(write.run)
