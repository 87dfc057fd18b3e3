"""Tracks which issuers must have a change of the state that standbys share.

"A change that has reached no standby is lost with its disk" (docs/reference/standbys.md). A check
may therefore ignore a change only once every disk that had to have it is lost or reverted.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from ..session import Session


class Copies:
    def __init__(self, session: Session, nodes: Sequence[str]) -> None:
        self._session = session
        self._nodes = nodes
        self._holders: dict[Hashable, set[str]] = {}

    def note_change(self, change: Hashable, node: str) -> None:
        """Under a fault, it may stay on its node until `note_settled`."""
        self._holders[change] = {*self._nodes} if self._session.is_calm else {node}

    def note_lost_disk(self, node: str) -> None:
        for holders in self._holders.values():
            holders.discard(node)

    async def note_settled(self) -> None:
        partial = [nodes for nodes in self._holders.values() if 0 < len(nodes) < len(self._nodes)]
        for node in self._nodes if partial else ():
            await self._session.world.node(node).standbys.catch_up()
        for holders in partial:
            holders.update(self._nodes)

    def is_lost(self, change: Hashable) -> bool:
        return not self._holders[change]

    def is_only_at(self, change: Hashable, node: str) -> bool:
        return self._holders[change] == {node}

    @property
    def has_losses(self) -> bool:
        return not all(self._holders.values())

    def has_all(self, node: str) -> bool:
        return all(node in holders for holders in self._holders.values())

    def reaches_all(self, node: str) -> bool:
        """Whether the node has each change, or can fetch it."""
        reached = {other for other in self._nodes if self._session.world.reaches(node, other)}
        return all(holders & reached for holders in self._holders.values())
