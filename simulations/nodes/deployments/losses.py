"""Takes a namespace away from the step's `peer`, forgets a memory there, and gives it back.

Guarantee P11: the peer neither shows nor keeps the forgotten text. Guarantee P7: if a policy or its
own setting excludes the peer, its whole copy is erased. Guarantees P5 and P8: on its return the
peer is used at once, over a slow line, and yet it forks none of its logs and loses no memory.

A stop of sharing is the remaining way to lose a namespace. Sharing scripts have steps for it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

import trio

from hive.errors import HiveError

from ..deployment_shapes import Deployment
from ..pools.templates import await_ready, reconfigure
from ..retirements.templates import set_policy
from ..script import Step
from ..session import Session
from .guarantees import Guarantees, Order, retry
from .surfaces import Surfaces

HOLDER: Final = "bell-1"
ERASING_WAYS: Final = ("regions", "holders", "residency")
HANDOVER_S_MAX: Final = 60
RETURN_S_MAX: Final = 90
DELAY_MS: Final = 100
"""On this line, the peer's clients try several times before its logs can be back."""
RETRY_S: Final = 0.1
KEPT_NUMBER: Final = 10_000
"""Added to the step's number, for the marker of the order that is not forgotten."""
_AUDITED: Final = "audit_reads = true"
"""So that a peer that only reads has a log of its own."""


def possible_losses(deployment: Deployment) -> dict[str, list[tuple[str, str]]]:
    """For each way, the pairs of a node that keeps the namespace and a peer that can lose it.

    A pool's member loses nothing alone, because a pool applies each member's settings to all.
    """
    own = deployment.own_nodes
    peers = [node for node in own if node not in deployment.pool]
    pairs = [(node, peer) for node in own for peer in peers if node != peer]
    apart = [pair for pair in pairs if len(set(map(deployment.region_of, pair))) > 1]
    ways = {
        "regions": apart,
        "holders": [(node, HOLDER) for node in own if deployment.has_partners],
        "residency": apart,
        "peer-residency": apart,
        "interest": pairs,
    }
    return {way: found for way, found in ways.items() if found}


class Losses:
    def __init__(self, session: Session, guarantees: Guarantees) -> None:
        self._session = session
        self._guarantees = guarantees

    async def run(self, step: Step) -> str:
        """Call it on settled nodes."""
        pairs = possible_losses(self._session.deployment).get(step.options["way"], [])
        if (step.node, step.options["peer"]) not in pairs:
            return "skipped"
        await _Loss(self._session, self._guarantees, step).run()
        return "done"


class _Loss:
    def __init__(self, session: Session, guarantees: Guarantees, step: Step) -> None:
        self._session = session
        self._world = session.world
        self._deployment = session.deployment
        self._guarantees = guarantees
        self._node = step.node
        self._peer = step.options["peer"]
        self._way = step.options["way"]
        self._namespace = f"acme/lost/{step.number}"
        self._forgotten = Order(step.number, self._namespace)
        self._kept = Order(KEPT_NUMBER + step.number, self._namespace)
        self._written: list[str] = []
        """The texts that must stay."""
        self._usual: dict[str, dict[str, Any]] = {}
        """The settings that each changed node had before."""

    async def run(self) -> None:
        if self._way in ("regions", "holders"):
            await self._set_policy(includes_peer=True)
        id = await self._remember(self._node, self._forgotten.text)
        await self._remember(self._node, self._kept.text)
        self._written.append(self._kept.text)
        await self._use_peer()
        await self._world.settle()
        self._session.is_calm = False
        await self._take_away()
        await self._forget(id)
        if await self._guarantees.await_contact(self._node, self._peer):
            surfaces = Surfaces(self._session, self._peer, self._forgotten, id)
            await surfaces.check_hidden(f"forgotten text in a lost namespace: {self._way}")
        await self._check_erased("P11", self._forgotten)
        if self._way in ERASING_WAYS:
            await self._check_erased("P7", self._kept)
        self._world.set_line(self._peer, delay_ms=DELAY_MS)
        await self._give_back()
        self._world.set_line(self._peer)
        await self._check_returned()

    async def _remember(self, node: str, text: str) -> str:
        result = await self._session.call(node, "remember", text=text, namespace=self._namespace)
        return str(result["id"])

    async def _texts(self, node: str) -> list[str]:
        page = await self._session.call(node, "list", prefix=self._namespace)
        return sorted(memory["text"] for memory in page["memories"])

    async def _use_peer(self) -> None:
        """Its clients read, and write if they may, as soon as the peer lets them."""

        async def read() -> bool:
            return self._kept.text in await self._texts(self._peer)

        async def write() -> bool:
            text = f"Note {len(self._written)} of the peer"
            await self._remember(self._peer, text)
            self._written.append(text)
            return True

        async with trio.open_nursery() as clients:
            for call in (read,) if self._way == "holders" else (read, write):
                clients.start_soon(self._insist, self._peer, call)

    async def _insist(self, node: str, call: Callable[[], Awaitable[bool]]) -> None:
        deadline = trio.current_time() + RETURN_S_MAX
        problem = "no answer"
        while problem and trio.current_time() < deadline:
            try:
                problem = "" if await call() else "the memory is missing"
            except HiveError as error:
                problem = str(error)
            await trio.sleep(RETRY_S)
            self._check_no_fork()
        self._session.expect("H1", node, f"a namespace is usable: {self._way}", problem, "")

    async def _forget(self, id: str) -> None:
        async def forget() -> bool:
            await self._session.call(self._node, "forget", ids=[id])
            return True

        await self._insist(self._node, forget)

    def _regions(self, *, includes_peer: bool) -> list[str]:
        regions = set(map(self._deployment.region_of, self._deployment.own_nodes))
        if not includes_peer:
            regions.remove(self._deployment.region_of(self._peer))
        return sorted(regions)

    async def _set_policy(self, *, includes_peer: bool) -> None:
        rules = [_AUDITED]
        if self._way != "holders":
            rules += [f"regions = {self._regions(includes_peer=includes_peer)}"]
        elif includes_peer:
            rules += ['holders = ["bell"]', 'readers = ["bell"]']
        await set_policy(self._world, self._namespace, "\n".join(rules))

    async def _configure(self, node: str, settings: dict[str, Any]) -> None:
        await reconfigure(self._world, node, **settings)
        await await_ready(self._world, self._deployment.pool)

    async def _change(self, node: str, **settings: Any) -> None:
        current = self._world.node(node).settings
        self._usual[node] = {name: getattr(current, name) for name in settings}
        await self._configure(node, settings)

    async def _take_away(self) -> None:
        if self._way in ("regions", "holders"):
            await self._set_policy(includes_peer=False)
        elif self._way == "interest":
            await self._change(self._peer, interest=("commons/elsewhere",), strict_interest=True)
        else:
            rule = f"{self._namespace}={'+'.join(self._regions(includes_peer=False))}"
            for node in self._deployment.own_nodes:
                if node != self._peer or self._way == "residency":
                    rules = (*self._world.node(node).settings.residency, rule)
                    await self._change(node, residency=rules)

    async def _give_back(self) -> None:
        """The peer's own setting changes first, while its peers still refuse it.

        Writes keep the regions of a `residency` setting, and only a policy can widen those.
        """
        if self._peer in self._usual:
            await self._configure(self._peer, self._usual.pop(self._peer))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._use_peer)
            for node, settings in self._usual.items():
                await self._configure(node, settings)
            if self._way != "interest":
                await self._set_policy(includes_peer=True)

    async def _check_erased(self, promise: str, order: Order) -> None:
        async def files() -> str:
            await self._session.call(self._peer, "compact")
            return ", ".join(self._world.files_containing(self._peer, order.marker))

        left = await retry(files, HANDOVER_S_MAX)
        check = f"text on the disk of a node that lost its namespace: {self._way}"
        self._session.expect(promise, self._peer, check, left, "")

    async def _check_returned(self) -> None:
        async def difference(node: str) -> str:
            texts = await self._texts(node)
            return "" if texts == sorted(self._written) else str(texts)

        for node in (self._node, self._peer):
            problem = await retry(partial(difference, node), RETURN_S_MAX)
            self._check_no_fork()
            check = f"memories after a namespace returned: {self._way}"
            self._session.expect("P8", node, check, problem, "")
        await self._world.settle()
        self._check_no_fork()

    def _check_no_fork(self) -> None:
        """It reads the stores, because a node with a forked read log refuses the call `log`."""
        for node in self._world.running:
            history = self._world.node(node).history
            forks = (*history.forks(), *history.healed_forks())
            if count := sum(fork.first.header.namespace == self._namespace for fork in forks):
                self._session.expect("P5", node, "forks after a namespace returned", count, 0)
