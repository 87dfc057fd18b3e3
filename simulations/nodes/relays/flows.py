"""What operators do across NATs. Each flow can be repeated after a failure, as its commands can."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

import trio

from hive.errors import TransportError
from hive.federation.requests import PENDING
from hive.node.concurrency.waiting import until
from hive.node.issuer.enrolment import join

from .. import operators
from ..machine import Machine
from ..script import FOUNDER
from ..world import World

RELAY: Final = "bell-1"
SPONSOR: Final = "cora-1"
SECOND_NODE: Final = "acme-2"
HIDDEN: Final = (FOUNDER, SECOND_NODE, SPONSOR)
RENEWAL_WAIT_S: Final = 150


class Flow:
    """`number` makes its names and terms differ from those of the run's other flows."""

    def __init__(self, world: World, number: int) -> None:
        self.world = world
        self.number = number

    async def prepare(self) -> None:
        """The steps that are not repeated."""

    async def attempt(self) -> None:
        """Raises `HiveError`."""
        raise NotImplementedError

    async def is_done(self) -> bool:
        """Whether the result is in force, exactly once."""
        raise NotImplementedError

    async def _orgs(self, name: str) -> list[dict[str, Any]]:
        listed = (await self.world.call(RELAY, "org_list"))["organisations"]
        return [org for org in listed if org["name"] == name]

    async def _hidden_machine(self, name: str) -> Machine:
        """It counts as a node of the world only once it has a home."""
        machine = self.world.add(name)
        await self.world.hide(name)
        await self.world.remove(name)
        return machine

    async def _start(self, machine: Machine) -> None:
        await operators.first_start(machine)
        self.world.names += (machine.name,)


class Join(Flow):
    """A member invites an organisation, and the root holder approves."""

    async def prepare(self) -> None:
        self.org = f"guest{self.number}"
        self.machine = await self._hidden_machine(f"{self.org}-1")
        self.invited = await self.world.call(SPONSOR, "org_invite", name=self.org)
        self.joining = operators.org_join(self.machine, self.invited["invite"])

    async def attempt(self) -> None:
        if (await self.joining.ask()).state == PENDING:
            fingerprint = self.joining.fingerprint
            await self.world.call(FOUNDER, "org_approve", name=self.org, fingerprint=fingerprint)
        self.joining.finish(await self.joining.ask())
        await self._start(self.machine)

    async def is_done(self) -> bool:
        return len(await self._orgs(self.org)) == 1 and self.machine.is_running


class Enrol(Flow):
    """An issuer invites a further node."""

    async def prepare(self) -> None:
        self.machine = await self._hidden_machine(f"cora-{self.number + 1}")
        self.invited = await self.world.call(SPONSOR, "invite", name=self.machine.name, writer=True)

    async def attempt(self) -> None:
        enrol = partial(join, listen=self.machine.listen, run=trio.from_thread.run)
        await trio.to_thread.run_sync(enrol, self.machine.home.path, self.invited["invite"])
        await self._start(self.machine)

    async def is_done(self) -> bool:
        records = self.world.node(SPONSOR).trust.named(self.machine.name, self.world.now_ms)
        return len({signed.record.inception for signed in records}) == 1


class Grant(Flow):
    """A member asks for a right, as for a second project, and the root holder approves."""

    async def attempt(self) -> None:
        call = self.world.call
        asked = await call(SPONSOR, "org_grant", name="cora", assertions=[f"right{self.number}"])
        if asked["state"] == PENDING:
            await call(FOUNDER, "org_approve", name="cora", fingerprint=asked["fingerprint"])

    async def is_done(self) -> bool:
        (org,) = await self._orgs("cora")
        return f"right{self.number}" in org["assertions"]


class Holders(Flow):
    """The member joins the root's holders, or leaves them."""

    threshold = 1

    async def prepare(self) -> None:
        self.holders = ["acme"] if "cora" in await self._holders() else ["acme", "cora"]

    async def attempt(self) -> None:
        if await self.is_done():
            return
        call = self.world.call
        request = await call(SPONSOR, "org_holders", holders=self.holders, threshold=self.threshold)
        while request["state"] == PENDING:
            voter = f"{request['waiting_for'][0]}-1"
            fingerprint = request["fingerprint"]
            request = await call(voter, "org_approve", name="root", fingerprint=fingerprint)

    async def is_done(self) -> bool:
        return await self._holders() == self.holders

    async def _holders(self) -> list[str]:
        return sorted((await self.world.call(RELAY, "org_list"))["holders"])


class Renew(Flow):
    """All machines sleep until their records have expired. The second node needs its issuer."""

    async def prepare(self) -> None:
        await self.world.stop(SECOND_NODE)
        await self.world.jump(2)

    async def attempt(self) -> None:
        await self.world.restart(SECOND_NODE)
        if not await until(self._is_valid, 1, RENEWAL_WAIT_S):
            raise TransportError("the record was not renewed", hint="end the fault")

    async def is_done(self) -> bool:
        return self._is_valid()

    def _is_valid(self) -> bool:
        node = self.world.node(SECOND_NODE)
        return node.records.member_chain(node.own.record) is not None


FLOWS: Final[dict[str, type[Flow]]] = {
    "join": Join,
    "enrol": Enrol,
    "grant": Grant,
    "holders": Holders,
    "renew": Renew,
}
