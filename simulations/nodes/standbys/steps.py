"""Changes an organisation's state at its first node and a standby, and then destroys one of them.

Guarantee S1: after a quiet period, every credential, listing and certificate is the same at the
survivor, and nothing that was revoked, stopped or erased has returned.

Each shared item of the inventory must name kinds that the nodes exchange and that a topic checks.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from hive.errors import HiveError, NotFound
from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.items import Scope
from hive.node.standbys.index import hash_of

from .. import homes
from ..copies import Copies, await_exchange
from ..script import FOUNDER, Step
from ..session import Session
from .topics import TOPICS, WITHOUT_TOPIC, Invites

STATE_VERBS: Final = ("state-add", "state-end", "disturb", "destroy")


def unchecked_items() -> list[str]:
    checked = {*WITHOUT_TOPIC, *(kind for topic in TOPICS.values() for kind in topic.kinds)}
    shared = (item for item in INVENTORY if item.scope is Scope.SHARED)
    return [item.contents for item in shared if not (item.kinds and checked >= set(item.kinds))]


class SharedState:
    def __init__(self, session: Session, settle: Callable[[], Awaitable[None]]) -> None:
        self._settle = settle
        self._issuers = session.deployment.issuers
        self._victim: str | None = None
        self._session = session
        self._world = session.world
        self._topics = {name: topic(session) for name, topic in TOPICS.items()}
        self._live: list[tuple[str, str]] = []
        """The topic and the name of each addition that has not been ended."""
        self._ended: list[tuple[str, str]] = []
        self._copies = Copies(session, self._issuers)
        """Of each name's last change."""
        self._makers: dict[str, str] = {}
        self._unsettled: set[str] = set()
        """What was added since the last quiet period, and may be on one disk only."""
        self._may_be_lost: set[str] = set()

    async def run(self, step: Step) -> str:
        if step.node not in self._issuers:
            return "skipped"
        if step.verb == "destroy":
            self._victim = step.node
        elif step.verb == "disturb":
            await self._disturb(step.node, step.options["how"])
        else:
            await self._change(step)
        return "done"

    async def prepare(self) -> None:
        """Makes the backups for `disturb`, and plans to destroy the first node."""
        self._victim = FOUNDER
        for node in self._issuers:
            await homes.back_up(self._world.machines[node])

    def note_lost_disk(self, node: str) -> None:
        self._copies.note_lost_disk(node)
        self._live = [pair for pair in self._live if not self._copies.is_lost(pair[1])]
        self._ended = [pair for pair in self._ended if not self._copies.is_lost(pair[1])]

    def end_invites_of(self, node: str) -> None:
        """A node that starts on a new disk cancels its open invites and requests everywhere."""
        for topic, name in list(self._live):
            if self._makers[name] == node and isinstance(self._topics[topic], Invites):
                self._live.remove((topic, name))
                self._ended.append((topic, name))

    def note_restore(self, node: str) -> None:
        """A restore in place keeps the state, but not invites or the memories that no peer has."""
        for topic, name in self._live:
            if self._topics[topic].is_reverted_by_restore and self._copies.is_only_at(name, node):
                self._may_be_lost.add(name)

    async def note_settled(self) -> None:
        await self._copies.note_settled()

    def _end_expired(self) -> None:
        for topic, name in list(self._live):
            if self._topics[topic].has_expired(name):
                self._live.remove((topic, name))
                self._ended.append((topic, name))

    async def conclude(self) -> None:
        """Call it on settled nodes. After a step `destroy`, that node stays down."""
        if not (self._makers or self._victim):
            return
        expect = self._session.expect
        expect("S1", "", "shared items without a check", unchecked_items(), [])
        others = [node for node in self._issuers if node != self._victim]
        survivor = others[-1] if others else FOUNDER
        await self._quiesce()
        if self._victim and others:
            await self._destroy(self._victim, survivor)
        self._end_expired()
        kept = [pair for pair in self._live if pair[1] not in self._may_be_lost]
        for topic, name in (*kept, *self._ended):
            is_live = await self._topics[topic].is_live(survivor, name)
            expect("S1", survivor, f"{topic} is live: {name}", is_live, (topic, name) in kept)

    async def _change(self, step: Step) -> None:
        """A step for a node that is down runs at the other."""
        running = [node for node in (step.node, *self._issuers) if self._session.is_serving(node)]
        node = next(iter(running), step.node)
        await self._world.restart(node)
        self._end_expired()
        topic = step.options["topic"]
        try:
            if step.verb == "state-add":
                await self._add(node, topic, f"zs{step.number:04}sz")
            elif oldest := next((pair for pair in self._live if pair[0] == topic), None):
                await self._end(node, *oldest)
        except HiveError:
            if self._session.is_calm:
                raise
            self._session.report.counts["refused under a fault"] += 1
        await self._world.advance(0.2)

    async def _add(self, node: str, topic: str, name: str) -> None:
        await self._topics[topic].add(node, name)
        self._live.append((topic, name))
        self._makers[name] = node
        self._copies.note_change(name, node)
        self._unsettled.add(name)
        self._session.report.counts[f"added {topic}"] += 1

    async def _end(self, node: str, topic: str, name: str) -> None:
        self._live.remove((topic, name))  # after any other error, either result is right
        try:
            await self._topics[topic].end(node, name)
        except NotFound:
            self._live.append((topic, name))
            if name not in self._may_be_lost:
                raise
        else:
            self._ended.append((topic, name))
            self._copies.note_change(name, node)
            self._session.report.counts[f"ended {topic}"] += 1

    async def _disturb(self, node: str, how: str) -> None:
        if how == "heal":
            await self._quiesce()
        elif how == "backup":
            await self._world.restart(node)
            await homes.back_up(self._world.machines[node])
        else:
            await self._fault(node, how)

    async def _fault(self, node: str, how: str) -> None:
        self._session.note_fault(how)
        self._session.is_calm = False
        if how == "partition":
            self._world.partition(node)
        elif how == "crash":
            await self._world.crash(node)
        else:
            await self._restore(node, is_in_place=how == "restore")

    async def _restore(self, node: str, *, is_in_place: bool) -> None:
        world = self._world
        machine = world.machines[node]
        await world.restart(node)
        if not homes.backup_folder(machine).exists():
            await homes.back_up(machine)
        identity = world.node(node).own.inception.hex()
        if is_in_place:  # it drops the memories that no peer has
            made_there = [pair for pair in self._live if self._makers[pair[1]] == node]
            memories = {name for topic, name in made_there if topic == "subject"}
            self._may_be_lost |= memories & self._unsettled
            await homes.restore_original(machine)
        else:
            await self._quiesce()
            await homes.lose_disk(machine)
            self.end_invites_of(node)
        await world.settle()
        await self._session.call(node, "revoke", name=identity, reason="retired", wait_s=1)
        await self._quiesce()
        await homes.back_up(machine)

    async def _quiesce(self) -> None:
        await self._settle()
        await self._world.advance(1)
        await await_exchange(self._session, self._issuers)
        self._unsettled.clear()

    async def _destroy(self, victim: str, survivor: str) -> None:
        expect = self._session.expect
        for kind in (kind for item in INVENTORY for kind in item.kinds):
            rows = [self._rows(node, kind) for node in (survivor, victim)]
            expect("S1", survivor, f"rows of {kind}", *rows)
        for node in self._issuers:  # a holder signs receipts only after its next erasure pass
            await self._session.call(node, "compact")
        before = {name: await topic.listing(victim) for name, topic in self._topics.items()}
        await self._world.crash(victim)
        self._session.note_fault("destroy")
        for topic, listing in before.items():
            found = await self._topics[topic].listing(survivor)
            expect("S1", survivor, f"listing of {topic}", found, listing)

    def _rows(self, node: str, kind: str) -> list[str]:
        rows = self._world.node(node).standbys.kinds[kind].rows()
        return sorted(f"{row.key!r} {hash_of(row).hex()}" for row in rows)
