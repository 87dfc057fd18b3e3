"""Finds the stored versions of coordinated keys that are uncommitted or displaced.

A write is stored before it is committed, so a node cannot tell from a delta whether it counts. It
asks the orderer about each new keyed version: in the background, and before a read that could see
it. The graph index gives the uncommitted ids to the life cycle, and expiry reads them from the
store. Until the orderer answers, a version counts as committed but its expiry erases no other.

When a period of coordination ends, each holder checks that period's versions once more, against the
table that its replicas keep. Those that were uncommitted or displaced then stay without effect.
While no replica answers, it estimates that from what it has stored.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import field
from typing import Final

import trio

from hive.batches import batched
from hive.errors import HiveError, QuorumNotMet, StateError, StoreError
from hive.graph.storage.index import GraphIndex
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import key_digest, without_displaced
from hive.memory.queries.filters import RecallFilter
from hive.memory.reissue import origins_of
from hive.node import clocks
from hive.node.concurrency import turns
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.signal import Signal
from hive.node.concurrency.waiting import delays_s
from hive.node.coordination.displaced import DisplacedVersions, Displacement, displacements
from hive.node.coordination.requests import Coordinating
from hive.node.coordination.table import KeyTable
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.node.runtime.followers.follower import StoreFollower
from hive.policy.table import Coordinated, Period
from hive.protocol.coordination.messages import Verb
from hive.protocol.coordination.table import NO_VALUE
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.state.commits import Commits
from hive.trust.capability import covers_namespace
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId

WAIT_S_MAX: Final = 2
"""How long a read waits for the orderer. Reads must also work on a node that is cut off."""
RETRY_S: Final = 2
POLL_S: Final = 0.02
IN_FLIGHT_S: Final = 30
"""For this long a write may yet be committed, so every read asks about it again."""
PAGE_COUNT: Final = 1_024
SWEPT_PER_S: Final = 100
"""A sweep is followed by a pause that keeps the keys checked to this rate."""


@dataclass(slots=True)
class _Prefix:
    """What this node knows about the versions under one prefix, in one period of coordination."""

    order: Coordinated | Period
    saved: Commits
    displaced: DisplacedVersions | None = None
    """None in an ended period, whose displaced versions count as uncommitted."""
    sweeps_from_s: float = -math.inf
    row: int = 0
    """The last row that was scanned."""
    version_row: int = 0
    """The last of those that holds a version under the prefix."""
    estimated_row: int = 0
    """In an ended period, the last row that was checked without the table."""
    uncommitted: dict[bytes, float] = field(default_factory=dict)
    """With the time at which each was found."""
    by_key: dict[bytes, set[bytes]] = field(default_factory=dict)
    """The same by `key_digest`, once they have been checked in this process."""
    reviewed_at_s: float = -math.inf
    failed_at_s: float | None = None
    """When the orderer last failed to answer, unless it has answered since."""
    read_check_count: int = 0
    """The checks that reads have started."""
    completed_read_check: int = 0
    """The number of the last of those that succeeded."""
    lock: trio.Lock = field(default_factory=trio.Lock)

    @property
    def period(self) -> Period | None:
        """None while the period lasts."""
        return self.order if isinstance(self.order, Period) else None

    @property
    def unproven(self) -> dict[bytes, float]:
        """The versions that may yet become their key's value, and when each was found not to be."""
        return (self.displaced.reported if self.displaced else {}) | self.uncommitted


class KeyOrder(StoreFollower):
    idle_s = 60
    """All uncommitted versions are checked again this often, in case a paused writer went on."""

    def __init__(self, node: Coordinating) -> None:
        super().__init__(node.store, is_local=False)
        self._node = node
        self._prefixes: dict[Coordinated | Period, _Prefix] = {}
        self._revision = -1
        self._applied: BoundedMap[bytes, int] = BoundedMap(16 * PAGE_COUNT)
        """By `key_digest`, or by the digest of a shared key, the ticket of the latest answer."""
        self._asking: set[str] = set()
        """The namespaces about which a caller of `await_commits` keeps asking."""
        self._news = Signal()
        """Notified when the uncommitted versions change, or such a caller stops asking."""
        self._changed.set()

    # Reads.

    async def settle(self, namespaces: Sequence[str]) -> None:
        """Checks the new versions in these namespaces, unless the orderer is known to be silent."""
        await self._settle(self._states(), namespaces)

    async def _settle(self, states: Sequence[_Prefix], namespaces: Sequence[str]) -> None:
        for state in states:
            is_read = any(covers_namespace(state.order.prefix, name) for name in namespaces)
            if is_read and state.failed_at_s is None:
                with turns.waiting(), suppress(QuorumNotMet, StateError):  # reads warn of these
                    await self._check_for_read(state)

    async def _check_for_read(self, state: _Prefix) -> None:
        """Reads that wait together share the next check, as the watches of one write do."""
        earlier_count = state.read_check_count
        async with state.lock:
            if state.failed_at_s is None and state.completed_read_check <= earlier_count:
                state.read_check_count += 1
                await self._check(state)
                state.completed_read_check = state.read_check_count

    async def await_commits(self, stored: Sequence[Held]) -> None:
        """Like `settle`, and gives the writers of these deltas a moment to commit them.

        An orderer does not announce commits. So one caller asks again for each namespace, and any
        changed verdict wakes all callers.
        """
        await self.settle(list({held.delta.header.namespace for held in stored}))
        latest = trio.current_time() + WAIT_S_MAX
        for held in stored:
            if held.delta.id in self._node.graph.uncommitted:
                age_ms = clocks.read().wall_us // 1_000 - hlc_wall_ms(held.delta.header.hlc)
                deadline = trio.current_time() + WAIT_S_MAX - age_ms / 1_000
                await self._await_commit(held, min(deadline, latest))

    async def _await_commit(self, held: Held, deadline: float) -> None:
        namespace = held.delta.header.namespace

        def is_over() -> bool:
            is_committed = held.delta.id not in self._node.graph.uncommitted
            return is_committed or trio.current_time() >= deadline

        while namespace in self._asking and not is_over():
            await self._news.wait(deadline)
        if is_over():
            return
        self._asking.add(namespace)
        try:
            while not is_over():
                await self._news.wait(trio.current_time() + POLL_S)
                await self.settle([namespace])
        finally:
            self._asking.remove(namespace)
            self._news.notify()

    async def corrected(self, filter: RecallFilter, namespaces: Sequence[str]) -> RecallFilter:
        """`GraphIndexer.corrected`, after `settle`, and without the displaced versions."""
        await self.settle(namespaces)
        graph = self._node.graph
        filter = await graph.corrected(filter, namespaces)
        return without_displaced(filter, graph.displaced) if self.orders_any(namespaces) else filter

    def prefixes(self) -> list[str]:
        """Those whose keys are ordered, or once were."""
        return [state.order.prefix for state in self._states()]

    def orders_any(self, namespaces: Sequence[str]) -> bool:
        prefixes = (each.order.prefix for each in self._states() if not each.period)
        return any(covers_namespace(prefix, name) for prefix in prefixes for name in namespaces)

    def removed_by(self, forget: Held, watched: Iterable[bytes] = ()) -> list[bytes]:
        """After `settle`: the other organisations' versions whose key this forget removed."""
        state = self._state_of(forget.delta.header.namespace)
        return state.displaced.removed_by(forget, watched) if state and state.displaced else []

    async def sweep(self, namespace: str) -> None:
        """Checks every key of a namespace's orderer now."""
        if (state := self._state_of(namespace)) and state.displaced:
            state.displaced.needs_sweep, state.sweeps_from_s = True, -math.inf
            await self.settle([namespace])

    async def uncommitted_rows(self, namespaces: Sequence[str]) -> list[int]:
        """The rows that an aggregate leaves out.

        Whether a record counts must not depend on another privacy unit's write. That rules out the
        displaced versions, so also those of an ended period, and restored copies that lost.
        """
        await self.settle(namespaces)
        ids = [id for each in self._states() if not each.period for id in each.uncommitted]
        stored = await paced_map(lambda id: self._reader.delta(DeltaId(id)), ids)
        return [each.row for each in stored if each and not origins_of(each.delta.header)]

    async def peek(
        self, namespace: str, keys: Sequence[str], org: bytes | None = None
    ) -> KeyTable | None:
        """Like `read`, but None if the orderer does not answer soon, or has just failed to."""
        state = self._state_of(namespace)
        failed_at_s = state.failed_at_s if state else None
        if failed_at_s is not None and trio.current_time() < failed_at_s + RETRY_S / 2:
            return None
        with suppress(QuorumNotMet, StateError):
            return await self.read(namespace, keys, org=org, wait_s=WAIT_S_MAX)
        return None

    async def read(
        self,
        namespace: str,
        keys: Sequence[str],
        verb: Verb = Verb.READ,
        org: bytes | None = None,
        wait_s: float = math.inf,
    ) -> KeyTable:
        """The values of some keys. After `Verb.LOCK`, the caller must swap or unlock them."""
        await self._settle([each for each in self._states() if each.period], [namespace])
        return await self._read(KeyTable(self._node, namespace, org), keys, verb, wait_s)

    async def _read(
        self, table: KeyTable, keys: Sequence[str], verb: Verb, wait_s: float
    ) -> KeyTable:
        state = self._state_of(table.namespace, table.period)
        try:
            with trio.move_on_after(wait_s) as scope:
                await table.ask(verb, keys)
            if state:
                state.failed_at_s = trio.current_time() if scope.cancelled_caught else None
            if scope.cancelled_caught:
                raise table.ordering.unavailable("no orderer answered", False)
            await self.learn(table)
        except BaseException:
            if verb is Verb.LOCK:
                table.ordering.unlock()
            raise
        return table

    async def learn(self, table: KeyTable) -> None:
        """Resolves a table, and records what it says about the stored versions."""
        await self._learn_once(table)
        # The expiry of a failed write hides the value until that write is known to be uncommitted,
        # which this node may have learned only now.
        if any(value.has_expired_successor for value in table.values.values()):
            await self._learn_once(table)

    async def _learn_once(self, table: KeyTable) -> None:
        period, states = table.period, self._states()
        earlier = [x for x in states if x.period and x.period.end_epoch <= table.ordering.epoch]
        await table.resolve(lambda id: any(id in each.uncommitted for each in earlier))
        if (state := self._state_of(table.namespace, period)) is None:
            return
        found = await (table.void() if period else table.uncommitted(self._node.graph.uncommitted))
        has_changed, outcomes = False, self._node.key_outcomes
        if not period:  # only `_check` asks about an ended one, a request at a time
            found = {k: x for k, x in found.items() if (self._applied.get(k) or 0) <= table.ticket}
            for key in found:
                self._applied.put(key, table.ticket)
            outcomes.update(state.order.prefix, table.outcomes(found))
            if outcomes.unsaved:
                self._changed.set()
        for key, verdicts in found.items():
            before = state.by_key.pop(key, set()).union(verdicts.keys() & state.uncommitted)
            if now := {id for id, is_uncommitted in verdicts.items() if is_uncommitted}:
                state.by_key[key] = now
            for id in before - now:
                state.uncommitted.pop(id, None)
            for id in sorted(now):
                state.uncommitted.setdefault(id, self._found_at_s(id, period))
            has_changed |= before != now
        if has_changed:
            self._publish()
        if state.displaced:
            await self._learn_displaced(state.displaced, table)

    async def _learn_displaced(self, displaced: DisplacedVersions, table: KeyTable) -> None:
        node, has_changed = self._node, False

        def learn(key: str) -> None:
            nonlocal has_changed
            if (self._applied.get(name := table.values[key].entry.key) or 0) <= table.ticket:
                self._applied.put(name, table.ticket)
                found = displacements(node, table, key, node.graph.uncommitted)
                has_changed |= displaced.update(found)

        try:
            await paced_map(learn, list(table.values))
        finally:
            if has_changed:
                self._publish()

    def _found_at_s(self, id: bytes, period: Period | None) -> float:
        """After a period has ended, only a write that may still be in flight is checked again."""
        header = self._node.history.header_of(DeltaId(id)) if period else None
        in_flight_since_ms = clocks.read().wall_us // 1_000 - IN_FLIGHT_S * 1_000
        is_old = header and hlc_wall_ms(header.hlc) < in_flight_since_ms
        return -math.inf if is_old else trio.current_time()

    async def pin(self, namespace: str, keys: Sequence[str], org: bytes | None = None) -> None:
        """Gives these keys lasting entries for their present values, so that none can revive."""
        table = await self.read(namespace, keys, Verb.LOCK, org, WAIT_S_MAX)
        try:
            with trio.move_on_after(WAIT_S_MAX):  # a read may be waiting for this check
                await table.swap({key: (x.id or NO_VALUE, 0) for key, x in table.values.items()})
                return
            raise table.ordering.unavailable("no orderer answered", True)
        finally:
            table.ordering.unlock()

    # Checking stored versions.

    def _states(self) -> list[_Prefix]:
        """A prefix can have several, because a namespace below it can join it in a later epoch."""
        node, policies = self._node, self._node.access.policies
        if policies.revision != self._revision:
            self._revision, known = policies.revision, self._prefixes
            found = [policies.of(name) for name in policies.prefixes]
            ended = sorted((x for each in found for x in each.ended_periods), key=lambda x: x[2:])
            orders: list[Coordinated | Period] = [*ended]
            orders += filter(None, (each.coordination for each in found))
            self._prefixes = {
                x: known.get(x) or self._loaded(x, Commits.load(node.store, x)) for x in orders
            }
            self._publish()
        for order, state in self._prefixes.items():
            emptied_ms = node.governance.orderer_lease(order.prefix).emptied_ms
            if emptied_ms > state.saved.emptied_ms and not state.period:
                self._prefixes[order] = self._loaded(order, Commits(emptied_ms))
                self._publish()
        return list(self._prefixes.values())

    def _loaded(self, order: Coordinated | Period, saved: Commits) -> _Prefix:
        state = _Prefix(order, saved, row=saved.row, version_row=saved.row)
        if not isinstance(order, Period):
            state.displaced = DisplacedVersions(self._node, order)
        state.uncommitted = {
            x: self._found_at_s(x, state.period) for x in sorted(saved.uncommitted)
        }
        return state

    def _state_of(self, namespace: str, period: Period | None = None) -> _Prefix | None:
        order = period or self._node.access.policies.of(namespace).coordination
        return next((each for each in self._states() if each.order == order), None)

    def _publish(self) -> None:
        ids = frozenset(id for each in self._prefixes.values() for id in each.uncommitted)
        if ids != self._node.graph.uncommitted:
            self._node.graph.uncommitted = ids
            self._news.notify()
            self._changed.set()
        ids = frozenset().union(*(x.displaced.ids for x in self._prefixes.values() if x.displaced))
        if ids != self._node.graph.displaced:
            self._node.graph.displaced = ids
            self._changed.set()

    async def _check(self, state: _Prefix, within_s: float = IN_FLIGHT_S) -> None:
        """Asks about new versions, and about the unproven verdicts of the last `within_s`."""
        if state.displaced and await state.displaced.follow_store():
            self._publish()
        try:
            await self._check_with_table(state, within_s)
        except QuorumNotMet:
            while state.period and (page := await self._page(state, state.estimated_row)):
                await self._check_memories(state, [id for _, id in page], is_estimate=True)
                state.estimated_row = page[-1][0]
            raise

    async def _page(self, state: _Prefix, after_row: int = 0) -> list[tuple[int, DeltaId]]:
        """The rows and ids of the next versions that have not been scanned."""
        row, prefix = max(state.row, after_row), state.order.prefix
        last = self._reader.last_row()  # later rows may be indexed out of order
        page = await self._node.graph.read_always(
            lambda index: index.versions.after_row(row, prefix, PAGE_COUNT), need=Need.under(prefix)
        )
        return [(number, id) for number, id in page if number <= last]

    async def _check_with_table(self, state: _Prefix, within_s: float) -> None:
        last = self._reader.last_row()
        since_s = trio.current_time() - within_s
        await self._check_all(state, [id for id, at_s in state.unproven.items() if at_s >= since_s])
        while state.row < last:
            page = await self._page(state)
            await self._check_memories(state, [id for _, id in page])
            state.version_row = page[-1][0] if page else state.version_row
            state.row = max(state.version_row, last if len(page) < PAGE_COUNT else 0)
        displaced = state.displaced
        if displaced and displaced.needs_sweep and trio.current_time() >= state.sweeps_from_s:
            await self._check_all(state, ids := await displaced.latest_versions())
            displaced.needs_sweep = False
            state.sweeps_from_s = trio.current_time() + len(ids) / SWEPT_PER_S

    async def _check_all(self, state: _Prefix, ids: Sequence[bytes]) -> None:
        for batch in batched(ids, PAGE_COUNT):
            await self._check_memories(state, batch)

    async def _check_memories(
        self, state: _Prefix, ids: Sequence[bytes], *, is_estimate: bool = False
    ) -> None:
        node, groups = self._node, dict[tuple[str, str], dict[str, None]]()

        def keys_of(index: GraphIndex) -> list[tuple[tuple[str, str], str] | None]:
            return [self._key_of(index, id) for id in ids]

        need = Need.under(state.order.prefix)
        found = await node.graph.read_always(keys_of, need=need) if ids else []
        count, gone = len(state.uncommitted), dict[bytes, Displacement]()
        for id, each in zip(ids, found, strict=True):
            if each and self._is_in(state, id, each[0][0]):
                groups.setdefault(each[0], {})[each[1]] = None
                if id in state.uncommitted:
                    state.by_key.setdefault(key_digest(*each[0], each[1]), set()).add(id)
            else:  # its whole memory is erased
                state.uncommitted.pop(id, None)
                gone[id] = Displacement.NONE
        if (state.displaced and state.displaced.update(gone)) or len(state.uncommitted) < count:
            state.by_key = {k: x for k, x in state.by_key.items() if x & state.uncommitted.keys()}
            self._publish()
        for (namespace, org), keys in groups.items():
            with suppress(StateError):  # the namespace needs an orderer of its own
                if not state.period:
                    await self._check_keys(namespace, bytes.fromhex(org), keys)
                    continue
                table = KeyTable(node, namespace, bytes.fromhex(org), state.period)
                if node.governance.has_replicas(state.order.prefix) and not is_estimate:
                    await self._read(table, list(keys), Verb.READ, WAIT_S_MAX)
                elif node.governance.orderer_lease(state.order.prefix).replicas:
                    table.assume_lost(keys)
                    await self.learn(table)

    def _is_in(self, state: _Prefix, id: bytes, namespace: str) -> bool:
        policy = self._node.access.policies.of(namespace)
        if not (period := state.period):
            return policy.coordination == state.order
        header = self._node.history.header_of(DeltaId(id))
        return period in policy.ended_periods and bool(header and period.covers(header.epochs))

    def _key_of(self, index: GraphIndex, id: bytes) -> tuple[tuple[str, str], str] | None:
        """The namespace, organisation and key of a memory, while any version has its body."""
        family = index.versions.family_of(id)
        keyed = index.versions.keyed_in(family) if family else None
        held = self._reader.delta(keyed) if keyed else None
        content = views.content_in(held.delta) if held else None
        if family is None or content is None or content.key is None:
            return None
        return index.versions.owner(family), content.key

    async def _check_keys(self, namespace: str, org: bytes, keys: Iterable[str]) -> None:
        table = await self.read(namespace, list(keys), org=org, wait_s=WAIT_S_MAX)
        contested = [key for key, value in table.values.items() if value.is_contested]
        if contested and table.may_swap:
            await self.pin(namespace, contested, org)

    async def _save(self, state: _Prefix) -> None:
        store, outcomes = self._node.store, self._node.key_outcomes
        known = Commits(state.saved.emptied_ms, state.version_row, frozenset(state.uncommitted))
        # First, because the saved row says that no earlier version needs a check.
        if state.displaced and not store.is_read_only and state.order in self._prefixes:
            await state.displaced.save()
        if (known != state.saved or outcomes.unsaved) and not store.is_read_only:
            written, writes = dict(outcomes.unsaved), outcomes.writes()
            await trio.to_thread.run_sync(store.apply, [known.to_write(state.order), *writes])
            state.saved = known
            outcomes.saved(written)

    async def finish(self) -> None:
        """Ends a command that ran without a network, and too briefly for a background pass."""
        node = self._node
        try:
            for state in self._states():
                if node.governance.orderer_lease(state.order.prefix).peers == [node.own.peer]:
                    await self.settle([state.order.prefix])
                await self._save(state)
        except StoreError as error:
            self._failed(error)

    # `StoreFollower`. The state is kept by prefix, and erased rows need no work.

    async def _background_pass(self) -> None:
        now_s = trio.current_time()
        failure: HiveError | None = None
        for state in self._states():
            is_due = now_s >= state.reviewed_at_s + self.idle_s and not state.period
            try:
                async with state.lock:
                    await self._check(state, math.inf if is_due else IN_FLIGHT_S)
                state.reviewed_at_s = now_s if is_due else state.reviewed_at_s
                state.failed_at_s = None
            except QuorumNotMet as error:
                failure = error
            await self._save(state)
            if any(at_s > now_s - IN_FLIGHT_S for at_s in state.unproven.values()):
                self._changed.set()
        if failure:
            raise failure

    def _failed(self, error: Exception) -> Delays:
        if not isinstance(error, QuorumNotMet):  # `hive doctor` and the reads report that
            self._node.log.write("error", "keys_not_checked", reason=str(error))
        return delays_s(RETRY_S, 4 * RETRY_S)

    def store_changed(self, erased_rows: Sequence[int]) -> None:
        super().store_changed(())

    @property
    def is_open(self) -> bool:
        return True

    def _is_needed(self) -> bool:
        return bool(self._states())

    async def _open(self) -> None:
        """There is nothing to open."""

    async def _add(self) -> None:
        self.row = self._reader.last_row()

    async def _erase(self, rows: Sequence[int]) -> None:
        """It keeps no text."""
