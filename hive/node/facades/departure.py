"""Whether this node's organisation has left or was expelled, and the erasure that follows."""

from __future__ import annotations

from hive.errors import StateError
from hive.node.facades.driving import Driving
from hive.protocol.commands import Declined
from hive.protocol.erasure.held_for_others import logs_held_for_others, own_departure
from hive.protocol.persistence.departure import AwaitDepartureErasure
from hive.trust.identity.departures import Departure


class DepartureState:
    def __init__(self, driver: Driving) -> None:
        self._driver, self._core = driver, driver.peer.core

    @property
    def own(self) -> Departure | None:
        """The exit of this node's organisation, if there was one."""
        return own_departure(self._core)

    @property
    def is_out(self) -> bool:
        """Whether this node's organisation has left or was expelled. Reads only the trust state."""
        return bool(self._core.trust.own_exits())

    def held_count(self) -> int:
        """How many of other organisations' deltas are still to be erased. Reads the store."""
        names = self._core.reader.namespaces() if self.own else ()
        return sum(h.sequence for name in names for h in logs_held_for_others(self._core, name))

    async def wait_until_erased(self) -> None:
        """Raises `StateError` if the store fails. The peer then keeps trying."""
        if isinstance(answer := await self._driver.ask(AwaitDepartureErasure()), Declined):
            problem = f"other organisations' data could not be erased: {answer.refusal.explanation}"
            raise StateError(problem, hint="run `hive doctor`")
