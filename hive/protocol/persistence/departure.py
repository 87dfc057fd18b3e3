"""Erases what a node held for other organisations, once its own has left or was expelled.

The only trigger is a revocation in the trust state, which verified it against the root. The
organisation keeps what its own agents wrote, and everything in namespaces that it alone owns.
"""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Answer, Command
from hive.protocol.component import ANY_VERSION, Component
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.persistence.held_for_others import logs_held_for_others
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import Truncate
from hive.wire.clock import Now


@dataclass(frozen=True, slots=True)
class EraseHeldForOthers(Command):
    """Erases other organisations' logs in one namespace. It has no effect on a member's node."""

    namespace: str


@dataclass(frozen=True, slots=True)
class LogsErased(Answer):
    """How many logs were cut. Long ones are hidden at once, and removed over the next ticks."""

    count: int


class DepartureErasure(Component):
    """Answers `EraseHeldForOthers`."""

    version = ANY_VERSION
    commands = (EraseHeldForOthers,)

    def __init__(self, core: Core, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._write_queue = write_queue

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, EraseHeldForOthers)
        heads = logs_held_for_others(self.core, command.namespace)
        if not heads:
            return [Reply(request, LogsErased(0))]
        for head in heads:
            self.core.pending.truncate(head.chain, 0)
        cuts = tuple(Truncate(head.chain, 0) for head in heads)
        store = self._write_queue.store(self.core.tokens.fresh(), cuts)
        self._write_queue.decline_on_failure(store.token, request)
        return [store, Reply(request, LogsErased(len(heads)))]
