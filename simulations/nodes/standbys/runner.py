"""Changes an organisation's state at its first node and a standby, and then destroys one of them.

Guarantee S1: after a quiet period, every credential, listing and certificate is the same at the
survivor, and nothing that was revoked, stopped or erased has returned.

Each shared item of the inventory must name kinds that the nodes exchange and that a topic checks.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.errors import HiveError, NotFound
from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.items import Scope
from hive.node.standbys.index import hash_of
from hive.node.standbys.remote import PULL_INTERVAL_S

from .. import homes, operators
from ..runner import run_checked
from ..script import BACKED_UP, FOUNDER, Step
from ..session import Report, Session
from ..world import World
from .generator import ISSUERS
from .topics import TOPICS, WITHOUT_TOPIC, Invites

QUIET_S: Final = PULL_INTERVAL_S + 5


def run_standbys(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: _Runner(session).run(script), _set_up)


async def _set_up(world: World) -> None:
    """A restored node does not vote, so a partner becomes the voter."""
    drafted = await world.call(FOUNDER, "governance_draft", action="voters", voters=["bell/bell-1"])
    await world.call(FOUNDER, "governance_apply", charter=drafted["charter"])
    await add_standby(world)


async def add_standby(world: World) -> None:
    await operators.promote(world.machines[FOUNDER], world.machines[BACKED_UP])
    await world.settle()
    await world.node(FOUNDER).standbys.catch_up()


def unchecked_items() -> list[str]:
    checked = {*WITHOUT_TOPIC, *(kind for topic in TOPICS.values() for kind in topic.kinds)}
    shared = (item for item in INVENTORY if item.scope is Scope.SHARED)
    return [item.contents for item in shared if not (item.kinds and checked >= set(item.kinds))]


class _Runner:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._world = session.world
        self._topics = {name: topic(session) for name, topic in TOPICS.items()}
        self._live: list[tuple[str, str]] = []
        """The topic and the name of each addition that has not been ended."""
        self._ended: list[tuple[str, str]] = []
        self._makers: dict[str, str] = {}
        self._unsettled: set[str] = set()
        """What was added since the last quiet period, and may be on one disk only."""
        self._may_be_lost: set[str] = set()

    async def run(self, script: Iterable[Step]) -> None:
        session = self._session
        session.expect("S1", "", "shared items without a check", unchecked_items(), [])
        for node in ISSUERS:
            await homes.back_up(self._world.machines[node])
        victim = FOUNDER
        for step in (step for step in script if step.node in ISSUERS):
            session.report.counts["steps"] += 1
            if step.verb == "destroy":
                victim = step.node
            elif step.verb == "disturb":
                await self._disturb(step.node, step.options["how"])
            elif "topic" in step.options:
                await self._change(step)
        await self._destroy(victim)

    async def _change(self, step: Step) -> None:
        """A step for a node that is down runs at the other."""
        running = [node for node in (step.node, *ISSUERS) if node in self._world.running]
        node = next(iter(running), step.node)
        await self._world.restart(node)
        topic = step.options["topic"]
        try:
            if step.verb == "state-add":
                await self._add(node, topic, f"zq{step.number:04}qz")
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
        identity = world.node(node).own.inception.hex()
        made_there = [pair for pair in self._live if self._makers[pair[1]] == node]
        if is_in_place:  # it drops the memories that no peer has
            memories = {name for topic, name in made_there if topic == "subject"}
            self._may_be_lost |= memories & self._unsettled
            await homes.restore_original(machine)
        else:
            await self._quiesce()
            await homes.lose_disk(machine)
            for topic, name in made_there:
                if isinstance(self._topics[topic], Invites):
                    self._live.remove((topic, name))
                    self._ended.append((topic, name))
        await world.settle()
        await self._session.call(node, "revoke", name=identity, reason="retired", wait_s=1)
        await self._quiesce()
        await homes.back_up(machine)

    async def _quiesce(self) -> None:
        await self._world.settle()
        await self._world.advance(QUIET_S)
        self._unsettled.clear()
        self._session.is_calm = True

    async def _destroy(self, victim: str) -> None:
        expect = self._session.expect
        (survivor,) = (node for node in ISSUERS if node != victim)
        await self._quiesce()
        for kind in (kind for item in INVENTORY for kind in item.kinds):
            rows = [self._rows(node, kind) for node in (survivor, victim)]
            expect("S1", survivor, f"rows of {kind}", *rows)
        for node in ISSUERS:  # a holder signs receipts only after its next erasure pass
            await self._session.call(node, "compact")
        before = {name: await topic.listing(victim) for name, topic in self._topics.items()}
        await self._world.crash(victim)
        await self._world.remove(victim)
        self._session.note_fault("destroy")
        for topic, listing in before.items():
            found = await self._topics[topic].listing(survivor)
            expect("S1", survivor, f"listing of {topic}", found, listing)
        kept = [pair for pair in self._live if pair[1] not in self._may_be_lost]
        for topic, name in (*kept, *self._ended):
            is_live = await self._topics[topic].is_live(survivor, name)
            expect("S1", survivor, f"{topic} is live: {name}", is_live, (topic, name) in kept)

    def _rows(self, node: str, kind: str) -> list[str]:
        rows = self._world.node(node).standbys.kinds[kind].rows()
        return sorted(f"{row.key!r} {hash_of(row).hex()}" for row in rows)
