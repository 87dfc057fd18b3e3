"""The loop that drives state machines in component simulations, benchmarks and tests.

`Harness` feeds an event to a machine, performs the effects in order and arms the machine's timer.
It answers `Verify`, `Sign` and `SignAs` itself. A world extends `_perform_one` with its network and
with the effects that it records. `EngineHarness` takes its time from the simulator's `Engine`, and
`QueueHarness` from a plain queue that delivers simultaneous events in the order they were posted.
`LockstepHarness` has no queue: it jumps to the earliest deadline and ticks every machine.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from heapq import heappop, heappush
from typing import Any, Final, Protocol, TypeVar

from hive.protocol.events import SignAs
from hive.protocol.machine import (
    Check,
    Machine,
    Sign,
    SignatureMade,
    Ticked,
    Verified,
    Verify,
    earliest,
)
from hive.wire.clock import MonotonicUs, Now, WallUs

from .scheduler import Engine

_TICKED: Final = Ticked()


class Host(Protocol):
    """A machine, and what its driver keeps for it."""

    is_up: bool
    tick_at: int | None
    """The deadline for which a timer is pending."""

    @property
    def machine(self) -> Machine[Any, Any]: ...


H = TypeVar("H", bound=Host)


class Harness[H: Host](ABC):
    """Performs the effects of hosts of type `H`."""

    wall_start_us = 0
    _events: list[Any]
    """The event being fed, followed by the answers to its effects."""

    @abstractmethod
    def _now(self, host: H) -> Now: ...

    def _set_timer(self, host: H, delay_us: int) -> None:
        """Arranges for `_receive(host, Ticked())` after the delay. Needed by `_arm`."""
        raise NotImplementedError

    def _holds(self, check: Check) -> bool:
        """True if the signature is valid. Needed if the machine verifies."""
        raise NotImplementedError

    def _sign(self, host: H, effect: Sign | SignAs) -> bytes:
        """Signs a digest. Only a world whose machines sign needs to implement it."""
        raise NotImplementedError

    def _answer(self, host: H, event: Any) -> None:
        """Delivers the result of an effect; by default within the same `_feed`."""
        self._events.append(event)

    def _receive(self, host: H, event: Any) -> None:
        """Feeds an event from the queue, unless the host is down or the timer was superseded."""
        if host.is_up and (type(event) is not Ticked or self._fire_timer(host)):
            self._feed(host, event)

    def _fire_timer(self, host: H) -> bool:
        """Clears the pending timer and returns True, unless it is set for a later time."""
        if host.tick_at is not None and host.tick_at > self._now(host).monotonic_us:
            return False
        host.tick_at = None
        return True

    def _feed(self, host: H, event: Any) -> None:
        now, machine = self._now(host), host.machine
        events = self._events = [event]
        for each in events:
            self._perform(host, machine.handle(each, now))
        self._arm(host, machine.deadline, now)

    def _arm(self, host: H, deadline: int | None, now: Now) -> None:
        """Sets a timer, unless one is pending for this deadline or an earlier one."""
        if deadline is not None and (host.tick_at is None or deadline < host.tick_at):
            host.tick_at = deadline
            self._set_timer(host, max(0, deadline - now.monotonic_us))

    def _perform(self, host: H, effects: Sequence[Any]) -> None:
        for effect in effects:
            self._perform_one(host, effect)

    def _perform_one(self, host: H, effect: Any) -> None:
        """Verifies or signs, and ignores every other effect."""
        if isinstance(effect, Verify):
            self._answer(host, Verified(effect.token, tuple(map(self._holds, effect.checks))))
        elif isinstance(effect, Sign | SignAs):
            self._answer(host, SignatureMade(effect.token, self._sign(host, effect)))


class Entity(Host, Protocol):
    """A host with a number in the engine."""

    @property
    def number(self) -> int: ...


E = TypeVar("E", bound=Entity)


class EngineHarness(Harness[E]):
    """Runs on `engine`, whose history hashes each timer with `tick_mark`."""

    engine: Engine
    tick_mark: int

    def _now(self, host: E) -> Now:
        now_us = self.engine.now_us
        return Now(MonotonicUs(now_us), WallUs(self.wall_start_us + now_us))

    def _set_timer(self, host: E, delay_us: int) -> None:
        self.engine.post(delay_us, host.number, host.number, _TICKED, self.tick_mark)


class QueueHarness(Harness[H]):
    """Runs on its own queue. Events name their host by its key in `hosts`."""

    def __init__(self, hosts: dict[Any, H], start_us: int = 0) -> None:
        self.now_us = start_us
        self._hosts = hosts
        self._queue: list[tuple[int, int, Any, Any]] = []
        self._sequence = 0

    @abstractmethod
    def _key(self, host: H) -> Any: ...

    def _now(self, host: H) -> Now:
        return Now(MonotonicUs(self.now_us), WallUs(self.wall_start_us + self.now_us))

    def _set_timer(self, host: H, delay_us: int) -> None:
        self._put(delay_us, self._key(host), _TICKED)

    def _put(self, delay_us: int, key: Any, event: Any) -> None:
        self._sequence += 1
        heappush(self._queue, (self.now_us + delay_us, self._sequence, key, event))

    def _run_to(self, end_us: int) -> None:
        while self._queue and self._queue[0][0] <= end_us:
            self._step()
        self.now_us = end_us

    def _step(self) -> None:
        self.now_us, _, key, event = heappop(self._queue)
        if (host := self._hosts[key]).is_up:
            self._deliver(host, event)

    def _deliver(self, host: H, event: Any) -> None:
        """Feeds superseded timers too, since a machine must tolerate an early tick."""
        if type(event) is Ticked:
            self._fire_timer(host)
        self._feed(host, event)


class LockstepHarness(Harness[H]):
    """For a few machines on a network without latency, whose messages the world delivers itself."""

    now_us = 0

    @abstractmethod
    def _all_hosts(self) -> Iterable[H]: ...

    def _now(self, host: H) -> Now:
        return Now(MonotonicUs(self.now_us), WallUs(self.wall_start_us + self.now_us))

    def _arm(self, host: H, deadline: int | None, now: Now) -> None:
        """Does nothing: `_run_to` reads the machines' deadlines directly."""

    def _run_to(self, end_us: int) -> None:
        while True:
            due_us = earliest(*(host.machine.deadline for host in self._all_hosts()))
            if due_us is None or due_us > end_us:
                self.now_us = end_us
                return
            self.now_us = max(self.now_us, due_us)
            self._tick_all()

    def _tick_all(self) -> None:
        for host in self._all_hosts():
            self._feed(host, _TICKED)
