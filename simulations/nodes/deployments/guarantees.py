"""The six checks of every deployment. They see only the API and the bytes on the disks.

1. What was acknowledged stays, within its durability class (P8).
2. What was erased stays out (P11), and nothing else was erased with it (P8).
3. What is private (P15) or regional (P7) is on no other disk.
4. A revoked credential works on no node that could have heard of it (P4).
5. A report of success or completeness is true (the guarantee that the report is about).
6. A deployment that should survive one node's failure takes writes again (H1).

The ledger has what users were told. Each fact has a number of copies that hive has promised: one
for a `local` write, two for a quorum, and one on each holder once the nodes have settled. A lost
or reverted disk takes one copy of each fact. A fact is checked while it has a copy left.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

import trio

from hive.errors import HiveError
from hive.node.concurrency.waiting import until
from hive.node.pool.watchdog import STAYS_SLOW_S
from hive.node.standbys.remote import PULL_INTERVAL_S

from ..script import FOUNDER, RESTRICTED
from ..session import Session
from .http_calls import post

PRIVATE_APP: Final = "acme/app"
REGIONAL_APP: Final = f"{RESTRICTED}/app"
RESUME_S_MAX: Final = 10
EFFECT_S_MAX: Final = 10
"""A forget or a revocation takes effect on a node within this time of its contact."""
CONTACT_S_MAX: Final = 20
HEARD_S_MAX: Final = PULL_INTERVAL_S + 5
"""Connected standbys have exchanged their state after this time."""
_MARKER: Final = re.compile(rb"z[oq][0-9]{4,8}[oq]z")


@dataclass(slots=True)
class Order:
    """A memory about one customer. Its marker is in no other text."""

    number: int
    namespace: str
    copies: int = 0
    """0 unless it must still be readable."""
    erasure_copies: int = 0
    """0 unless it must stay erased."""
    case: tuple[str, str] | None = None
    """The node and the id of the subject case that erased it."""
    case_holders: set[str] = field(default_factory=set)
    """The nodes that must have the case."""
    confirmed_by: set[str] = field(default_factory=set)
    """The nodes that have signed a receipt for its erasure."""

    @property
    def marker(self) -> str:
        return f"zo{self.number:04}oz"

    @property
    def customer(self) -> str:
        return f"Kunde{self.number:04}x"

    @property
    def text(self) -> str:
        return f"Order {self.marker} of {self.customer}"


@dataclass(slots=True)
class Token:
    id: str
    secret: str
    nodes: tuple[str, ...]
    """Where it should work: at a writer, or at all issuers."""
    revocation_copies: int = 0


async def retry(attempt: Callable[[], Awaitable[str]], seconds: float) -> str:
    """Repeats `attempt` until it returns no problem. Returns the last problem, if time runs out."""
    problem = "no answer"
    with trio.move_on_after(seconds):
        problem = await attempt()
        while problem:
            await trio.sleep(0.5)
            problem = await attempt()
    return problem


class Guarantees:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._world = session.world
        self._deployment = session.deployment
        self.orders: dict[int, Order] = {}
        self.tokens: dict[int, Token] = {}

    def note_hand_over(self, node: str, kill: str) -> None:
        """A writer shares no cases. The first node takes them from a stopped writer's home."""
        for order in self.orders.values() if node in self._deployment.writers else ():
            if order.case and order.case[0] == node and kill in ("disk", "stopped"):
                order.case = (FOUNDER, order.case[1]) if kill == "stopped" else None
                order.case_holders = {FOUNDER}

    def _note_shared_case(self, order: Order) -> None:
        issuers = {*self._deployment.issuers}
        if order.case and order.case[0] in issuers:
            order.case_holders = issuers.intersection(self._deployment.owners(order.namespace))

    def note_case(self, order: Order, node: str, id: str) -> None:
        order.case = node, id
        order.case_holders = {node}
        if self._session.is_calm:
            self._note_shared_case(order)

    def note_lost_disk(self, node: str, *, is_restored_in_place: bool = False) -> None:
        """A restore in place loses writes, but keeps erasures, their cases and revocations."""
        for order in self.orders.values():
            order.confirmed_by.discard(node)
            if self._deployment.may_hold(node, order.namespace):
                order.copies = max(0, order.copies - 1)
                if not is_restored_in_place:
                    order.erasure_copies = max(0, order.erasure_copies - 1)
                    order.case_holders.discard(node)
                    if not order.case_holders:
                        order.case = None
        for token in self.tokens.values():
            if node in token.nodes and not is_restored_in_place:
                token.revocation_copies = max(0, token.revocation_copies - 1)

    async def check_settled(self) -> None:
        """Call it when the faults have ended and the replicas agree."""
        self.check_disks()
        for namespace in sorted({order.namespace for order in self.orders.values()}):
            orders = [order for order in self.orders.values() if order.namespace == namespace]
            holders = self._running(self._deployment.owners(namespace))
            for node in holders:
                await self._check_listing(node, namespace, orders)
            for order in orders:
                order.copies = len(holders) if order.copies else 0
                order.erasure_copies = len(holders) if order.erasure_copies else 0
                self._note_shared_case(order)
        for token in self.tokens.values():
            if token.revocation_copies:
                await self.check_refused(token, (*token.nodes, *self._session.retired), HEARD_S_MAX)
                token.revocation_copies = len(token.nodes)

    def _running(self, nodes: Iterable[str]) -> list[str]:
        return [node for node in nodes if self._world.machines[node].is_running]

    async def _check_listing(self, node: str, namespace: str, orders: list[Order]) -> None:
        expect = self._session.expect
        page = await self._session.call(node, "list", prefix=namespace, count=1_000)
        listed = Counter(memory["text"] for memory in page["memories"])
        lost = [order.marker for order in orders if order.copies and not listed[order.text]]
        expect("P8", node, "acknowledged orders that are gone", lost, [])
        doubled = [order.marker for order in orders if listed[order.text] > 1]
        expect("P8", node, "orders that are stored twice", doubled, [])
        back = [order.marker for order in orders if order.erasure_copies and listed[order.text]]
        expect("P11", node, "erased orders that are listed", back, [])

    def _markers_on(self, node: str) -> dict[str, str]:
        """The markers in a node's files, free pages included, each with a file that has it."""
        files = self._world.machines[node].home.image()
        return {
            marker.decode(): name
            for name, content in files.items()
            for marker in _MARKER.findall(content or b"")
        }

    def check_disks(self) -> None:
        """No disk has text that it may not hold, or whose erasure it has confirmed."""
        places = {order.marker: order.namespace for order in self.orders.values()}
        for write in self._session.observer.writes.values():
            if write.is_under(RESTRICTED) and (match := _MARKER.search(write.text.encode())):
                places[match[0].decode()] = write.namespace
        for node in (*self._world.names, *self._session.retired) if places else ():
            found = self._markers_on(node)
            may_hold = partial(self._deployment.may_hold, node)
            if forbidden := [marker for marker, place in places.items() if not may_hold(place)]:
                misplaced = [f"{x} in {found[x]}" for x in forbidden if x in found]
                promise = "P7" if node.startswith("acme") else "P15"
                self._session.expect(promise, node, "text on a forbidden disk", misplaced, [])
            returned = [
                f"{order.marker} in {found[order.marker]}"
                for order in self.orders.values()
                if order.erasure_copies and node in order.confirmed_by and order.marker in found
            ]
            self._session.expect("P11", node, "text on a disk after its receipt", returned, [])

    def check_copies(self, node: str, order: Order) -> None:
        """Call it when a write is acknowledged."""
        count = sum(order.marker in self._markers_on(name) for name in self._world.names)
        check = f"copies of an acknowledged order: {order.marker}"
        self._session.expect("P8", node, check, min(count, order.copies), order.copies)

    def check_certificate(
        self, order: Order, certificate: Mapping[str, Any], since_ms: int
    ) -> None:
        """A receipt speaks for the time of its signing, because a disk may be reverted later."""
        world = self._world
        receipts = [receipt for entry in certificate["entries"] for receipt in entry["receipts"]]
        signers = {receipt["node"] for receipt in receipts if receipt["at_ms"] >= since_ms}
        for node in world.running:
            if world.node(node).own.inception.hex() in signers:
                order.confirmed_by.add(node)
        self.check_disks()
        if certificate["is_complete"] and len(signers) == len(receipts):
            left = [node for node in world.names if order.marker in self._markers_on(node)]
            self._session.expect("P11", "", "text despite a complete certificate", left, [])

    async def check_erased_everywhere(self) -> None:
        """Call it on settled nodes."""
        erased = [order.marker for order in self.orders.values() if order.erasure_copies]
        for node in self._world.running if erased else ():
            await self._session.call(node, "compact")
            found = self._markers_on(node)
            left = [f"{marker} in {found[marker]}" for marker in erased if marker in found]
            self._session.expect("P11", node, "erased orders in the files", left, [])

    async def check_refused(self, token: Token, nodes: Iterable[str], within_s: float = 0) -> None:
        async def attempt(node: str) -> str:
            reply = await post(self._world.machines[node], token.secret, "list", {"count": 1})
            return "accepted" if reply.is_ok else ""

        for node in self._running(nodes):
            problem = await attempt(node)
            if problem and within_s:
                problem = await retry(partial(attempt, node), within_s)
            self._session.expect("P4", node, "a revoked token", problem, "")

    async def await_contact(self, node: str, other: str) -> bool:
        """Whether the two nodes have a link, or soon get one. The overlay does not promise it."""
        world = self._world

        def is_linked() -> bool:
            return world.node(other).network.is_connected(world.node(node).own.peer)

        return world.reaches(node, other) and await until(is_linked, 0.1, CONTACT_S_MAX)

    async def check_revocation_spreads(self, token: Token, revoker: str) -> list[str]:
        """Returns the nodes in contact with `revoker`, which must all refuse the token in time."""
        reached = []
        for node in token.nodes:
            if node == revoker or await self.await_contact(revoker, node):
                await self.check_refused(token, [node], EFFECT_S_MAX)
                reached.append(node)
        return reached

    async def check_writes_resume(self, victim: str) -> None:
        """Call it while the failure of `victim` is the only fault."""
        deployment = self._deployment
        namespaces = [PRIVATE_APP]
        has_voters = victim != FOUNDER or deployment.has_voting_pool  # a policy needs its voters
        if self._session.has_residency and has_voters:
            namespaces.append(REGIONAL_APP)
        # A disk that has just recovered still counts as a second fault.
        others = (self._world.node(x).pool for x in self._running(deployment.pool) if x != victim)
        extra_s = STAYS_SLOW_S if any(pool and pool.watchdog.is_slow for pool in others) else 0
        for namespace in namespaces:
            for node in self._running(deployment.issuers):
                if node != victim and deployment.may_write(node, namespace):
                    await self.check_writable(node, namespace, RESUME_S_MAX + extra_s)

    async def check_writable(
        self, node: str, namespace: str = PRIVATE_APP, within_s: float = RESUME_S_MAX
    ) -> None:
        async def attempt() -> str:
            try:
                await self._session.call(node, "remember", text="Resumed", namespace=namespace)
            except HiveError as error:
                return str(error)
            return ""

        problem = await retry(attempt, within_s)
        promise = "C2" if self._deployment.pool else "H1"
        check = f"writes resume in ten seconds: {namespace}"
        self._session.expect(promise, node, check, problem, "")
