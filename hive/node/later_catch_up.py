"""Tracks whether an online node may have missed other nodes' writes since its first catch-up.

The node tracks its own organisation and its partners apart, so that a partner cannot affect reads
of private namespaces. For each of the two, it is in one of three states:

| State | Entered when |
|---|---|
| `CUT_OFF` | Its disk fails, its record is not valid, it was suspended, or it lost the contact |
| `COMPARING` | None of those holds any longer |
| `CURRENT` | It has fetched what each linked peer has, or has waited `COMPARE_US_MAX` for them |

So the end of a fault is not enough: the node must also have a valid record, and catch up.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Final, Protocol

import trio

from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.node import clocks
from hive.node.facades.all import Facades
from hive.node.runtime.driver import Driver
from hive.node.storage.trial_write import try_write
from hive.protocol.commands import Refetch
from hive.store.lmdb.store import LmdbStore
from hive.trust.identity.clones import clones_in, sources_of
from hive.trust.identity.departures import departures
from hive.trust.identity.standbys import marked_nodes
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, PeerId, RecordId

COMPARE_US_MAX: Final = 30 * SECOND_US
"""A peer that never ends a comparison is awaited for this long. A fetch from a node of the same
organisation is awaited to its end."""
SUSPEND_US: Final = 10 * SECOND_US
"""`observe` runs every few seconds, so a longer gap means that the node did not run."""


class State(Enum):
    CURRENT = "current"
    CUT_OFF = "cut off"
    COMPARING = "comparing"


class Replica(Protocol):
    """The parts of a node that its catch-up concerns."""

    facades: Facades
    store: LmdbStore
    driver: Driver


class _Source:
    """The nodes of this organisation, or those of its partners."""

    def __init__(self) -> None:
        self.state = State.CURRENT
        self.can_write = False
        """Whether those nodes can write without this one. It is not updated while `CURRENT`."""
        self.since_us = 0
        self.fetched_from: list[PeerId] = []


class LaterCatchUp:
    """Available as `node.networking.listener.catch_up`. Call it on the event loop."""

    def __init__(
        self,
        node: Replica,
        presented_record: Callable[[], RecordId | None],
        renew_now: Callable[[], None],
        is_issuer: Callable[[], bool],
    ) -> None:
        """`presented_record` is the record that peers get in handshakes."""
        self._node = node
        self._presented_record = presented_record
        self._renew_now = renew_now
        self._is_issuer = is_issuer
        self._own = _Source()
        self._partners = _Source()
        self._observed_wall_us = 0
        """0 until the node has opened its ports."""
        self._failure_count = 0
        self._is_disk_failing = False
        self._has_own_fault = False
        self._is_trying_disk = False
        self._has_lost_commits = False
        self._renewed_us = 0
        self._was_expired_by_disk = False
        self.has_backlog = False
        """Whether writes waited at peers or in the inbox, at the last `observe`."""
        self.incomplete_namespaces: set[str] = set()
        """The namespaces that lacked deltas because of a quota, at the last `observe`."""

    def start(self, *, has_lapsed: bool) -> None:
        """`has_lapsed` says that the node's record had expired while the node was stopped."""
        self._observed_wall_us = clocks.read().wall_us
        if has_lapsed:
            self._cut_off(self._own, self._partners)

    def own_state(self) -> State:
        """The state towards this organisation's other nodes."""
        return self._state(self._own)

    def partner_state(self) -> State:
        return self._state(self._partners)

    def receives_writes(self) -> bool:
        """Whether any node's writes can arrive, although a source is `CUT_OFF`."""
        return not self._has_own_fault and bool(self._live_links())

    def is_recovering_from_disk(self) -> bool:
        """Whether a failing disk let this node's record expire, and the node is not back yet."""
        if self._was_expired_by_disk:
            self._update()
        return self._was_expired_by_disk

    def observe(self, nursery: trio.Nursery) -> None:
        """Call it every few seconds. It also tries a failed disk again."""
        facades = self._node.facades
        network = facades.network
        if self._node.store.write_failure and not self._is_trying_disk:
            self._is_trying_disk = True
            nursery.start_soon(self._try_disk)
        self._update()
        if not self._has_own_contact():
            self._cut_off(self._own)
        if network.is_alone or not network.is_fresh():
            self._cut_off(self._partners)
        self._observed_wall_us = clocks.read().wall_us
        self.incomplete_namespaces = facades.statistics.over_quota_namespaces()
        waits = self._node.driver.inbox.oldest_wait_us(clocks.read().monotonic_us)
        self.has_backlog = bool(waits or network.held_push_count() or network.catch_up()[1])

    async def _try_disk(self) -> None:
        try:
            await trio.to_thread.run_sync(try_write, self._node.store)
        finally:
            self._is_trying_disk = False
        self._update()

    def _state(self, source: _Source) -> State:
        """A node that is current, or whose source cannot write, needs only a look at the clock."""
        is_lagging = source.state is not State.CURRENT and source.can_write
        if is_lagging or self._node.store.write_failure or self._was_suspended():
            self._update()
        return source.state if source.can_write else State.CURRENT

    def _was_suspended(self) -> bool:
        return 0 < self._observed_wall_us < clocks.read().wall_us - SUSPEND_US

    def _update(self) -> None:
        node = self._node
        network = node.facades.network
        record = self._presented_record() or node.facades.own.record
        is_valid = node.facades.records.live_chain(record) is not None
        self._note_disk(is_valid=is_valid)
        was_suspended = self._was_suspended()
        if was_suspended:
            self._observed_wall_us = clocks.read().wall_us
        if not is_valid:
            self._renewed_us = clocks.read().monotonic_us
        is_disk_hung = node.driver.is_commit_late
        self._has_lost_commits |= is_disk_hung
        self._has_own_fault = self._is_disk_failing or is_disk_hung or not is_valid or was_suspended
        if self._has_own_fault:
            self._cut_off(self._own, self._partners)
            return
        if self._own.state is not State.CURRENT and self._has_own_contact():
            self._advance(self._own, self._own_links())
        if self._partners.state is not State.CURRENT and network.is_fresh():
            self._advance(self._partners, self._live_links())
        self._end_recovery()

    def _note_disk(self, *, is_valid: bool) -> None:
        """A full volume counts for an expired record, because a renewal must save a key file."""
        node = self._node
        failure_count = node.facades.network.store_failure_count
        is_failing = node.store.write_failure is not None or failure_count != self._failure_count
        if not (is_valid or is_failing):
            is_failing = node.store.volume_space().free_bytes < DELTA_BYTES_MAX
        self._failure_count = failure_count
        self._has_lost_commits |= is_failing
        if is_failing and not is_valid:
            self._was_expired_by_disk = node.facades.governance.has_other_nodes()
        if self._is_disk_failing and not is_failing and not is_valid:
            self._renew_now()
        self._is_disk_failing = is_failing

    def _cut_off(self, *sources: _Source) -> None:
        for source in sources:
            source.state = State.CUT_OFF
            source.can_write = self._own_can_write() if source is self._own else self._has_partner()

    def _advance(self, source: _Source, links: list[PeerId]) -> None:
        network = self._node.facades.network
        now_us = clocks.read().monotonic_us
        if not links:
            return
        if source.state is State.CUT_OFF:
            source.state = State.COMPARING
            source.since_us = now_us
            source.fetched_from = []
            if not network.is_comparing:  # the links have outlived the fault
                self._node.driver.tell(Refetch())
            return
        source.fetched_from = [
            peer for peer in links if peer in source.fetched_from or network.has_fetched_from(peer)
        ]
        is_stored = not self._node.facades.statistics.queues().delta_count
        _, remaining = network.catch_up()
        is_fetching = source is self._own and any(map(remaining.get, links))
        is_late = now_us - source.since_us >= COMPARE_US_MAX and not is_fetching
        if (is_stored and source.fetched_from == links) or is_late:
            source.state = State.CURRENT

    def _end_recovery(self) -> None:
        """A node that reaches nobody after its renewal serves again, with warnings."""
        own = self._own
        partners = self._partners
        if own.state is State.CURRENT:
            self._has_lost_commits = False
        is_lagging = any(
            source.can_write and source.state is not State.CURRENT for source in (own, partners)
        )
        is_late = clocks.read().monotonic_us - self._renewed_us >= COMPARE_US_MAX
        if not is_lagging or (is_late and own.state is not State.COMPARING):
            self._was_expired_by_disk = False

    def _live_links(self) -> list[PeerId]:
        """The link to a peer stays open after failure detection has declared it dead."""
        network = self._node.facades.network
        contacts = filter(None, map(network.contact, network.linked_peers()))
        return [contact.peer for contact in contacts if not contact.is_dead]

    def _own_links(self) -> list[PeerId]:
        network = self._node.facades.network
        contacts = filter(None, map(network.contact, self._live_links()))
        return [contact.peer for contact in contacts if network.is_of_own_org(contact)]

    def _has_own_contact(self) -> bool:
        return bool(self._own_links()) and self._node.facades.network.is_fresh_within_org()

    def _own_can_write(self) -> bool:
        """A writer needs an issuer, so the only issuer misses its writes only through its disk."""
        facades = self._node.facades
        trust = facades.trust
        own = facades.own
        if self._has_lost_commits and self._own_links():
            return True
        others = {chain.identity for chain in marked_nodes(trust, own.org)} - {own.inception}
        if self._was_expired_by_disk or not self._is_issuer():
            members = facades.roster.local_members()
            others.update(member.node for member in members if member.org == own.org)
        return bool(others - {own.inception} - self._replaced_nodes())

    def _replaced_nodes(self) -> set[Inception]:
        """The identities that nodes of this organisation had before a restore."""
        facades = self._node.facades
        clones = clones_in(facades.trust, facades.own.org)
        return {Inception(source.inception) for clone in clones for source in sources_of(clone)}

    def _has_partner(self) -> bool:
        trust = self._node.facades.trust
        return trust.org_count - len(departures(trust)) > 1 and not trust.own_exits()
