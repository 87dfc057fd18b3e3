"""Replaces nodes with `retire` while agents write, and kills either node at some point of it.

Guarantee S2: every acknowledged write stays readable, and votes, keys and tokens keep working.
With a lost disk that holds for the writes that had been replicated.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

import trio

from hive.errors import HiveError
from hive.node.retirement.keys import held_keys

from .. import operators
from ..runner import run_checked
from ..script import Step
from ..session import Report, Session
from .templates import FIRSTS, set_policy, share_root_and_votes

GUARANTEE: Final = "S2"
ATTEMPT_COUNT_MAX: Final = 8
EU: Final = "acme/eu"
PASSPHRASE: Final = b"a long backup passphrase"


def run_retirements(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: _Run(session).run(script), share_root_and_votes)


class _Run:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._world = session.world
        self._posts = {"first": "acme-1", "writer": "acme-2", "partner": "bell-1"}
        self._acknowledged: dict[str, list[str]] = {"acme": [], EU: [], "bell": [], "commons": []}

    async def run(self, script: Iterable[Step]) -> None:
        self._posts["standby"] = await self._add("standby")
        await set_policy(self._world, EU, 'regions = ["eu-*"]')
        for step in script:
            if step.verb == "hand-over":
                self._session.report.counts["steps"] += 1
                await self._replace(step)

    def _issuer(self, post: str) -> str:
        return self._posts["partner" if post == "partner" else "first"]

    async def _add(self, post: str) -> str:
        """Only the standby is in the EU."""
        world = self._world
        issuer = self._issuer(post)
        machine = world.add(f"{world.org_of(issuer)}-{len(world.machines)}")
        enrol = operators.enrol_node if post == "writer" else operators.enrol_standby
        await enrol(world.machines[issuer], machine, "", "eu-west" if post == "standby" else "")
        await world.settle(full_mesh_wait_s=0)
        return machine.name

    async def _replace(self, step: Step) -> None:
        world = self._world
        post = step.options["post"]
        kill = step.options["kill"]
        old = self._posts[post]
        namespace = EU if post == "standby" else world.org_of(old)
        agent = f"app-{step.number}"
        await world.call(old, "agent_issue", name=agent)
        token = (await world.machines[old].call("token_create", None, {"agent": agent}))["token"]
        await self._write(old, namespace)
        keys = held_keys(world.node(old))
        new = await self._add(post)
        at = self._issuer(post)
        terms: dict[str, Any] = {"name": old, "to": new}
        if kill == "disk":
            terms |= await self._lose_disk(old, has_keys=at == old)
            at = new if at == old else at
        async with trio.open_nursery() as load:
            for name, where in ((old, namespace), (old, "commons"), (new, namespace)):
                load.start_soon(self._keep_writing, name, where)
            async with trio.open_nursery() as nursery:
                if kill in ("old", "new"):
                    victim = old if kill == "old" else new
                    nursery.start_soon(self._kill, victim, int(step.options["ms"]))
                await self._retire(at, terms)
            await trio.sleep(0.5)
            load.cancel_scope.cancel()
        await world.remove(old)
        self._posts[post] = new
        await world.settle(full_mesh_wait_s=0)
        self._session.expect(GUARANTEE, new, "keys", held_keys(world.node(new)), keys)
        if (post, kill) != ("writer", "disk"):
            try:
                await self._write(new, namespace, token)
            except HiveError as error:
                self._session.expect(GUARANTEE, new, "error with the old token", str(error), "")
        await self._check()

    async def _lose_disk(self, name: str, *, has_keys: bool) -> dict[str, Any]:
        node = self._world.node(name)
        file = node.home.path.with_suffix(".keys")
        if has_keys:
            node.keyring.backup(file, PASSPHRASE)
        self._session.note_fault("crash")
        await self._world.crash(name)
        sources = [str(file)] if has_keys else []
        passphrase = base64.b64encode(PASSPHRASE).decode()
        return {"accept_losses": True, "sources": sources, "passphrase": passphrase}

    async def _kill(self, name: str, after_ms: int) -> None:
        await trio.sleep(after_ms / 1_000)
        self._session.note_fault("crash")
        await self._world.crash(name)
        await self._world.restart(name)

    async def _retire(self, at: str, terms: dict[str, Any]) -> None:
        """Repeats the command as an operator would. cora approves."""
        outcome = ""
        for _ in range(ATTEMPT_COUNT_MAX):
            try:
                done = await self._world.call(at, "retire", **terms)
                if (outcome := done["state"]) != "waiting":
                    return
                which = {"name": "voters", "fingerprint": done["fingerprint"]}
                await self._world.call(FIRSTS[2], "org_approve", **which)
            except HiveError as error:
                outcome = f"{error} ({error.hint})"
                await trio.sleep(3)
        self._session.expect(GUARANTEE, at, "the retirement ends", outcome, "retired")

    async def _keep_writing(self, node: str, namespace: str) -> None:
        pause_s = 0.02
        while True:
            with suppress(HiveError):
                await self._write(node, namespace)
            await trio.sleep(pause_s)
            pause_s *= 1.25  # most retirements take a second, and a few wait for timeouts

    async def _write(self, node: str, namespace: str, token: str | None = None) -> None:
        text = f"Order {self._world.now_ms} of {node}"
        done = await self._world.call(node, "remember", None, token, text=text, namespace=namespace)
        self._acknowledged[namespace].append(done["id"])

    async def _check(self) -> None:
        world = self._world
        await world.advance(1)
        for namespace, ids in self._acknowledged.items():
            node = self._posts[{"acme": "first", EU: "standby"}.get(namespace, "partner")]
            page = await world.call(node, "list", prefix=namespace, count=1_000)
            listed = {memory["id"] for memory in page["memories"]}
            missing = [id for id in ids if id not in listed]
            self._session.expect(GUARANTEE, node, f"lost or hidden: {namespace}", missing, [])
        first = self._posts["first"]
        await world.call(first, "governance_probe")
        voters = sorted(voter.name for voter in world.node(first).governance.status().voters)
        expected = [first, self._posts["partner"], FIRSTS[2]]
        self._session.expect(GUARANTEE, first, "voters", voters, expected)
