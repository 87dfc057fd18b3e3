"""Saves the confirmed time, and asks the connected peers for theirs after a clock jump.

A peer can only confirm what this node's wall clock already shows, so it cannot make a node with a
correct clock erase anything early.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Command, Done
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.events import IssuersChanged, Reply, RequestId, Store
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutMeta
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now, hlc_wall_us
from hive.wire.codec import Integer
from hive.wire.ids import PeerId
from hive.wire.schema import Record, record

CLOCK_META: Final = "confirmed-time"
SAVE_INTERVAL_US: Final = 300 * SECOND_US
ASK_INTERVAL_US: Final = 10 * SECOND_US


@record("want-time", 1, bytes_max=64)
class WantTime(Record):
    """Asks for the receiver's wall clock."""

    nonce: Annotated[int, Integer()]


@record("time-reading", 1, bytes_max=64)
class TimeReading(Record):
    """The sender's wall clock, confirmed or not, because both nodes may have been off."""

    nonce: Annotated[int, Integer()]
    wall_ms: Annotated[int, Integer()]


@dataclass(frozen=True, slots=True)
class ConfirmClock(Command):
    """The operator states that the wall clock is right. Answered by `Done` once that is stored."""


class ClockCheck(Component):
    """Maintains `core.clock`."""

    has_upkeep = True
    frames = (WantTime, TimeReading)
    commands = (ConfirmClock,)

    def __init__(self, core: Core, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._write_queue = write_queue
        self._saved_us = self._ask_at_us = self._nonce = 0
        self._has_jumped = False

    def recover(self, now: Now) -> None:
        """A store without a saved time is judged by the node's record and its newest delta."""
        core = self.core
        if (saved_us := core.clock.load(core.reader.meta(CLOCK_META) or b"", now)) is not None:
            self._saved_us = saved_us
            return
        own, time_us = core.trust.chain_of(core.own.record), int(now.wall_us)
        if own is not None and own.own_not_after_ms * MILLISECOND_US < now.wall_us:
            newest_us = hlc_wall_us(core.reader.newest_hlc())
            time_us = min(time_us, max(own.not_before_ms * MILLISECOND_US, newest_us))
        core.clock.confirm(time_us, now)

    def ticked(self, now: Now) -> Effects:
        core = self.core
        core.clock.advance(now)
        jump_us = core.clock.jump_us(now)
        is_old = abs(now.wall_us - jump_us - self._saved_us) >= SAVE_INTERVAL_US
        effects: Effects = []
        if self._has_jumped != bool(jump_us):  # the issuers that TLS trusts depend on the date
            effects += [IssuersChanged(), self._save(now)]
        elif is_old:
            effects.append(self._save(now))
        if jump_us and now.monotonic_us >= self._ask_at_us:
            self._ask_at_us, self._nonce = now.monotonic_us + ASK_INTERVAL_US, self._nonce + 1
            effects += [x for peer in core.connected for x in self.connected(peer, now)]
        return effects

    def connected(self, peer: PeerId, now: Now) -> Effects:
        return self.send(peer, WantTime(self._nonce)) if self.core.clock.jump_us(now) else []

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantTime):
            return self.send(sender, TimeReading(message.nonce, now.wall_us // MILLISECOND_US))
        assert isinstance(message, TimeReading)
        clock, freshness = self.core.clock, self.core.freshness
        difference_us = abs(message.wall_ms * MILLISECOND_US - now.wall_us)
        is_awaited = message.nonce == self._nonce and clock.jump_us(now)
        if not is_awaited or difference_us > freshness.config.clock_ahead_us_max:
            return []
        if freshness.is_clock_ahead(now):  # the issuers outweigh one peer
            return []
        clock.confirm(now.wall_us, now)
        return [self._save(now)]

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        self.core.clock.confirm(now.wall_us, now)
        store = self._save(now)
        self._write_queue.decline_on_failure(store.token, request)
        return [store, Reply(request, Done())]

    def _save(self, now: Now) -> Store:
        queue, jump_us = self._write_queue, self.core.clock.jump_us(now)
        if self._has_jumped and not jump_us:
            queue.expiry.request_sweep()
            queue.cut_off.request_sweep()
        self._saved_us, self._has_jumped = now.wall_us - jump_us, bool(jump_us)
        write = PutMeta(CLOCK_META, self.core.clock.save(now))
        return queue.store(self.core.tokens.fresh(), (write,))
