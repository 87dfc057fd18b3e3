"""What the recoveries share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Final

from ..deployments.guarantees import Order
from ..life_cycle.backups import Backups
from ..life_cycle.settling import Settler
from ..script import Step
from ..session import Session

EFFECT_S_MAX: Final = 60
_NUMBER_STRIDE: Final = 10_000
"""Beyond the number of any step."""


class Recovery(ABC):
    """One step. It starts on settled nodes, and its own texts are in no modelled namespace."""

    def __init__(self, session: Session, settler: Settler, backups: Backups, step: Step) -> None:
        self._session = session
        self._world = session.world
        self._settler = settler
        self._backups = backups
        self._step = step
        self._node = step.node
        self._machine = session.world.machines[step.node]
        self._namespace = f"acme/recovered/{step.number}"

    @abstractmethod
    async def run(self) -> str:
        """Returns the outcome."""

    def _orders(self, count: int) -> list[Order]:
        numbers = (self._step.number + index * _NUMBER_STRIDE for index in range(count))
        return [Order(number, self._namespace) for number in numbers]

    async def _remember(self, order: Order) -> str:
        text = {"text": order.text, "namespace": order.namespace}
        return str((await self._session.call(self._node, "remember", **text))["id"])

    async def _texts(self, node: str, agent: str | None = None) -> list[str]:
        page = await self._session.call(node, "list", agent=agent, prefix=self._namespace)
        return sorted(memory["text"] for memory in page["memories"])
