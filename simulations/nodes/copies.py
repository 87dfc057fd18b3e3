"""Tracks which issuers must have a change of the state that standbys share.

"A change that has reached no standby is lost with its disk" (docs/reference/standbys.md). A check
may therefore ignore a change only once every disk that had to have it is lost or reverted.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Final

from hive.node.concurrency.waiting import until
from hive.node.standbys.remote import PULL_INTERVAL_S

from .script import RESTRICTED
from .session import Session

QUIET_S: Final = PULL_INTERVAL_S + 5


async def await_exchange(session: Session, nodes: Sequence[str]) -> None:
    """Waits until these issuers have the same rows, or have had the time to exchange them."""
    has_one_region = len(set(map(session.deployment.region_of, nodes))) == 1

    def rows_at(node: str) -> frozenset[tuple[str, bytes, bytes]]:
        return frozenset(
            (name, row.key, row.value)
            for name, kind in session.world.node(node).standbys.kinds.items()
            for row in kind.rows()
            if has_one_region or not any(place.startswith(RESTRICTED) for place in row.namespaces)
        )

    await until(lambda: len(set(map(rows_at, nodes))) == 1, 0.5, QUIET_S)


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
        if partial:
            await await_exchange(self._session, self._nodes)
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
