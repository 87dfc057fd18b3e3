"""Schedules the collection of trust records, and deletes the garbage while the node keeps running.

A pass has three phases:

1. `RecordRetention` starts to note what new writes cite. One write serves as a barrier, after which
   all earlier writes are visible in the store.
2. `Marking` scans the store, a few hundred entries per tick.
3. The garbage is deleted in batches, dependants first, so that a crash leaves no broken chain.

A write that cites a record during its deletion stores it again. A later one waits for the record
like any unknown one. Passes start only while freshness statements confirm the clock.

Each node decides alone what to collect. It starts a pass every 7 days, after a retirement, or when
its records have grown by an eighth and at least 1,024. If the pass frees an eighth of the store, an
erasure pass then shrinks the file; otherwise new data reuses the space. To run passes in a
simulation, add `--set collection.keep_s=2` to a sweep.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from struct import Struct
from typing import Final, Protocol

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Answer, Command
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.erasure.expiry import Expiry
from hive.protocol.events import Reply, RequestId, Store
from hive.protocol.gc.garbage import Marking
from hive.protocol.gc.record_retention import EXPIRED_KEEP_MS, RecordRetention
from hive.protocol.machine import Token
from hive.protocol.ports import PutMeta, Write
from hive.protocol.refusals import Refusal
from hive.trust.records import DAY_MS
from hive.trust.verification.archive import RecordArchive
from hive.trust.verification.checks import begins_ms
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.ids import RecordId

COLLECTED_META: Final = "records-collected"
_NOTE: Final = Struct(">QQ")
"""When the last pass ended, and how many node, agent and session records it left."""
STEP_COST: Final = 256
STEP_US: Final = 20 * MILLISECOND_US
DROP_COUNT_MAX: Final = 128
GROWTH_DIVISOR: Final = 8


@dataclass(frozen=True, slots=True, kw_only=True)
class CollectionConfig:
    """When trust records are collected."""

    keep_ms: int = EXPIRED_KEEP_MS
    """How long after its expiry an uncited record stays, and a silent node counts as present."""
    check_interval_us: int = 600 * SECOND_US
    """Time between checks of whether a pass is due, and before the first one."""
    pass_interval_ms: int = 7 * DAY_MS
    """The longest time between passes."""
    growth_count_min: int = 1_024
    """A pass is due earlier once the stored records have grown by this many, and by an eighth."""

    def __post_init__(self) -> None:
        if min(self.keep_ms, self.check_interval_us, self.growth_count_min) < 1:
            raise ConfigError("keep_ms, check_interval_us and growth_count_min must be positive")


@dataclass(frozen=True, slots=True)
class CollectRecords(Command):
    """Starts a pass unless one is running, and is answered when it ends."""


@dataclass(frozen=True, slots=True)
class RecordsCollected(Answer):
    """How many records a pass deleted. `obstacle` says why it did not finish, if so."""

    count: int = 0
    obstacle: str = ""


class _WriteQueue(Protocol):
    """The part of `persistence.write_queue` that is used here. That module imports this package."""

    leaves: RecordRetention
    expiry: Expiry

    def store(self, token: Token, writes: tuple[Write, ...]) -> Store: ...


class Collector(Component):
    """Runs the passes."""

    has_upkeep = True
    commands = (CollectRecords,)

    def __init__(self, core: Core, config: CollectionConfig, write_queue: _WriteQueue) -> None:
        super().__init__(core)
        self._config, self._write_queue, self._retention = config, write_queue, write_queue.leaves
        self._check_at_us = self._step_at_us = 0
        self._pass: Iterator[tuple[Write, ...]] | None = None
        self._writing: Token | None = None
        self._requests: list[RequestId] = []
        self._result = RecordsCollected()
        self._is_requested = False
        self.dropped_count = 0
        """The records deleted since this node started."""

    def recover(self, now: Now) -> None:
        self._check_at_us = now.monotonic_us + self._config.check_interval_us

    def request_pass(self) -> None:
        """Makes a pass due at the next check, because many citations have gone."""
        self._is_requested = True

    @property
    def deadline(self) -> MonotonicUs | None:
        is_ready = self._pass is not None and self._writing is None
        return MonotonicUs(self._step_at_us) if is_ready else None

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if self._pass is None and (obstacle := self._start(now)) is not None:
            return [Reply(request, RecordsCollected(0, obstacle))]
        self._requests.append(request)
        return []

    def ticked(self, now: Now) -> Effects:
        if self._pass is None and now.monotonic_us >= self._check_at_us:
            self._check_at_us = now.monotonic_us + self._config.check_interval_us
            if self._is_due(now.wall_us // MILLISECOND_US):
                self._start(now)
        if self._pass is None or self._writing is not None or now.monotonic_us < self._step_at_us:
            return []
        self._step_at_us = now.monotonic_us + (MILLISECOND_US if self._requests else STEP_US)
        writes = next(self._pass, None)
        if not writes:
            return self._end() if writes is None else []
        self._writing = self.store_token()
        return [self._write_queue.store(self._writing, writes)]

    def _is_due(self, now_ms: int) -> bool:
        note = self.core.reader.meta(COLLECTED_META) or b""
        ended_ms, count = _NOTE.unpack(note) if len(note) == _NOTE.size else (0, 0)
        if self._is_requested or abs(now_ms - ended_ms) >= self._config.pass_interval_ms:
            return True
        growth: int = RecordArchive(self.core.reader).member_record_count() - count
        return growth >= max(self._config.growth_count_min, int(count) // GROWTH_DIVISOR)

    def _start(self, now: Now) -> str | None:
        """Starts a pass. Otherwise returns the obstacle, or "" if no record is old enough."""
        horizon_ms = now.wall_us // MILLISECOND_US - self._config.keep_ms
        root = self.core.trust.signed(RecordId(self.core.federation))
        if root is None or begins_ms(root.record) >= horizon_ms:
            return ""
        if self.core.clock.jump_us(now) > 0:
            return "the clock has jumped; if it is right, run `hive confirm-clock`"
        if not self._write_queue.expiry.is_past(horizon_ms):
            return "no recent freshness statement confirms this node's clock"
        self._pass, self._result = self._run(horizon_ms), RecordsCollected()
        self._step_at_us, self._is_requested = now.monotonic_us, False
        return None

    def _run(self, horizon_ms: int) -> Iterator[tuple[Write, ...]]:
        """Yields the writes of each step. The next step runs once they are durable."""
        retention, marking = self._retention, Marking(self.core, horizon_ms)
        cited = retention.cited = {}
        yield (PutMeta(COLLECTED_META, b""),)
        cost = 0
        for each in marking.steps():
            if (cost := cost + each) >= STEP_COST:
                cost = 0
                yield ()
            if marking.has_candidates:
                marking.mark(cited)
                cited.clear()
        if marking.is_damaged:
            self._result = RecordsCollected(0, "the store has damaged entries")
        while True:
            marking.mark(cited)
            cited.clear()
            if not (ids := list(islice(reversed(marking.garbage), DROP_COUNT_MAX))):
                break
            for id in ids:
                del marking.garbage[id]
            yield (retention.begin_drop(ids),)
            self.dropped_count += len(ids)
            self._result = RecordsCollected(self._result.count + len(ids))
        retention.unload(horizon_ms)
        count = RecordArchive(self.core.reader).member_record_count()
        yield (PutMeta(COLLECTED_META, _NOTE.pack(horizon_ms + self._config.keep_ms, count)),)

    def _end(self) -> Effects:
        requests, self._requests = self._requests, []
        self._pass = self._retention.cited = None
        return [Reply(request, self._result) for request in requests]

    def stored(self, token: Token, now: Now) -> Effects:
        if token == self._writing:
            self._writing = None
            self._retention.end_drop(is_durable=True)
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if token != self._writing:
            return []
        self._writing = None
        self._retention.end_drop(is_durable=False)
        self._result = RecordsCollected(self._result.count, "the store refused a write")
        return self._end()
