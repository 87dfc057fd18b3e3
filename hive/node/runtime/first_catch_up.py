"""Tracks whether a new node has fetched the memories that were written before it joined, and a
restored node those that were written after its backup.

The state is stored, because a node that restarts halfway has data but is not complete. Later
catch-ups are not tracked: a node with data keeps serving, as in any partition.

A peer that is itself catching up is no source. But a restored node stops waiting once it has
fetched from every possible source, so that the nodes of a restored organisation all become ready.
So does a new standby whose sources were retired or revoked.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.errors import HiveError
from hive.node import clocks
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.protocol.ports import PutMeta
from hive.protocol.roster.members import Member
from hive.protocol.state.first_catch_up import AFTER_RESTORE, DONE, FIRST_CATCH_UP_META, PENDING
from hive.store.backups.marks import RESTORED
from hive.store.lmdb.store import LmdbStore
from hive.trust.identity.clones import clones_in, sources_of
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, PeerId, peer_id

POLL_S: Final = 0.2
STALLED_US: Final = 30 * SECOND_US
"""Once one source has nothing more, peers that deliver nothing for this long are not awaited."""


class FirstCatchUp:
    def __init__(
        self,
        facades: Facades,
        store: LmdbStore,
        log: Log,
        *,
        has_seeds: bool,
        is_issuer: bool,
        is_founder: bool,
        inviter: Inception | None,
    ) -> None:
        """`inviter` is the node that made this one a standby."""
        self._inviter = inviter
        self._facades, self._store, self._log = facades, store, log
        self._is_issuer, self._is_founder = is_issuer, is_founder
        state = store.meta(FIRST_CATCH_UP_META)
        if store.meta(RESTORED) and state in (None, DONE) and not store.is_read_only:
            state = AFTER_RESTORE
            store.apply([PutMeta(FIRST_CATCH_UP_META, state)])
        self.is_after_restore = state == AFTER_RESTORE
        is_new = state is None and not store.last_row() and (has_seeds or not is_founder)
        if is_new and not store.is_read_only:
            store.apply([PutMeta(FIRST_CATCH_UP_META, PENDING)])
        self._is_done = not (is_new or state in (PENDING, AFTER_RESTORE))
        self._fetched_from: list[PeerId] = []
        """The linked peers that have had nothing more to give at some moment. Under steady writes,
        that may never be true of all at once."""
        self._fetched_from_pending: list[PeerId] = []
        """The same for the peers that are catching up too."""
        self._has_own_orgs_data = False
        self._progress: tuple[int, bool] = (0, False)
        self._progressed_us = 0

    def is_pending(self) -> bool:
        """False on a new founder without a link, which may be the first node to start.

        Call it on the event loop.
        """
        if not self._is_done and self._has_caught_up():
            self._finish()
        if self.is_after_restore:
            return not self._is_done
        is_first = self._is_founder and not self._facades.network.connected_count
        return not (self._is_done or is_first)

    def is_new(self) -> bool:
        """Whether the catch-up of a node that has just joined is pending."""
        return not self.is_after_restore and self.is_pending()

    def awaits_own_org(self) -> bool:
        """Whether a new node may still lack writes that its organisation's linked nodes have.

        Private namespaces are complete from then on, even while it still fetches from partners.
        """
        return self.is_new() and not self._has_own_orgs_data

    def awaited(self) -> list[str]:
        """After a restore: the nodes or partners that could supply what is still missing.

        The organisation's data needs one of its other nodes, and so does each prefix that is
        restricted to regions. An organisation's only node needs any partner.
        """
        facades = self._facades
        access = facades.access
        members = self._other_members()
        own = [member for member in members if member.org == facades.own.org]
        if not own:
            if self._fetched_from or facades.trust.own_exits():
                return []
            unknown = facades.governance.orgs_without(facades.roster.local_members())
            return self._not_fetched(members) + unknown
        groups = [own] + [
            [member for member in own if access.may_be_in((member.region,), prefix)]
            for prefix in access.rules.region_prefixes()
            if access.may_hold(facades.own.peer, prefix)
        ]
        return [
            name
            for group in groups
            if not any(self._has_supplied(member) for member in group)
            for name in self._not_fetched(group)
        ]

    def _not_fetched(self, members: list[Member]) -> list[str]:
        return [
            member.name
            for member in members
            if peer_id(member.node, member.org) not in self._fetched_from_pending
        ]

    def stop_awaiting_partners(self) -> None:
        """For a restored node that is its organisation's only one, and reaches no partner."""
        facades = self._facades
        if self.is_after_restore and not (self._is_done or facades.network.caught_up_peers()):
            orgs = [member.org for member in self._other_members()]
            if facades.own.org not in orgs:
                self._finish()

    def _has_no_source_left(self) -> bool:
        """Whether this standby's inviter was removed, and it has fetched from all the other nodes
        of its organisation, which are catching up too."""
        facades = self._facades
        inviter = facades.roster.find(self._inviter) if self._inviter else None
        if inviter is None or not facades.roster.without_own_exit(inviter).is_removed:
            return False
        others = [member for member in self._other_members() if member.org == facades.own.org]
        return not self._not_fetched(others)

    def _other_members(self) -> list[Member]:
        """Leaves out the identities that a restore has replaced, unless they are linked."""
        facades = self._facades
        clones = clones_in(facades.trust, facades.own.org)
        replaced = {source.inception for clone in clones for source in sources_of(clone)}
        return [
            member
            for member in facades.roster.local_members()
            if member.node != facades.own.inception
            if member.node not in replaced
            or facades.network.is_connected(peer_id(member.node, member.org))
        ]

    def _has_supplied(self, member: Member) -> bool:
        return peer_id(member.node, member.org) in self._fetched_from

    def _finish(self) -> None:
        self._is_done = True
        self._store.submit([PutMeta(FIRST_CATCH_UP_META, DONE)], self._saved)

    async def run(self) -> None:
        """Notices the end even if nobody asks."""
        while not self._is_done:
            await trio.sleep(POLL_S if self._facades.network.connected_count else 5 * POLL_S)
            self.is_pending()

    def _saved(self, error: HiveError | None) -> None:
        if error:
            self._log.write("warning", "first_catch_up_not_saved", reason=str(error))

    def _has_caught_up(self) -> bool:
        network, now_us = self._facades.network, clocks.read().monotonic_us
        # In a new federation every node is new, so the founders must not wait for the others.
        linked = network.linked_peers() if self._is_founder else network.caught_up_peers()
        is_withheld = self._facades.access.is_withheld_from
        if self.is_after_restore:  # nothing is compared with a peer that may have been revoked
            linked = [peer for peer in network.caught_up_peers() if not is_withheld(peer)]
        self._fetched_from_pending = [
            peer
            for peer in network.linked_peers()
            if peer not in linked and not is_withheld(peer)
            if peer in self._fetched_from_pending or network.has_fetched_from(peer)
        ]
        self._fetched_from = [
            peer for peer in linked if peer in self._fetched_from or network.has_fetched_from(peer)
        ]
        if self.is_after_restore:
            has_source = not self.awaited()
        else:
            has_source = any(map(self._is_source, self._fetched_from))
        is_orphan = not (has_source or self.is_after_restore) and self._has_no_source_left()
        has_source |= is_orphan
        if (progress := (network.catch_up()[0], has_source)) != self._progress:
            self._progress, self._progressed_us = progress, now_us
        if not has_source or self._facades.governance.status().is_catching_up:
            return False
        is_stored = not self._facades.statistics.queues().delta_count
        self._has_own_orgs_data |= is_stored and self._has_fetched_from_own_org(linked)
        is_complete = is_stored and self._fetched_from == linked
        if is_orphan and linked:  # the search for peers may yet find the inviter's successor
            is_complete &= network.has_joined
        return is_complete or now_us - self._progressed_us >= STALLED_US

    def _has_fetched_from_own_org(self, linked: list[PeerId]) -> bool:
        network = self._facades.network
        own = [
            peer
            for peer in linked
            if (contact := network.contact(peer)) and network.is_of_own_org(contact)
        ]
        return bool(own) and all(peer in self._fetched_from for peer in own)

    def _is_source(self, peer: PeerId) -> bool:
        """A partner's node is no source for private namespaces. An organisation's first node, the
        issuer, has none to fetch."""
        network = self._facades.network
        contact = network.contact(peer)
        if contact is None or self._is_issuer:
            return self._is_issuer
        return network.is_of_own_org(contact) or network.may_hold_interest(contact)
