"""Operators' procedures, at awkward moments or with their steps in any order.

One that enrols a further node has retired it by its end.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from hive.errors import Refused, StateError, TransportError
from hive.memory.namespaces import COMMONS
from hive.node.home import ISSUER

from .. import homes, operators
from ..script import Step
from ..session import Session
from .script import ISSUERS

EXCHANGE_S: Final = 8
"""Enough for a node that has started to connect and reconcile."""
AHEAD_DAYS: Final = 0.1
FAR_REGION: Final = "far"


class Procedure:
    def __init__(self, session: Session, step: Step) -> None:
        self._session = session
        self._world = session.world
        self._step = step
        self._issuer = step.node
        self._name = f"{step.org}-{100 + step.number}"
        self._person = f"customer{step.number:04}"
        self._texts: list[str] = []

    async def recover(self) -> None:
        """A node loses its disk. One write is only in its backup, and one only at a partner that is
        away. Both must return, whichever of the three steps comes first (P17)."""
        world = self._world
        name = self._name
        partner = next(issuer for issuer in reversed(ISSUERS) if issuer != self._issuer)
        await self._enrol()
        if self._step.options["lost"] == "standby":
            await self._give_issuer_key()
        former = self._identity()
        machine = world.machines[name]
        others = [node for node in world.running if node not in (name, partner)]
        for node in others:  # a partition would deliver its buffered frames when it ends
            await world.stop(node)
        await self._write(name, self._step.org)
        await homes.back_up(machine)
        await self._write(name, COMMONS, durability="quorum:2")
        await world.crash(partner)
        await world.crash(name)
        for node in others:
            await world.restart(node)
        for action in self._step.options["order"].split("-"):
            if action == "retire":
                await self._retire(former, keep=[self._identity()] if machine.is_running else [])
            elif action == "restore":
                await homes.lose_disk(machine)
                await world.restart(name)
                with suppress(
                    Refused, StateError
                ):  # it has no identity, or no freshness statement yet
                    await self._write(name, self._step.org)
            else:
                await world.restart(partner)
            await world.advance(EXCHANGE_S)
        if name in world.members:
            await world.settle()
            await self._remove()
        else:  # it was retired first, so another node must read its store
            await world.remove(name)
            await self._session.call(self._issuer, "repair", backup=str(machine.home.store))
        await self._expect_all_writes()

    async def recover_in_place(self) -> None:
        """A node is reverted to a snapshot, or resumes its writes after its clock was ahead. One
        write is only on its disk, and one has reached only a partner that is away (P17)."""
        world = self._world
        name = self._name
        partner = next(issuer for issuer in reversed(ISSUERS) if issuer != self._issuer)
        is_revert = self._step.options["method"] == "revert"
        await self._enrol()
        if not is_revert:  # only an issuer can write while its clock contradicts all others
            await self._give_issuer_key()
        former = self._identity()
        machine = world.machines[name]
        others = [node for node in world.running if node not in (name, partner)]
        for node in others:
            await world.stop(node)
        await self._write(name, self._step.org)
        await world.snapshot(name)
        await self._write(name, COMMONS, durability="quorum:2")
        await world.crash(partner)
        if not is_revert:
            await machine.set_clock(AHEAD_DAYS, restart=True)
            await self._write(name, self._step.org)
        await world.crash(name)
        machine.clock.error_us = 0
        for node in others:
            await world.restart(node)
        for action in self._step.options["order"].split("-"):
            if action == "retire":
                is_replaced = machine.is_running and self._identity() != former
                await self._retire(former, keep=[self._identity()] if is_replaced else [])
            elif action == "restore":
                await (world.revert(name) if is_revert else self._resume_writes())
                with suppress(Refused, StateError):  # it may have been retired
                    await self._write(name, COMMONS)
            else:
                await world.restart(partner)
            await world.advance(EXCHANGE_S)
        if name in world.members:
            await self._session.call(name, "cut_off_restore", all=True)
            await self._expect_all_writes()
            await self._remove()
            return
        await world.remove(name)
        if not is_revert:  # no other node accepts a write before its date
            await world.jump(AHEAD_DAYS)
            await world.settle()
        await self._session.call(self._issuer, "repair", backup=str(machine.home.store))
        await self._expect_all_writes()

    async def _resume_writes(self) -> None:
        for _ in range(2):  # a repeat must change nothing
            with suppress(TransportError):  # a retired node gets no new identity
                await self._world.machines[self._name].call_stopped("resume_writes", None, {})
        await self._world.restart(self._name)

    async def reset_log(self) -> None:
        """The only voter loses its disk, and its backup lacks a policy. The writes under that
        policy must replicate, also if the log is reset before their holders return (P17)."""
        world = self._world
        call = self._session.call
        voter = self._issuer
        namespace = f"{self._step.org}/ruled{self._step.number}"
        former = world.node(voter).own.inception.hex()
        await homes.back_up(world.machines[voter])
        source = f'namespace = "{namespace}"\ndurability = "quorum:2"'
        await call(voter, "policy_propose", source=source, approve=True)
        await world.settle()
        for node in world.members:
            if world.org_of(node) == self._step.org:
                await self._write(node, namespace)
        others = [node for node in world.running if node != voter]
        for node in others:
            await world.stop(node)
        await homes.lose_disk(world.machines[voter])
        await world.restart(voter)
        for action in self._step.options["order"].split("-"):
            if action == "retire":
                await self._retire(former)
            elif action == "restore":
                drafted = await call(voter, "governance_draft", action="reset")
                await call(voter, "governance_apply", charter=drafted["charter"])
            else:
                for node in others:
                    await world.restart(node)
            await world.advance(EXCHANGE_S)
        await self._expect_all_writes()

    async def _expect_all_writes(self) -> None:
        await self._world.settle()
        await self._world.advance(EXCHANGE_S)
        await self._session.call(self._issuer, "cut_off_restore", all=True)
        found = await self._readable(self._issuer)
        self._session.expect("P17", self._issuer, "writes after a recovery", found, self._texts)

    async def erase_unseen(self) -> None:
        """A node erases a person, of whom it lacks a memory because of its region or an outage.
        The certificate must be incomplete, until a node that has the memory repeats it (P11)."""
        world = self._world
        namespace = f"{self._step.org}/near{self._step.number}"
        is_far = self._step.options["cause"] == "region"
        await self._enrol(FAR_REGION if is_far else "")
        if is_far:
            source = f'namespace = "{namespace}"\nregions = ["local"]'
            await self._session.call(self._issuer, "policy_propose", source=source, approve=True)
        await self._write(self._issuer, self._step.org)
        await world.advance(EXCHANGE_S)
        if not is_far:
            world.partition(self._name)
        await self._write(self._issuer, namespace)
        await world.advance(EXCHANGE_S)
        await self._erase(self._name)
        await self._erase(self._issuer if is_far else self._name)
        left = await self._readable(self._issuer)
        self._session.expect("P11", self._issuer, "memories after a repeated request", left, [])
        await self._remove()

    async def _erase(self, node: str) -> None:
        world = self._world
        call = self._session.call
        case = (await call(node, "subject_erase", term=self._person))["case"]
        world.heal()
        await world.advance(2 * EXCHANGE_S)
        for holder in world.running:
            if world.org_of(holder) == self._step.org:
                await call(holder, "compact")
        issued = await call(node, "subject_certificate", case=case)
        is_erased = not await self._readable(self._issuer)
        check = f"whether a certificate is complete: {issued['outstanding']}"
        self._session.expect("P11", node, check, issued["certificate"]["is_complete"], is_erased)

    async def become_standby(self) -> None:
        """The agent that a node issued before it became a standby still writes days later (P9)."""
        await self._enrol()
        await self._give_issuer_key()
        await self._world.jump(2)
        await self._world.settle()
        await self._write(self._name, self._step.org, durability="quorum:2")
        await self._world.settle()
        found = await self._readable(self._issuer)
        self._session.expect("P9", self._name, "a write of an earlier agent", found, self._texts)
        await self._remove()

    async def _enrol(self, region: str = "") -> None:
        world = self._world
        await operators.enrol_node(world.machines[self._issuer], world.add(self._name), "", region)
        await world.settle()

    async def _give_issuer_key(self) -> None:
        key = self._world.node(self._issuer).keyring.material(ISSUER)[0]
        assert isinstance(key, bytes)
        await self._session.call(self._name, "issuer_standby", key=base64.b64encode(key).decode())

    def _identity(self) -> str:
        return self._world.node(self._name).own.inception.hex()

    async def _retire(self, identity: str, keep: Sequence[str] = ()) -> None:
        options = {"reason": "retired", "keep": keep, "wait_s": 1}
        await self._session.call(self._issuer, "revoke", name=identity, **options)

    async def _remove(self) -> None:
        identity = self._identity()
        await self._world.remove(self._name)
        await self._retire(identity)

    async def _write(self, node: str, namespace: str, **options: str) -> None:
        text = f"{self._person} {len(self._texts)}"
        await self._session.call(node, "remember", text=text, namespace=namespace, **options)
        self._texts.append(text)

    async def _readable(self, node: str) -> list[str]:
        listed = (await self._session.call(node, "list", count=1_000))["memories"]
        return sorted(memory["text"] for memory in listed if memory["text"] in self._texts)
