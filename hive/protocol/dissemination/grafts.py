"""Repairs a tree in a quiet network: requests overdue payloads, and makes that link eager."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from hive.batches import batched
from hive.protocol.dissemination.edges import Link, Views
from hive.protocol.dissemination.messages import (
    DIGEST_COUNT_MAX,
    Graft,
)
from hive.protocol.dissemination.missing import Missing
from hive.protocol.dissemination.payloads import Arriving
from hive.protocol.dissemination.ranked_trees import RankedTrees
from hive.protocol.dissemination.sender import Sender
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId


class Grafts:
    """Asks the announcers of each overdue id in turn. `arriving` finds an id that is in ingress."""

    def __init__(
        self,
        config: TreeConfig,
        sender: Sender,
        views: Views,
        trees: RankedTrees,
        missing: Missing,
        arriving: Callable[[bytes], Arriving | None],
    ) -> None:
        self._config = config
        self._sender = sender
        self._views = views
        self._trees = trees
        self._missing = missing
        self._arriving = arriving

    def ticked(self, now_us: MonotonicUs) -> list[PeerId]:
        """Sends the grafts that are due. Returns the peers that left too many unanswered."""
        wanted: dict[tuple[PeerId, str], list[bytes]] = {}
        silent: dict[PeerId, None] = {}
        for ask in self._missing.due(now_us, self._patience_us):
            arriving = self._arriving(ask.id)
            if ask.id in self._sender.payloads or (
                arriving is not None and not arriving.is_in_vain
            ):
                continue  # it has arrived, and slow ingress is not the peer's fault
            if ask.failed is not None:
                silent[ask.failed] = None
            if ask.announcer is not None:
                wanted.setdefault((ask.announcer, ask.namespace), []).append(ask.id)
            elif ask.failed is not None and arriving is None:
                self._missing.to_reconcile[ask.failed] = None
        for (peer, namespace), ids in wanted.items():
            if peer in self._sender.links:
                self.graft(self._sender.links[peer], namespace, ids, now_us)
        return [peer for peer in silent if self._count_unanswered(peer)]

    def graft(self, link: Link, namespace: str, ids: Sequence[bytes], now_us: MonotonicUs) -> None:
        if not ids and self._views.is_in_mesh(link.peer):
            return
        self._trees.hold(namespace, link, now_us)
        for page in list(batched(ids, DIGEST_COUNT_MAX)) or [ids]:
            self._sender.counts.grafts += len(page)
            self._sender.send_if_allowed(link, Graft(namespace, b"".join(page)))

    def _patience_us(self, peer: PeerId) -> int:
        """How long an announcer has to answer a graft before the next one is asked."""
        link = self._sender.links.get(peer)
        return self._config.next_us(link is not None and link.is_far)

    def _count_unanswered(self, peer: PeerId) -> bool:
        """Returns whether the peer has just reached the limit."""
        link = self._sender.links.get(peer)
        if link is None:
            return False
        link.unanswered += 1
        return link.unanswered == self._config.failure_max
