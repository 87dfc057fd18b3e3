"""Erases what a node held for other organisations, once its own has left or was expelled.

The only trigger is a revocation in the trust state, which verified it against the root. The
organisation keeps what its own agents wrote, and everything in namespaces that it alone owns.
Progress is not stored: after a restart, the component goes through the namespaces again.
"""

from __future__ import annotations

from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.commands import BackgroundCommand, Command, Declined, Done
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.erasure.held_for_others import logs_held_for_others, own_departure
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.machine import Token
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import Truncate
from hive.protocol.refusals import Refusal
from hive.wire.clock import MILLISECOND_US, SECOND_US, Hlc, MonotonicUs, Now

NAMESPACES_PER_STEP: Final = 64
STEP_INTERVAL_US: Final = 10 * MILLISECOND_US
AFTER_FAILURE: Final = Delays(4 * SECOND_US, 60 * SECOND_US)


@dataclass(frozen=True, slots=True)
class AwaitDepartureErasure(BackgroundCommand):
    """Answered with `Done` once the erasure is durable, and at once on a member's node."""


class DepartureErasure(Component):
    """Notices the departure, and removes the other organisations' logs in steps."""

    has_upkeep = True
    commands = (AwaitDepartureErasure,)

    def __init__(self, core: Core, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._write_queue = write_queue
        self.is_erased = False
        """True once the organisation has departed and only its own data is left in the store."""
        self._remaining: list[str] | None = None
        self._storing: Token | None = None
        self._waiting: list[RequestId] = []
        self._step_at: MonotonicUs | None = None
        self._retry = Retry(AFTER_FAILURE)

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._step_at

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        self._waiting.append(request)
        self._step_at = now.monotonic_us
        return self.ticked(now)

    def ticked(self, now: Now) -> Effects:
        if self.is_erased or own_departure(self.core) is None:
            self._step_at = None
            return self._answer(Done()) if self._waiting else []
        if self._step_at is not None and now.monotonic_us < self._step_at:
            return []
        self._step_at = MonotonicUs(now.monotonic_us + STEP_INTERVAL_US)
        return self._step() if self._storing is None else []

    def _step(self) -> Effects:
        core = self.core
        if self._remaining is None:
            if core.pending.pending_heads():
                return []  # the store does not list these logs yet
            self._remaining = list(core.reader.namespaces())
            self._write_queue.cut_off.request_sweep()
        names = self._remaining[-NAMESPACES_PER_STEP:]
        del self._remaining[-NAMESPACES_PER_STEP:]
        chains = [head.chain for name in names for head in logs_held_for_others(core, name)]
        if not chains:
            self.is_erased = not self._remaining and not core.pending.cuts
            return []
        for chain in chains:
            core.pending.truncate(chain, 0)
        self._storing = self.store_token()
        return [self._write_queue.store(self._storing, tuple(Truncate(x, 0) for x in chains))]

    def changed(self, namespace: str, stamp: Hlc | None, now: Now) -> Effects:
        """A member that does not know of the departure yet may still send deltas."""
        if self._remaining is not None and namespace not in self._remaining:
            self._remaining.append(namespace)
            self.is_erased, self._step_at = False, now.monotonic_us
            self.reschedule()
        return []

    def stored(self, token: Token, now: Now) -> Effects:
        if token == self._storing:
            self._storing = None
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        """Starts again after any failure, because it may have dropped the writes behind it."""
        if self._step_at is None:
            return []
        self._storing = self._remaining = None
        self._retry.attempted(now.monotonic_us)
        self._step_at = MonotonicUs(self._retry.due_us)
        return self._answer(Declined(refusal))

    def _answer(self, answer: Done | Declined) -> Effects:
        waiting, self._waiting = self._waiting, []
        return [Reply(request, answer) for request in waiting]
