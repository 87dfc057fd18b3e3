"""Clients that send each call to a random node of a pool, and check what they saw."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import Any, Final

import trio

from hive.errors import Conflict, HiveError, NotFound
from hive.node.pool.service import PoolUnavailable
from hive.wire.randomness import Stream

from ..reference.histories import ABSENT, Access, Hold, overlapping, unlinearizable
from ..session import Mismatch, Session
from .setup import APP_AGENT

GUARANTEE: Final = "C2"
KEY: Final = "door"
TTL_S: Final = 20


class Clients:
    def __init__(self, session: Session, stream: Stream, namespace: str) -> None:
        self._namespace = namespace
        self._pool = session.deployment.pool
        self._session = session
        self._world = session.world
        self._stream = stream
        self.failures: list[str] = []
        self._writes: list[Access] = []
        self._reads: list[Access] = []
        self._latest: tuple[str, str] | None = None
        self._holds: list[Hold] = []
        self._note_count = 0
        self._stored: list[str] = []
        """The ids of all acknowledged notes."""
        self._kept: list[str] = []
        self._forgotten: list[str] = []
        self._retracted: list[str] = []
        """The keys that were forgotten after a put had failed."""
        self._cursor = ""
        self._events = Counter[str]()

    def any_node(self) -> str:
        """Also one that is not ready, because a balancer learns of that late."""
        running = [name for name in self._pool if name in self._world.running]
        serving = [
            name
            for name in running
            if not ((pool := self._world.node(name).pool) and pool.is_stopping)
        ]
        return self._stream.sample(serving or self._pool, 1)[0]

    async def begin(self) -> None:
        """Call it before each fault. A pool grants claims also with a writer beside it."""
        self.failures.clear()
        await self.follow_feed()
        node = self.any_node()
        try:
            won = await self._call(node, "claim", name="start")
            await self._call(self.any_node(), "claim_release", name="start", fence=won["fence"])
        except HiveError as error:
            raise Mismatch(GUARANTEE, node, f"a healthy pool refuses a claim: {error}") from None

    async def act(self) -> None:
        actions = (self._read, self._write, self._write, self._claim, self._note)
        try:
            await self._stream.sample(actions, 1)[0](self.any_node())
        except HiveError as error:
            self.failures.append(str(error))

    async def _call(self, node: str, operation: str, **arguments: Any) -> dict[str, Any]:
        outcome = "done"
        try:
            return await self._world.call(
                node, operation, APP_AGENT, None, namespace=self._namespace, **arguments
            )
        except HiveError as error:
            outcome = type(error).__name__
            raise
        finally:
            self._session.report.call_count += 1
            self._session.report.counts[f"{operation}: {outcome}"] += 1

    async def _read(self, node: str) -> None:
        began_s = trio.current_time()
        text = ABSENT
        with suppress(NotFound):
            memory = await self._call(node, "get", key=KEY)
            text = memory["text"]
            self._latest = memory["id"], text
        self._reads.append(Access(node, began_s, text, None, "done", trio.current_time()))

    async def _write(self, node: str) -> None:
        text = f"value {len(self._writes)}"
        access = Access(node, trio.current_time(), None, text)
        condition: dict[str, Any] = {}
        if self._latest is None:
            condition["if_absent"] = True
            access.expected = ABSENT
        elif self._stream.below(4):
            condition["if_version"], access.expected = self._latest
        self._writes.append(access)
        try:
            done = await self._call(node, "remember", text=text, key=KEY, **condition)
            self._latest = done["id"], text
            access.outcome = "done"
        except Conflict:
            access.outcome = "conflict"
        except PoolUnavailable:
            access.value = None  # it promises that nothing was done
            raise
        access.ended_s = trio.current_time()
        await self._read(self.any_node())

    async def _claim(self, node: str) -> None:
        hold = self._holds[-1] if self._holds else None
        if hold and hold.until_ms > self._world.now_ms and not self._stream.below(3):
            end_ms = hold.until_ms
            hold.until_ms = self._world.now_ms
            try:
                await self._call(node, "claim_release", name=KEY, fence=hold.fence)
            except Conflict:
                if self._world.now_ms < end_ms:
                    raise Mismatch(GUARANTEE, node, f"claims: {hold} was lost") from None
            return
        with suppress(Conflict):
            won = await self._call(node, "claim", name=KEY, ttl_s=TTL_S)
            self._holds.append(Hold(node, won["fence"], self._world.now_ms, won["expires_at_ms"]))

    async def _note(self, node: str) -> None:
        self._note_count += 1
        id = (await self._call(node, "remember", text=f"Item {self._note_count}"))["id"]
        self._stored.append(id)
        is_kept = self._stream.below(3) > 0
        if not is_kept:
            await self._call(self.any_node(), "forget", ids=[id])
        (self._kept if is_kept else self._forgotten).append(id)
        await self._check_notes(self.any_node())

    async def write_and_repeat(self, node: str, other: str) -> None:
        """Repeats a failed write with `once` at another node, as its error advises."""
        self._note_count += 1
        text = f"Item {self._note_count}"
        for name in (node, other):
            with suppress(HiveError):
                self._kept.append((await self._call(name, "remember", text=text, once=True))["id"])
                return

    async def put_or_retract(self, node: str, other: str) -> None:
        """Forgets the key of a failed put at another node."""
        self._note_count += 1
        key = f"draft/{self._note_count}"
        try:
            await self._call(node, "remember", text=key, key=key, if_absent=True)
        except HiveError:
            with suppress(HiveError):
                with suppress(NotFound):
                    await self._call(other, "forget", key=key)
                self._retracted.append(key)

    async def _check_notes(self, node: str) -> None:
        kept = list(self._kept)
        forgotten = list(self._forgotten)
        retracted = list(self._retracted)
        page = await self._call(node, "list", count=1_000, brief=True)
        listed = {memory["id"] for memory in page["memories"]}
        wrong = [id for id in kept if id not in listed] + [id for id in forgotten if id in listed]
        self._session.expect(GUARANTEE, node, "acknowledged writes and forgets missed", wrong, [])
        texts = Counter(memory["text"] for memory in page["memories"])
        late = [text for text, count in texts.items() if count > 1 and text.startswith("Item")]
        late += [key for key in retracted if key in texts]
        self._session.expect(GUARANTEE, node, "failed writes that took effect late", late, [])

    async def follow_feed(self) -> bool:
        """Reads one page. Returns whether it had events."""
        page = await self._call(self.any_node(), "changes", cursor=self._cursor, count=5)
        self._cursor = page["cursor"]
        self._events.update(change["id"] for change in page["changes"])
        return bool(page["changes"])

    async def check(self) -> None:
        """Call it once the pool has recovered."""
        report = self._session.report
        for node in self._pool:
            await self._read(node)
            await self._check_notes(node)
        while await self.follow_feed():
            pass
        skipped = [id for id in self._stored if id not in self._events]
        self._session.expect(GUARANTEE, "", "skipped by the feed", skipped, [])
        report.counts["events"] += len(self._events)
        report.counts["events repeated"] += self._events.total() - len(self._events)
        report.checked[GUARANTEE] += len(self._writes) + len(self._reads) + len(self._holds)
        if pair := overlapping(self._holds):
            raise Mismatch(GUARANTEE, pair[1].node, f"claims: {pair[0]} overlaps {pair[1]}")
        writes = [access for access in self._writes if access.value is not None]
        # Two nodes may differ about a write that is not acknowledged, so each read stands alone.
        for read in self._reads if unlinearizable([*writes, *self._reads]) else ():
            if access := unlinearizable([*writes, read]):
                raise Mismatch(GUARANTEE, access.node, f"order: none explains {access}")
