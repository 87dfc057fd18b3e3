"""A pool's dealings with the other nodes of its organisation, so that claims have one orderer.

An ordinary node refuses claims as soon as another node holds the namespace. So only a second pool
could order them too, and only standbys form pools. The primary keeps a list of *rivals* in the
table: the standbys that are, or may be, in another pool.

Of two pools, the later one always lists the earlier one. It is founded only once every standby of
its region has answered, and it lists the silent ones of other regions until they do. Any later
silence changes nothing, so claims do not depend on a node outside the pool.
"""

from __future__ import annotations

from typing import Final

from hive.errors import HiveError
from hive.node.network.links import Link
from hive.node.pool.host import PoolHost
from hive.node.pool.primary import Primary
from hive.node.pool.table import FOR_EVER_MS, PoolTable, Term
from hive.node.pool.voting import Voting, now_us
from hive.protocol.certified_log.entries import Voter
from hive.protocol.pool.frames import PoolFrame
from hive.wire.ids import PeerId

_RIVALS: Final = b"rivals"
"""The pool's generation and the rivals' peer ids in hex, separated by spaces."""


class Outsiders:
    def __init__(self, node: PoolHost, voting: Voting, table: PoolTable, primary: Primary) -> None:
        self._node = node
        self._voting = voting
        self._membership = voting.membership
        self._table = table
        self._primary = primary
        self._greeted: dict[PeerId, Link] = {}
        self._reviewed: tuple[Term, list[Voter]] | None = None
        """The list in the table, which only this node changes during that term."""

    async def run(self) -> None:
        while True:
            await self._voting.changed.wait()
            self._greet_ordinary_nodes()
            term = self._primary.term
            try:
                reviewed = self._reviewed
                if self._primary.has_lease(term, now_us()):
                    self.rivals(term)
                if self._reviewed != reviewed:
                    await self._table.save()
            except HiveError as error:
                self._node.log.write("warning", "pool_upkeep_failed", reason=str(error))

    def rivals(self, term: Term) -> list[Voter]:
        """Updates the list from the standbys' answers. Only the primary of that term may ask."""
        membership = self._membership
        listed = [rival.peer for rival in self._listed(term)]
        silent = membership.silent(now_us())
        rivals = [
            standby
            for peer, standby in membership.standbys.items()
            if (peer in listed if standby in silent else self._is_in_another_pool(peer))
        ]
        if self._reviewed != (term, rivals):
            words = [str(term.generation), *(rival.peer.hex() for rival in rivals)]
            self._table.put(term, _RIVALS, " ".join(words).encode(), FOR_EVER_MS)
            self._reviewed = term, rivals
        return rivals

    def _listed(self, term: Term) -> list[Voter]:
        if self._reviewed and self._reviewed[0] == term:
            return self._reviewed[1]
        standbys = self._membership.standbys.values()
        generation, *peers = self._table.get(_RIVALS).decode().split(" ")
        if generation == str(term.generation):
            return [standby for standby in standbys if standby.peer.hex() in peers]
        return [standby for standby in standbys if standby.region != self._membership.node.region]

    def _is_in_another_pool(self, peer: PeerId) -> bool:
        heard = self._membership.heard[peer]
        if heard.hello is None:
            return heard.has_other_pool
        return heard.hello.generation not in (0, self._membership.generation)

    def _greet_ordinary_nodes(self) -> None:
        """One hello on each link lets them name the pool. Standbys get one at every heartbeat."""
        node = self._node
        if (links := node.driver.links) is None or self._membership.election is None:
            return
        linked = {
            peer: links.link_to(peer)
            for peer in node.network.linked_peers()
            if peer in links.peers and peer not in self._membership.standbys
            if (contact := node.network.contact(peer)) and contact.is_greeted
        }
        for peer, link in linked.items():
            if link.end.org == node.own.org and self._greeted.get(peer) is not link:
                hello = self._membership.hello(now_us()).to_body()
                links.send(peer, PoolFrame(0, False, 0, True, hello).to_body())
        self._greeted = linked
