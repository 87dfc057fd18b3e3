"""One node's part in its pool, available as `node.pool` while the node is online."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Final

import trio

from hive.errors import HiveError, QuorumNotMet, StateError
from hive.node.concurrency.committing import commit_in_order
from hive.node.concurrency.turns import Overloaded
from hive.node.pool import readiness, succession
from hive.node.pool.channel import Channel
from hive.node.pool.claims import PoolOrdering
from hive.node.pool.fetcher import Fetcher
from hive.node.pool.host import PoolHost
from hive.node.pool.key_groups import KeyGroups
from hive.node.pool.outsiders import Outsiders
from hive.node.pool.positions import FeedPositions
from hive.node.pool.primary import CHECK_S, FINISH_S, TRANSFER_S, Primary
from hive.node.pool.source import Source
from hive.node.pool.spreading import Spreading
from hive.node.pool.table import NO_TERM, PoolTable, Term
from hive.node.pool.voting import Voting, now_us
from hive.node.pool.watchdog import Watchdog
from hive.policy.regions import admits
from hive.protocol.pool.election import LEASE_US
from hive.protocol.pool.messages import Fetch, LastTakeover, Locate, Phase, WantDeltas
from hive.protocol.ports import DropMeta
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, PeerId

WAIT_S: Final = 15
"""How long a call waits for a lease or a primary. It outlasts an election and a handover."""
NO_MAJORITY_S: Final = 6
"""A node that has heard no majority for this long refuses calls without waiting."""
NOTICE_S: Final = 3
"""A stopping node fails its readiness probe for this long before it closes its port."""
UPKEEP_S: Final = 30


class PoolUnavailable(Overloaded, QuorumNotMet):
    """The call did not start, so clients and proxies may repeat it."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.hint = "nothing was done; retry, or use another node. `hive status` shows the pool"


class Pool:
    def __init__(self, node: PoolHost) -> None:
        self._node = node
        self.name = node.settings.http_pool
        self.channel = Channel(node.driver)
        self.voting = Voting(node, self.channel)
        self.membership = self.voting.membership
        self.changed = self.voting.changed
        self.table = PoolTable(node.home.path)
        self.fetchers: dict[PeerId, Fetcher] = {}
        self.source: Source = Source(
            node, self.voting, self.table, lambda peer, sent: self.primary.grant_lease(peer, sent)
        )
        self.primary: Primary = Primary(node, self.voting, self.source, self.table, self.fetchers)
        self.positions = FeedPositions(
            node.store, self.membership, self.channel, self.source, self.fetchers
        )
        self.spreading = Spreading(node, self.membership, self.channel, self.primary, self.fetchers)
        self.outsiders = Outsiders(node, self.voting, self.table, self.primary)
        self.key_groups = KeyGroups(node.editing, node.nursery)
        self.watchdog = Watchdog(node, self.voting, self.channel, self.table)
        self.can_search = False
        self.current_at_us: int | None = None
        """When this node last had a lease."""
        self._majority_at_s = trio.current_time()
        self._call_count = 0
        self._scrubbed_term = NO_TERM
        """The table's files have no text that was staged before this term, or before the start."""
        self._unused_marks: list[DropMeta] = []
        self.channel.listen(LastTakeover, self.source.note_takeover)
        self.channel.serve(Fetch, self.source.fetch)
        self.channel.serve(WantDeltas, self.source.deltas)
        self.channel.serve(Locate, self.positions.locate)

    @property
    def is_stopping(self) -> bool:
        return self.membership.phase >= Phase.STOPPING

    @property
    def cursor_secret(self) -> bytes:
        return self.table.get(succession.CURSOR_SECRET)

    @property
    def founder(self) -> succession.Founder | None:
        return succession.founder(self.table)

    def writers(self) -> list[Inception]:
        """The members and the former primaries."""
        members = (member.node for member in self.membership.members)
        return list(dict.fromkeys([*members, *succession.primaries(self.table)]))

    def is_current(self) -> bool:
        """Whether this node has every write that the pool has acknowledged."""
        term = self.primary.term
        at_us = now_us()
        for fetcher in self.fetchers.values():
            if at_us < fetcher.lease_end_us and fetcher.lease_term == term:
                return self.membership.phase != Phase.STOPPED
        return self.primary.has_lease(term, at_us)

    def may_have_abandoned_text(self) -> bool:
        """Whether the table's files may have a write that failed with an earlier primary.

        No forget names such a write, but its client may have repeated it under another id.
        """
        is_scrubbed = self.is_current() and self._scrubbed_term == self.primary.term
        return bool(self.table.remnants) and not is_scrubbed

    def hears_majority(self) -> bool:
        """For probes and waiting calls only. It proves no lease."""
        if self.voting.is_silence_excused:
            return True
        return self.membership.is_quorum([self.membership.own, *self.membership.live(now_us())])

    # Calls.

    @contextmanager
    def running_call(self) -> Iterator[None]:
        """A stopping node waits for the block."""
        self._call_count += 1
        try:
            yield
        finally:
            self._call_count -= 1

    async def await_current(self) -> None:
        """Raises `QuorumNotMet` unless this node has a lease soon."""
        deadline = trio.current_time() + WAIT_S
        while not self.is_current():
            if self.membership.is_sidelined:
                raise PoolUnavailable(f"pool {self.name}: {readiness.failing_disk(self).cause}")
            await self.await_change(deadline)

    async def await_change(self, deadline: float) -> None:
        """One step of a call's wait. Raises `QuorumNotMet` if it should not wait any longer."""
        now_s = trio.current_time()
        is_hopeless = now_s - self._majority_at_s > NO_MAJORITY_S and not self.hears_majority()
        if now_s >= deadline or is_hopeless or readiness.misfit(self) or self._node.stop.is_set():
            obstacle = readiness.obstacle(self) or readiness.NO_PRIMARY
            raise PoolUnavailable(f"pool {self.name}: {obstacle.cause}")
        await self.changed.wait(deadline)

    def require_allowed_region(self, namespace: str) -> None:
        """Refuses a write that a member's `residency` would keep it from ever storing."""
        if self._node.access.policies.of(namespace).sets_residency:
            return
        region = self._node.own.region
        if not admits(self.voting.settings.common_regions(namespace), region):
            raise StateError(
                f"a node of pool {self.name} has a `residency` rule that keeps {namespace} out of "
                f"the pool's region, {region}",
                hint="correct that rule, or write on a node in one of its regions",
            )

    def ordering(self, namespace: str, term: Term) -> PoolOrdering:
        return PoolOrdering(self._node, namespace, self.table, term, self.primary.has_lease)

    async def spread(self, row: int | None = None) -> None:
        """Waits briefly until the ready nodes have this store's rows, by default all of them.

        This is for what did not pass through the primary, such as a partner's write.
        """
        source = self.source
        if row is not None and not self._lagging(row):
            return
        newest = source.publish().row
        deadline = trio.current_time() + LEASE_US / SECOND_US
        while self._lagging(row or newest) and trio.current_time() < deadline:
            await source.confirmed.wait(trio.current_time() + CHECK_S)

    def _lagging(self, row: int) -> bool:
        followers = self.source.followers
        return any(
            hello.phase != Phase.UNREADY and followers[peer].confirmed.row < row
            for peer, hello in self.membership.live(now_us()).items()
            if peer in followers
        )

    # Running and stopping.

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        with closing(self.table):
            await self._scrub()  # a crash can leave cleared text in the write-ahead log
            if self.voting.other_pool:
                task_status.started()
                await trio.sleep_forever()
            async with self.channel.opened() as nursery:
                nursery.start_soon(self.voting.run)
                nursery.start_soon(self.watchdog.run)
                nursery.start_soon(self.primary.run)
                nursery.start_soon(self.primary.staging.run)
                nursery.start_soon(self.primary.staging.watch_deferred)
                nursery.start_soon(self.outsiders.run)
                nursery.start_soon(self._prepare_search)
                nursery.start_soon(self._keep_up)
                nursery.start_soon(self._scrub_after_takeovers)
                task_status.started()
                await self._follow_changes(nursery)

    async def drain(self) -> None:
        """Fails the readiness probe, hands over, and waits for the calls in progress."""
        began_s = trio.current_time()
        has_others = bool(self.membership.live(now_us()))
        self.voting.set_phase(Phase.STOPPING)
        await self.changed.until(self._has_handed_over, began_s + FINISH_S + TRANSFER_S)
        if has_others and self._node.settings.http:
            await trio.sleep_until(began_s + NOTICE_S)
        await self.changed.until(lambda: not self._call_count, began_s + FINISH_S + TRANSFER_S)

    def resume(self) -> None:
        """Undoes `drain`, after an abandoned retirement."""
        if self.membership.phase == Phase.STOPPING:
            self.voting.set_phase(Phase.UNREADY)

    def leave(self) -> None:
        """Gives up the read lease, so that no write waits for its end."""
        self.voting.set_phase(Phase.STOPPED)
        self._node.nursery.start_soon(self._save)

    def _has_handed_over(self) -> bool:
        membership = self.membership
        if not (membership.successor(now_us()) and self.hears_majority()):
            return True
        is_needed = len(membership.voters) == 2 and membership.own in membership.voters
        return membership.leader not in (None, membership.own) and not is_needed

    async def _follow_changes(self, nursery: trio.Nursery) -> None:
        term = 0
        while True:
            await self.changed.wait()
            self._follow_members(nursery)
            if term != self.voting.saved_term:
                term = self.voting.saved_term
                self.source.answer_now()  # a new primary waits for these answers
            if self.hears_majority():
                self._majority_at_s = trio.current_time()
            if is_current := self.is_current():
                self.current_at_us = now_us()
                self.primary.staging.end_doubt_before(self.primary.term)
            if not self.is_stopping:
                is_ready = is_current and self.can_search and not self.membership.is_sidelined
                self.voting.set_phase(Phase.READY if is_ready else Phase.UNREADY)

    def _follow_members(self, nursery: trio.Nursery) -> None:
        node = self._node
        others = [peer for peer in self.membership.peers if peer != self.membership.own]
        for peer in [peer for peer in self.fetchers if peer not in others]:
            fetcher = self.fetchers.pop(peer)
            fetcher.scope.cancel()
            self.source.followers.pop(peer, None)
            self._unused_marks.append(DropMeta(fetcher.marks.name))
        for peer in others:
            # Reconciliation is the faster way to fill an empty store.
            if peer not in self.fetchers and not node.networking.first_catch_up.is_pending():
                self.fetchers[peer] = Fetcher(node, self.voting, self.channel, self.table, peer)
                nursery.start_soon(self.fetchers[peer].run)

    async def _prepare_search(self) -> None:
        node = self._node
        await self.changed.until(self.is_current)
        await node.standbys.settled()
        try:
            await node.graph.read(lambda index: None)  # unlike `catch_up`, it rebuilds a bad file
            await node.indexer.catch_up()
            await node.indexer.search("trial", (node.settings.namespace,), 1, is_exact=False)
        except (HiveError, OSError) as error:
            node.indexer.note_failure(error)  # the index's own health check takes it from here
        self.can_search = True
        self.changed.notify()

    async def _scrub_after_takeovers(self) -> None:
        while True:
            await self.changed.wait()
            term = self.primary.term
            if term != self._scrubbed_term and self.is_current():
                if await self._scrub():
                    self._scrubbed_term = term
                else:
                    await trio.sleep(UPKEEP_S)

    async def _scrub(self) -> bool:
        try:
            return await self.table.scrub(self._node.store)
        except HiveError as error:
            self._node.log.write("warning", "pool_upkeep_failed", reason=str(error))
            return False

    async def _keep_up(self) -> None:
        while True:
            await trio.sleep(UPKEEP_S)
            await self._save()

    async def _save(self) -> None:
        marks = [put for fetcher in self.fetchers.values() for put in fetcher.marks.take_writes()]
        unused = self._unused_marks
        self._unused_marks = []
        try:
            if marks or unused:
                await commit_in_order(self._node.store, [*unused, *marks])
            await self.table.drop_old(self._node.retention.confirmed_ms())
            self.primary.staging.clear_refused()
            if self.table.remnants:
                await self.table.scrub(self._node.store)
        except HiveError as error:
            self._node.log.write("warning", "pool_upkeep_failed", reason=str(error))
