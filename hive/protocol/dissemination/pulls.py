"""Fetches overdue payloads under load, without causing a second copy.

In a quiet network, an announced payload that does not arrive is lost, and a graft repairs the tree.
Under load it probably waits in some queue. A graft would then bring it twice, and its new edge
would duplicate all that follows. No timeout tells the two cases apart, so the node asks:

1. It sends `CancelPushes` with the overdue ids to each neighbour that might push them.
2. Each answers with `Sent`. The node waits for the pushes that were in flight by then.
3. It requests the ids that are still missing from one announcer, with `WantPushes`.

The tree does not change. A pulled payload is only announced to others, because the tree's copy may
still reach them. One such *round* runs at a time, so a backlog makes rounds larger, not more. If
rounds go on although no node nearby is busy, the tree lacks an edge, and one is grafted after all.

A neighbour can prolong a round beyond `SILENCE_US` only by delivering payloads that were missing.
So a relay that is slow, or that pretends to be, is bypassed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from hive.batches import batched
from hive.protocol.dissemination.congestion import Congestion
from hive.protocol.dissemination.edges import Link
from hive.protocol.dissemination.flow import SILENCE_US, FlowPorts
from hive.protocol.dissemination.messages import DIGEST_COUNT_MAX, CancelPushes, WantPushes
from hive.protocol.dissemination.missing import Missing, MissingId
from hive.protocol.dissemination.payloads import Arriving
from hive.protocol.dissemination.sender import Sender
from hive.protocol.limits.load_state import Load
from hive.protocol.messages import HOPS_MAX
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import PeerId

ROUND_SPACING_US: Final = SECOND_US // 4
"""The least time between the starts of two rounds."""


class Pulls:
    """Runs the rounds.

    `may_push` tells whether a neighbour might push a namespace, `arriving` finds an id that is in
    ingress, and `graft` requests ids of one namespace with a `Graft`.
    """

    def __init__(
        self,
        config: TreeConfig,
        sender: Sender,
        missing: Missing,
        ports: FlowPorts,
        *,
        congestion: Congestion,
        may_push: Callable[[Link, str, int], bool],
        arriving: Callable[[bytes], Arriving | None],
        graft: Callable[[Link, str, Sequence[bytes], MonotonicUs], None],
    ) -> None:
        self._config = config
        self._sender = sender
        self._missing = missing
        self._ports = ports
        self._congestion = congestion
        self._may_push = may_push
        self._arriving = arriving
        self._graft = graft
        self._overdue: dict[bytes, MissingId] = {}
        """The ids of the running round."""
        self._awaited: dict[PeerId, int] = {}
        """The neighbours that the round waits for, each with the number that it must confirm."""
        self._number = 0
        self._began_us = 0
        self._pulling_since_us = 0
        self._pulled_at_us = 0
        self._next_us = 0
        """When the running round is checked again, or else the next one may begin."""

    @property
    def is_running(self) -> bool:
        return bool(self._overdue)

    @property
    def deadline(self) -> int | None:
        if self._overdue:
            return self._next_us
        due_us = self._missing.deadline
        return None if due_us is None else max(due_us, self._next_us)

    @property
    def _patience_us(self) -> int:
        return SILENCE_US + 2 * self._ports.meter.spacing_us

    def ticked(self, now_us: MonotonicUs) -> None:
        if not self._overdue and now_us >= self._next_us:
            self._begin(now_us)
        self.advance(now_us)

    def _begin(self, now_us: MonotonicUs) -> None:
        links = self._sender.links
        backlogged = [
            peer
            for peer, link in links.items()
            if link.inflow.backlog_count(now_us) and self._is_delivering(link, now_us)
        ]
        is_bottleneck = any(map(self._ports.has_queued_pushes, backlogged))
        for id, lack in self._missing.take_due(now_us):
            self._next_us = now_us + ROUND_SPACING_US
            is_refused = self._drop_refused(id, lack)
            is_expired = now_us > lack.announced_at + self._config.cache_us
            is_coming = lack.last_asked in backlogged
            # Under load, ingress has most likely deferred the copy until its predecessor arrives.
            if is_expired or (
                is_refused and self._congestion.load_in(lack.namespace, now_us) is not Load.QUIET
            ):
                self._missing.give_up(id)
            elif self._is_in_ingress(id) or is_bottleneck or is_coming:
                self._missing.postpone(id, now_us + self._patience_us)
            else:
                self._overdue[id] = lack
        if self._overdue:
            self._began_us = now_us
            for link in links.values():
                self._cancel(link, now_us)

    def _is_in_ingress(self, id: bytes) -> bool:
        arriving = self._arriving(id)
        return arriving is not None and not arriving.is_in_vain

    def _drop_refused(self, id: bytes, lack: MissingId) -> bool:
        """Whether ingress did not take a copy. If so, its senders are not asked again."""
        arriving = self._arriving(id)
        if arriving is None or not arriving.is_in_vain:
            return False
        for peer in arriving.ways:
            lack.announcers.pop(peer, None)
        return True

    def _cancel(self, link: Link, now_us: int) -> None:
        namespaces = dict.fromkeys(lack.namespace for lack in self._overdue.values())
        is_pushed = {name: self._may_push(link, name, now_us) for name in namespaces}
        ids = [
            id
            for id, lack in self._overdue.items()
            if is_pushed[lack.namespace] or lack.last_asked == link.peer
        ]
        for page in _pages(ids):
            self._number += 1
            self._awaited[link.peer] = self._number
            self._sender.send(link, CancelPushes(self._number, page))

    def _is_delivering(self, link: Link, now_us: int) -> bool:
        return now_us < link.inflow.late_until_us or self._ports.has_queued_pushes(link.peer)

    def advance(self, now_us: MonotonicUs) -> None:
        """Ends the running round if nothing that it cancelled can still arrive."""
        if not self._overdue:
            return
        links = self._sender.links
        self._awaited = {
            peer: number
            for peer, number in self._awaited.items()
            if peer in links and self._must_wait(links[peer], number, now_us)
        }
        if self._awaited and any(id in self._missing for id in self._overdue):
            self._next_us = now_us + ROUND_SPACING_US
            return
        self._pull(now_us)
        self._overdue = {}
        self._awaited = {}
        spacing_us = 2 * self._congestion.spacing_nearby_us(now_us)
        self._next_us = self._began_us + max(ROUND_SPACING_US, spacing_us)

    def _must_wait(self, link: Link, number: int, now_us: int) -> bool:
        inflow = link.inflow
        has_answered = inflow.report.cancel_number >= number
        if has_answered and inflow.received_bytes >= inflow.cancelled_at_bytes:
            return False
        if self._is_delivering(link, now_us):
            return now_us < self._began_us + self._config.cache_us
        if now_us >= self._began_us + self._patience_us:
            inflow.is_silent = not has_answered
            return False
        return not inflow.is_silent

    def _pull(self, now_us: MonotonicUs) -> None:
        """Asks as few announcers as possible, so that each log arrives in order."""
        links = self._sender.links
        lacks = {id: lack for id, lack in self._overdue.items() if id in self._missing}
        offers = Counter(peer for lack in lacks.values() for peer in lack.announcers)

        def preference(peer: PeerId) -> tuple[bool, int, bool, int]:
            link = links[peer]
            is_slow = link.inflow.is_silent or link.inflow.backlog_count(now_us) > 0
            return not is_slow, -link.failed_pulls, not link.is_far, offers[peer]

        for peer in dict.fromkeys(lack.last_asked for lack in lacks.values()):
            if peer is not None and peer in links:
                links[peer].failed_pulls += 1
        ranked = sorted((peer for peer in offers if peer in links), key=preference, reverse=True)
        wanted: dict[PeerId, list[bytes]] = {}
        for id, lack in lacks.items():
            self._missing.postpone(id, now_us + self._patience_us)
            if self._is_in_ingress(id):
                continue
            announcer = next((peer for peer in ranked if peer in lack.announcers), None)
            if announcer is None:
                self._missing.give_up(id)
                continue
            lack.asked[announcer] = lack.announcers.pop(announcer)
            lack.is_pulled = True
            wanted.setdefault(announcer, []).append(id)
        for announcer, ids in wanted.items():
            for page in _pages(ids):
                self._sender.send(links[announcer], WantPushes(page))
            self._repair_if_due(links[announcer], self._overdue[ids[0]], now_us)

    def _repair_if_due(self, link: Link, lack: MissingId, now_us: MonotonicUs) -> None:
        repair_us = self._config.repair_us
        is_congested = self._congestion.load(now_us) not in (Load.QUIET, Load.FLOWING)
        if is_congested or now_us > self._pulled_at_us + repair_us:
            self._pulling_since_us = now_us
        self._pulled_at_us = now_us
        is_on_tree = lack.asked[link.peer] < HOPS_MAX
        if is_on_tree and now_us > self._pulling_since_us + repair_us:
            self._pulling_since_us = now_us
            self._graft(link, lack.namespace, (), now_us)


def _pages(ids: Sequence[bytes]) -> Iterator[bytes]:
    for batch in batched(ids, DIGEST_COUNT_MAX):
        yield b"".join(batch)
