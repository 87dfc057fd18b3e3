"""Outages and routine changes of a settled deployment. A pool has concurrent clients meanwhile.

Guarantee C2: a pool's writes and claims are linearizable, a read sees all that was acknowledged
before it, and a feed skips nothing. A restart, a changed setting and a key rotation fail no call.
A write that failed with its primary takes effect before the next primary serves, or never.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import trio

from hive.errors import HiveError
from hive.node.monitoring import health
from hive.node.monitoring.federation.recovery import unconfirmed_members
from hive.trust.identity.clones import clones_in

from .. import operators
from ..pools.templates import await_ready, primary_of, reconfigure
from ..script import FOUNDER, Step
from ..session import Session
from .faults import DISK_OUTAGES, strike, victim_of
from .guarantees import PRIVATE_APP, RESUME_S_MAX, Guarantees, retry
from .pool_clients import GUARANTEE, Clients

BEAT_S: Final = 1
"""Calls and faults start just after a multiple of this interval, so that they overlap."""
CALLS_PER_BEAT: Final = 3
ROTATION_S: Final = 3


async def _next_beat() -> None:
    await trio.sleep(BEAT_S - trio.current_time() % BEAT_S + 0.001)


class Disruptions:
    def __init__(self, session: Session, guarantees: Guarantees) -> None:
        self._session = session
        self._world = session.world
        self._pool = session.deployment.pool
        self._guarantees = guarantees
        self._stream = session.world.stream("disruptions")
        self._clients: dict[int, Clients] = {}
        """By the number of the last step that used them. Consecutive steps share one history."""
        self._has_rotated = False
        self._invited: set[bytes] = set()
        """The restored standbys that the operator has invited again."""

    async def run(self, step: Step) -> None:
        if step.verb == "rotate-issuer" and self._pool:  # a member without the key stops serving
            self._has_rotated = True
            await self.invite_restored_standbys()
        if self._pool:
            await self._run_with_clients(step)
        else:
            await self._act(step)
        self._session.is_calm = False

    async def rotate_unsettled(self, step: Step) -> str:
        """Rotates the issuer key at the first node, while another has a fault. All faults go on."""
        session = self._session
        victim = session.deployment.own_nodes[-1] if step.node == FOUNDER else step.node
        was_calm = session.is_calm
        await self._world.restart(FOUNDER)
        if victim != FOUNDER:
            await strike(session, victim, step.options["amid"])
        session.is_calm = False
        try:
            await self._rotate_key()
        except HiveError:
            if was_calm:
                raise
            return "unavailable"
        session.note_fault(step.verb)
        return "done"

    async def invite_restored_standbys(self) -> None:
        """Follows `hive doctor` once the key has changed.

        A restored node has a new identity, which needs an invite. So does a standby whose invite
        the first node has lost in a revert.
        """
        if not self._has_rotated:
            return
        world = self._world
        first = world.node(FOUNDER)
        restored = {record.inception for record in clones_in(first.trust, first.own.org)}
        for node in self._session.deployment.issuers[1:]:
            identity = world.node(node).own.inception
            if identity in restored - self._invited or await self._lost_its_inviter(node):
                self._invited.add(identity)
                if unconfirmed_members(first)[0]:
                    await self._session.call(FOUNDER, "confirm_revocations")
                await operators.promote(world.machines[FOUNDER], world.machines[node])
                await world.settle()

    async def _lost_its_inviter(self, node: str) -> bool:
        if not self._world.node(FOUNDER).projects.reverted_ms:
            return False
        findings = (await self._session.call(node, "doctor"))["findings"]
        return any(finding["code"] == "issuer_rotated" for finding in findings)

    async def _run_with_clients(self, step: Step) -> None:
        world = self._world
        await await_ready(world, self._pool)
        clients = self._clients.pop(step.number - 1, None)
        clients = clients or Clients(self._session, self._stream, f"acme/{step.number}/app")
        self._clients[step.number] = clients
        await clients.begin()
        is_over = trio.Event()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._start_calls, clients, nursery, is_over)
            nursery.start_soon(self._watch, clients, is_over)
            await _next_beat()
            await trio.sleep(BEAT_S + int(step.options.get("ms", 0)) / 1_000)
            await self._start_doubtful_write(clients, nursery)
            await self._act(step)
            world.heal()
            for node in self._pool:
                world.repair_disk(node)
                await world.restart(node)
            await await_ready(world, self._pool)
            is_over.set()
        if step.options.get("outage", "stop") == "stop" and step.options.get("victim") != "both":
            check = f"calls that failed in a routine change: {step.verb}"
            self._session.expect(GUARANTEE, "", check, clients.failures, [])
        await world.advance(BEAT_S)  # for the writes that only a returned node has
        await clients.check()

    async def _start_doubtful_write(self, clients: Clients, nursery: trio.Nursery) -> None:
        """Starts a write at the primary just before the fault."""
        primary = primary_of(self._world) or FOUNDER
        (other,) = self._stream.sample([node for node in self._pool if node != primary], 1)
        writes = (clients.write_and_repeat, clients.put_or_retract)
        nursery.start_soon(self._stream.sample(writes, 1)[0], primary, other)
        await trio.sleep(self._stream.sample((0, 0, 0.002, 0.01), 1)[0])

    async def _start_calls(
        self, clients: Clients, nursery: trio.Nursery, is_over: trio.Event
    ) -> None:
        while not is_over.is_set():
            await _next_beat()
            for _ in range(CALLS_PER_BEAT):
                nursery.start_soon(clients.act)
                await trio.sleep(self._stream.below(8) / 1_000)

    async def _watch(self, clients: Clients, is_over: trio.Event) -> None:
        while not is_over.is_set():
            await _next_beat()
            with suppress(HiveError):  # the final check needs the cursor to work
                await clients.follow_feed()

    async def _act(self, step: Step) -> None:
        if step.verb == "disrupt":
            await self._disrupt(step)
            return
        self._session.note_fault(step.verb)
        await (self._rotate_issuer() if step.verb == "rotate-issuer" else self._roll_setting(step))

    async def _rotate_key(self) -> None:
        """The other nodes may later be reverted to a time before it."""
        self._has_rotated = True
        await self._session.call(FOUNDER, "org_rotate", key="issuer")
        await self._world.snapshot(FOUNDER)  # an older image lacks the key that it has made
        self._session.touch_held(FOUNDER, "rotate")

    async def _rotate_issuer(self) -> None:
        await self._rotate_key()
        await self._world.advance(ROTATION_S)
        for node in self._session.deployment.issuers:
            await self._guarantees.check_writable(node)

    async def _roll_setting(self, step: Step) -> None:
        """A `residency` rule covers namespaces in use, and allows all of acme's regions."""
        deployment = self._session.deployment
        nodes = deployment.issuers
        settings: dict[str, tuple[str, ...]] = {"retention": (f"acme/chat={30 + step.number}",)}
        if "rule" in step.options:
            nodes = deployment.own_nodes
            regions = "+".join(sorted(set(map(deployment.region_of, nodes))))
            prefixes = PRIVATE_APP, f"acme/{step.number}"
            settings = {"residency": tuple(f"{prefix}={regions}" for prefix in prefixes)}
        for node in self._stream.sample(nodes, len(nodes)):
            if "rule" in step.options:
                await self._guarantees.check_writable(node)
            await reconfigure(self._world, node, **settings)
            await await_ready(self._world, self._pool)
        for node in deployment.own_nodes:
            await self._world.snapshot(node)  # an older image has the former setting

    async def _disrupt(self, step: Step) -> None:
        session = self._session
        outage = step.options["outage"]
        role = step.options["victim"]
        roles = ("follower", "primary") if role == "both" else (role,)
        victims = list(dict.fromkeys(victim_of(session, step.node, role) for role in roles))
        others = [node for node in session.deployment.nodes if node not in victims]
        ends_s = trio.current_time() + int(step.options["seconds"])
        for node in victims:
            if outage != "cut":
                await strike(session, node, outage, step.options.get("files", ""))
            elif others:
                session.note_fault("partition")
                self._world.cut(node, others[0])
        must_survive = len(victims) == 1 and outage != "cut" and self._stream.below(4) > 0
        if must_survive:  # the other outages may end before a failover does
            await self._guarantees.check_writes_resume(victims[0])
        await trio.sleep_until(ends_s)
        if must_survive:  # a lease may have run out meanwhile
            await self._guarantees.check_writes_resume(victims[0])
            if outage in DISK_OUTAGES and victims[0] in self._pool:
                await self._check_unready(victims[0])
        if victims[1:] and outage == "crash":  # the majority that may lack the newest writes
            await self._world.restart(victims[0])
            await await_ready(self._world, [victims[0], others[0]])

    async def _check_unready(self, node: str) -> None:
        async def probe() -> str:
            return "ready" if health.is_ready(self._world.node(node)) else ""

        problem = await retry(probe, RESUME_S_MAX)
        self._session.expect(GUARANTEE, node, "the probe of a sick node", problem, "")
