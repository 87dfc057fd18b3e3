"""How a node asks the orderer of a namespace."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from hive.errors import QuorumNotMet, StateError
from hive.node import clocks
from hive.node.coordination.hints import how_to_coordinate
from hive.node.coordination.outcomes import Outcomes
from hive.node.facades.governance import Governance
from hive.node.facades.history import History
from hive.node.facades.rendering import Renderer
from hive.node.facades.retention import Retention
from hive.node.reporting.logs import Log
from hive.node.runtime.driver import Driver
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.policy.table import Period
from hive.protocol.commands import Answer
from hive.protocol.coordination.messages import Change, Status, Verb
from hive.protocol.coordination.service import Order, Ordered
from hive.protocol.coordination.table import KEY_BYTES, SOLO
from hive.protocol.core import OwnNode
from hive.protocol.state.access_policy import AccessPolicy
from hive.store.lmdb.store import LmdbStore
from hive.trust.verification.state import TrustState
from hive.wire.ids import digest


class Coordinating(Protocol):
    """The parts of a node that coordinated keys need."""

    access: AccessPolicy
    driver: Driver
    governance: Governance
    graph: GraphIndexer
    history: History
    is_copy: bool
    key_outcomes: Outcomes
    log: Log
    own: OwnNode
    render: Renderer
    retention: Retention
    store: LmdbStore
    trust: TrustState


def is_coordinated(node: Coordinating, namespace: str) -> bool:
    return node.access.policies.of(namespace).coordination is not None


class Ordering:
    """The requests of one call about one namespace, or about an ended period of it."""

    def __init__(self, node: Coordinating, namespace: str, period: Period | None = None) -> None:
        self._node, self._namespace = node, namespace
        self._nonce = int.from_bytes(clocks.entropy(8)) >> 1
        order = period or node.access.policies.of(namespace).coordination
        self.prefix, self.epoch = (order.prefix, order.epoch) if order else (SOLO, 0)

    def digest(self, kind: str, name: str) -> bytes:
        """With the epoch, so that entries from an earlier period of coordination are not found."""
        named = f"{kind} {self.epoch} {self._namespace} {name}"
        return digest("hive/ordered", named.encode())[:KEY_BYTES]

    async def ask(self, verb: Verb, changes: Iterable[Change], nonce: int = 0) -> Ordered:
        """Returns a success or a conflict, and raises a `HiveError` for anything else.

        A request with the `nonce` of an earlier one counts as its repeat.
        """
        if self.prefix not in (SOLO, self._namespace):
            self._require_same_holders()
        answer = await self._order(Order(self.prefix, verb, nonce or self._nonce, tuple(changes)))
        if not isinstance(answer, Ordered):  # the node is stopping, or its store has failed
            answer = Ordered(Status.UNAVAILABLE, is_uncertain=True)
        if answer.status is Status.FULL:
            raise StateError(
                f"{self.prefix or 'this node'} has too many keys and claims",
                hint="forget keys by `key`, or use several coordinated namespaces",
            )
        if answer.status is Status.UNAVAILABLE:
            is_write = verb in (Verb.SWAP, Verb.EXTEND)
            is_uncertain = is_write and answer.is_uncertain
            if answer.is_orderer_silent and self._node.driver.links:
                raise self._unreachable(is_uncertain)
            raise self.unavailable("no orderer answered", is_uncertain)
        return answer

    async def _order(self, order: Order) -> Answer:
        return await self._node.driver.ask(order)

    def unlock(self) -> None:
        self._node.driver.tell(Order(self.prefix, Verb.UNLOCK, self._nonce))

    def unavailable(self, cause: str, is_uncertain: bool) -> QuorumNotMet:
        replicas = self._node.governance.orderer_lease(self.prefix).replicas
        names = f" (replicas: {', '.join(x.name for x in replicas)})" if replicas else ""
        outcome = "the request may have taken effect" if is_uncertain else "nothing has changed"
        return QuorumNotMet(
            f"{self._namespace}: {cause}{names}; {outcome}",
            hint="try again when this node is running and reaches the namespace's other holders "
            "and the voters (`hive peers`); revoke a replica that is lost for good. `get` with "
            "`org` and `forget` by id need no orderer",
        )

    def _unreachable(self, is_uncertain: bool) -> QuorumNotMet:
        name = self._node.governance.orderer_lease(self.prefix).replicas[0].name
        error = self.unavailable(f"this node cannot reach the orderer {name}", is_uncertain)
        error.hint = (
            f"check that {name} runs, and that firewalls and NAT allow a connection between it and "
            "this node (`hive peers`), or use a node that reaches it; revoke it if "
            "it is lost for good. `get` with `org` and `forget` by id need no orderer"
        )
        return error

    def _require_same_holders(self) -> None:
        """The table holds ids of the namespace, and any holder of the prefix may get it (P7)."""
        access, names = self._node.access, (self.prefix, self._namespace)
        places = {(access.rules.regions(x), access.holders.of(x)) for x in names}
        if len(places) > 1:
            raise StateError(
                f"{self._namespace} has other holders or regions than {self.prefix}, so it needs "
                "an orderer of its own",
                hint=how_to_coordinate(access, self._node.store, self._namespace),
            )
