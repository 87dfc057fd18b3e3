"""Takes a node out of service while its commits fail or are late.

Once a second, a *trial* queues up behind the commits of each file that a write needs. The node is
*failing* if a commit has failed, or if a trial outlasts the lease. It is *sidelined* if it is
failing and the healthy voters are a majority without it. It then fails its readiness probe, gets no
read lease and cannot be the primary.

Three rules keep an overloaded pool from changing its primary again and again:

- A node tells the others as soon as it is *slow*: after half a lease, or after a failure. It steps
  aside half a lease later. So if all disks stall or fill together, all know it in time and stay.
- Both states outlast their cause by several seconds, and being slow ends last.
- Lateness is counted in heartbeats of this task. A starved event loop is no late commit.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from hive.errors import HiveError, StoreError
from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.node.concurrency.committing import commit_in_order
from hive.node.pool.channel import Channel
from hive.node.pool.host import PoolHost
from hive.node.pool.table import PoolTable
from hive.node.pool.voting import HEARTBEAT_S, Voting, now_us
from hive.node.storage.trial_write import TRIAL_META, try_write
from hive.protocol.pool.election import HEARTBEAT_US, LEASE_US
from hive.protocol.pool.messages import DiskTrouble
from hive.protocol.ports import PutMeta
from hive.store.lmdb.writer import BUSY_HINT
from hive.wire.ids import PeerId

TRIAL_BEAT_COUNT: Final = 2
LATE_BEAT_COUNT: Final = LEASE_US // HEARTBEAT_US
SLOW_BEAT_COUNT: Final = LATE_BEAT_COUNT // 2
STAYS_FAILING_S: Final = 8
STAYS_SLOW_S: Final = 10
GRAPH_CHECK_S: Final = 0.05


class Watchdog:
    def __init__(self, node: PoolHost, voting: Voting, channel: Channel, table: PoolTable) -> None:
        self._node = node
        self._voting = voting
        self._membership = voting.membership
        self._channel = channel
        self._trials: dict[str, Callable[[], Awaitable[None]]] = {
            "the store": self._try_store,
            "the pool's table": table.file.check_progress,
            "the table of agents": node.agents.table.file.check_progress,
            "the table of tokens": node.tokens.check_progress,
            "the graph index": self._await_graph,
        }
        self._beat = 0
        self._running: dict[str, int] = {}
        """The heartbeat at which each unfinished trial began."""
        self._slow_beat_count = 0
        """For how many heartbeats this node has been slow."""
        self._failing_until_s = 0.0
        self._slow_until_s = 0.0
        self.failure = ""
        """Why this node is failing; empty if it is not."""
        channel.listen(DiskTrouble, self._note_trouble)

    @property
    def is_slow(self) -> bool:
        return trio.current_time() < self._slow_until_s

    def must_step_aside(self) -> bool:
        """True shortly before the node is sidelined, so that new writes wait for its successor."""
        return bool(self.failure) and self._membership.is_replaceable(now_us())

    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            while True:
                await trio.sleep(HEARTBEAT_S)
                self._beat += 1
                self._check_lateness()
                self._decide()
                for name in self._trials:
                    if self._beat % TRIAL_BEAT_COUNT == 0 and name not in self._running:
                        self._running[name] = self._beat
                        nursery.start_soon(self._run_trial, name)

    async def _run_trial(self, name: str) -> None:
        try:
            await self._trials[name]()
        except HiveError as error:
            if error.hint != BUSY_HINT:  # a full queue is overload
                self._fail(str(error))
        finally:
            del self._running[name]

    async def _try_store(self) -> None:
        store = self._node.store
        if failure := store.write_failure:
            await trio.to_thread.run_sync(try_write, store)
            raise StoreError(str(failure), hint=failure.hint)
        # A small commit can still fit into the store's free pages.
        if store.usage().is_full or store.volume_space().free_bytes < DELTA_BYTES_MAX:
            raise StoreError("the store or its volume is full", hint="see `hive doctor`")
        await commit_in_order(store, [PutMeta(TRIAL_META, b"")])

    async def _await_graph(self) -> None:
        """Only a late commit counts. After a failed one, writes use an index in memory."""
        while self._node.graph.is_committing:  # noqa: ASYNC110 (a worker thread sets it)
            await trio.sleep(GRAPH_CHECK_S)

    def _check_lateness(self) -> None:
        for name, began in self._running.items():
            if self._beat - began >= LATE_BEAT_COUNT:
                self._fail(f"a commit of {name} is late")
            elif self._beat - began >= SLOW_BEAT_COUNT:
                self._slow_until_s = trio.current_time() + STAYS_SLOW_S

    def _fail(self, reason: str) -> None:
        self.failure = reason
        self._failing_until_s = trio.current_time() + STAYS_FAILING_S
        self._slow_until_s = trio.current_time() + STAYS_SLOW_S

    def _decide(self) -> None:
        membership = self._membership
        if trio.current_time() >= self._failing_until_s:
            self.failure = ""
        is_slow = self.is_slow
        self._slow_beat_count = self._slow_beat_count + 1 if is_slow else 0
        is_sidelined = self._slow_beat_count > SLOW_BEAT_COUNT and self.must_step_aside()
        if is_sidelined != membership.is_sidelined:
            membership.is_sidelined = is_sidelined
            self._voting.wake()
            if is_sidelined:
                self._node.log.write("error", "pool_disk_failing", reason=self.failure)
        if is_slow:
            for peer in membership.standbys:
                self._channel.tell(peer, DiskTrouble(is_sidelined))
            self._voting.changed.notify()  # `Voting.run` may itself be waiting for a commit

    def _note_trouble(self, peer: PeerId, trouble: DiskTrouble) -> None:
        self._membership.note_trouble(peer, trouble, now_us())
