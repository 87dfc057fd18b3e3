"""One worker on each node contends for a key and a claim while a script causes faults.

Odd seeds have three voters, and even seeds have one. The runs stay inside the stated fault model:
no voter is reverted, and at most one other node between two recoveries.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import trio

from hive.errors import Conflict, HiveError, NotFound
from hive.wire.randomness import Stream

from ..reference.histories import ABSENT, Access, Hold, overlapping, unlinearizable
from ..runner import run_checked
from ..script import NODES, Step
from ..session import Mismatch, Report, Session
from .templates import NAMESPACE, VOTERS, coordinate, coordinate_with_three_voters

KEY: Final = "door"
BEAT_S: Final = 0.5
"""Calls and faults start just after a multiple of this interval, so that they overlap."""
TTL_S: Final = 8
RECOVERY_S_MAX: Final = 60


def run_workers(seed: int, script: Iterable[Step]) -> Report:
    setup = coordinate_with_three_voters if seed % 2 else coordinate
    return run_checked(seed, lambda session: _Run(session, seed).run(script), setup)


class _Run:
    def __init__(self, session: Session, seed: int) -> None:
        self._session, self._world, self._report = session, session.world, session.report
        self._stream = Stream(seed.to_bytes(8), "workers")
        self._voters = VOTERS if seed % 2 else VOTERS[:1]
        self._history: list[Access] = []
        self._holds: list[Hold] = []
        self._latest: tuple[str, str] | None = None
        """The id and the text that a worker saw last."""
        self._is_working, self._may_revert = True, True

    async def run(self, script: Iterable[Step]) -> None:
        async with trio.open_nursery() as nursery:
            for node in NODES:
                nursery.start_soon(self._work, node)
            for step in script:
                self._report.counts["steps"] += 1
                await self._step(step)
            self._is_working = False
        await self._recover()
        self._check()

    async def _step(self, step: Step) -> None:
        world, node, verb = self._world, step.node, step.verb
        if verb == "wait":
            await world.advance(int(step.options["seconds"]) - BEAT_S)
            await self._next_beat(80)
        elif verb == "settle":
            await self._recover()
        elif verb in ("snapshot", "restart"):
            await getattr(world, verb)(node)
        elif verb == "partition":
            self._session.note_fault(verb)
            world.partition(node)
        elif verb == "revert" and self._may_revert and node not in self._voters:
            self._session.note_fault(verb)
            self._may_revert = False
            await world.revert(node)
        elif verb in ("crash", "revert"):
            self._session.note_fault("crash")
            await world.crash(node)

    async def _recover(self) -> None:
        """Ends all faults. Every node must then be able to read the key."""
        self._world.heal()
        for node in NODES:
            await self._world.restart(node)
        deadline = trio.current_time() + RECOVERY_S_MAX
        for node in NODES:
            while error := await self._read(node):
                if trio.current_time() > deadline:
                    raise Mismatch("C1", node, f"recovery: {error}")
                await trio.sleep(BEAT_S)
        self._may_revert = True

    async def _next_beat(self, jitter_ms: int) -> None:
        pause_s = BEAT_S - trio.current_time() % BEAT_S
        await trio.sleep(pause_s + (1 + self._stream.below(jitter_ms)) / 1_000)

    async def _work(self, node: str) -> None:
        hold = None
        while self._is_working:
            await self._next_beat(10)
            if node not in self._world.running:
                continue
            if (choice := self._stream.below(10)) < 2:
                await self._read(node)
            elif choice < 6:
                await self._write(node)
            elif choice < 9:
                hold = await self._claim(node, hold)

    async def _call(self, node: str, operation: str, **arguments: Any) -> dict[str, Any]:
        outcome = "done"
        try:
            return await self._session.call(node, operation, namespace=NAMESPACE, **arguments)
        except HiveError as error:
            outcome = type(error).__name__
            raise
        finally:
            self._report.counts[f"{operation}: {outcome}"] += 1

    async def _read(self, node: str) -> HiveError | None:
        began_s, text = trio.current_time(), ABSENT
        try:
            memory = await self._call(node, "get", key=KEY)
            self._latest = memory["id"], (text := memory["text"])
        except NotFound:
            self._latest = None
        except HiveError as error:
            return error
        self._history.append(Access(node, began_s, text, None, "done", trio.current_time()))
        return None

    async def _write(self, node: str) -> None:
        text, choice = f"value {len(self._history)}", self._stream.below(8)
        access, condition = Access(node, trio.current_time(), None, text), dict[str, Any]()
        if choice > 1 and self._latest:
            condition["if_version"], access.expected = self._latest
        elif choice:
            condition["if_absent"], access.expected = True, ABSENT
        self._history.append(access)
        try:
            if choice == 2 and self._latest:
                access.value = ABSENT
                await self._call(node, "forget", key=KEY, **condition)
                self._latest = None
            else:
                done = await self._call(node, "remember", text=text, key=KEY, **condition)
                self._latest = done["id"], text
            access.outcome = "done"
        except Conflict:
            access.outcome = "conflict"
        except HiveError as error:
            if "nothing has changed" in str(error):
                access.value = None
            return
        access.ended_s = trio.current_time()

    async def _claim(self, node: str, hold: Hold | None) -> Hold | None:
        """Claims the name, or renews or releases the worker's hold. Returns what it then holds."""
        try:
            if hold is None:
                won = await self._call(node, "claim", name=KEY, ttl_s=TTL_S)
                hold = Hold(node, won["fence"], self._world.now_ms, won["expires_at_ms"])
                self._holds.append(hold)
            elif self._stream.below(3):
                hold.until_ms = min(hold.until_ms, self._world.now_ms)
                await self._call(node, "claim_release", name=KEY, fence=hold.fence)
                return None
            else:
                kept = await self._call(
                    node, "claim_renew", name=KEY, fence=hold.fence, ttl_s=TTL_S
                )
                hold.until_ms = kept["expires_at_ms"]
        except Conflict:
            if hold and self._world.now_ms < hold.until_ms:
                raise Mismatch("C1", node, f"claims: {hold} was lost") from None
            return None
        except HiveError:
            return None
        return hold

    def _check(self) -> None:
        history = [x for x in self._history if x.outcome != "unknown" or x.value is not None]
        self._report.checked["C1"] += len(history) + len(self._holds)
        if access := unlinearizable(history):
            raise Mismatch("C1", access.node, f"linearizability: no order explains {access}")
        if pair := overlapping(self._holds):
            raise Mismatch("C1", pair[1].node, f"claims: {pair[0]} overlaps {pair[1]}")
