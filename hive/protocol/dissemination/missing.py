"""Ids that were announced but have not arrived, and the timers for grafting them."""

from __future__ import annotations

import heapq
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import field

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.backoff import Delays
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId


@dataclass(slots=True)
class MissingId:
    """One missing id.

    `told_by` announced it first. `announcers` are the peers still to ask and `asked` those already
    asked, both in order and with their hop counts.
    """

    namespace: str
    told_by: PeerId
    announcers: dict[PeerId, int]
    due_at: MonotonicUs
    announced_at: MonotonicUs
    asked: dict[PeerId, int] = field(default_factory=dict)
    number: int = 0
    """Its position among all announced ids."""
    is_pulled: bool = False
    """Whether its pushes were cancelled; see `pulls`."""

    @property
    def last_asked(self) -> PeerId | None:
        return next(reversed(self.asked), None)


@dataclass(frozen=True, slots=True)
class GraftRequest:
    """An id to graft from `announcer`. `failed` was asked before and did not deliver."""

    id: bytes
    namespace: str
    announcer: PeerId | None
    failed: PeerId | None


class Missing:
    """The graft timers. Cancelled entries stay in the heap and are skipped when popped."""

    def __init__(self, config: TreeConfig) -> None:
        self._config = config
        self._lacks: dict[bytes, MissingId] = {}
        self._told_by: dict[PeerId, OrderedDict[bytes, None]] = {}
        self._due: list[tuple[MonotonicUs, bytes]] = []
        self._announced_count = 0
        self.to_reconcile: dict[PeerId, None] = {}
        """The announcers of the ids that were given up. The caller clears it."""
        self.dropped_count = 0
        self.patience_us = 0
        """The shortest wait before a first graft. It adapts to how late pushed payloads arrive."""

    def __len__(self) -> int:
        return len(self._lacks)

    def __contains__(self, id: bytes) -> bool:
        return id in self._lacks

    def has_old(self, now_us: int, *, is_busy: bool) -> bool:
        """Whether the oldest id is overdue.

        One peer can invent ids, so a node that is not busy itself needs two announcers.
        """
        oldest = next(iter(self._lacks.values()), None)
        if oldest is None or len(oldest.announcers | oldest.asked) < (1 if is_busy else 2):
            return False
        return now_us > oldest.announced_at + self._config.graft_longest_us

    def is_pulled(self, id: bytes) -> bool:
        return id in self._lacks and self._lacks[id].is_pulled

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next graft is due."""
        while self._due:
            due, id = self._due[0]
            lack = self._lacks.get(id)
            if lack is not None and lack.due_at == due:
                return due
            heapq.heappop(self._due)
        return None

    def announced(
        self,
        id: bytes,
        namespace: str,
        peer: PeerId,
        hops: int,
        now_us: MonotonicUs,
        wait_us: int,
    ) -> None:
        """Records an announcement. Before the first graft, an earlier due time takes precedence."""
        due_at = MonotonicUs(now_us + wait_us)
        lack = self._lacks.get(id)
        if lack is None:
            if len(self._lacks) >= self._config.missing_max and not self._make_room(peer):
                return
            lack = self._lacks[id] = MissingId(namespace, peer, {}, due_at, now_us)
            self._announced_count += 1
            lack.number = self._announced_count
            self._told_by.setdefault(peer, OrderedDict())[id] = None
            heapq.heappush(self._due, (due_at, id))
        elif not lack.asked and due_at < lack.due_at:
            lack.due_at = due_at
            lack.announcers = {peer: hops, **lack.announcers}
            heapq.heappush(self._due, (due_at, id))
        if peer not in lack.asked:
            lack.announcers.setdefault(peer, hops)

    def hurry(self, peer: PeerId, now_us: MonotonicUs) -> None:
        """Ends the wait for the ids that a new parent announced, because it will not push them."""
        for id, lack in self._lacks.items():
            if peer in lack.announcers:
                self.announced(id, lack.namespace, peer, lack.announcers[peer], now_us, 0)

    def _make_room(self, peer: PeerId) -> bool:
        """Evicts an id of the peer that announced the most, if it announced at least two more than
        `peer`. Returns whether there is room now.

        A peer that invents ids therefore cannot displace the announcements of others.
        """
        self.dropped_count += 1
        most = max(self._told_by.values(), key=len)
        if len(self._told_by.get(peer, ())) + 1 >= len(most):
            return False
        self.remove(next(iter(most)))
        return True

    def remove(self, id: bytes) -> MissingId | None:
        """Stops waiting for an id, and returns its entry if there was one."""
        lack = self._lacks.pop(id, None)
        if lack is not None:
            told = self._told_by[lack.told_by]
            del told[id]
            if not told:
                del self._told_by[lack.told_by]
        return lack

    def forget(self, peer: PeerId) -> None:
        """Removes the peer from the announcers of every id."""
        for lack in self._lacks.values():
            lack.announcers.pop(peer, None)

    def give_up(self, id: bytes) -> None:
        """Leaves an id to reconciliation."""
        if (lack := self.remove(id)) is not None:
            self.to_reconcile[next(iter(lack.announcers), lack.told_by)] = None

    def postpone(self, id: bytes, due_us: int) -> None:
        """Sets the timer of a missing id."""
        self._lacks[id].due_at = MonotonicUs(due_us)
        heapq.heappush(self._due, (MonotonicUs(due_us), id))

    def take_due(self, now_us: int) -> list[tuple[bytes, MissingId]]:
        """The ids whose timer has run out, in the order of their announcements. The caller must
        postpone or remove each."""
        due: dict[bytes, MissingId] = {}
        while (due_us := self.deadline) is not None and due_us <= now_us:
            _, id = heapq.heappop(self._due)
            due[id] = self._lacks[id]
        return sorted(due.items(), key=lambda entry: entry[1].number)

    def due(self, now_us: MonotonicUs, patience_us: Callable[[PeerId], int]) -> list[GraftRequest]:
        """Returns the grafts to send now, and gives up on ids with no announcer left.

        `patience_us` gives the time that the first announcer has to deliver. Later ones get longer,
        because on an overloaded network every further graft only adds a duplicate.
        """
        asks: list[GraftRequest] = []
        while self._due and self._due[0][0] <= now_us:
            due, id = heapq.heappop(self._due)
            lack = self._lacks.get(id)
            if lack is None or lack.due_at != due:
                continue
            failed = lack.last_asked
            asked = next(iter(lack.announcers), None)
            asks.append(GraftRequest(id, lack.namespace, asked, failed))
            if asked is None:
                self.remove(id)
                continue
            first_us = max(patience_us(asked), self.patience_us)
            delays = Delays(first_us, max(first_us, self._config.graft_far_us))
            lack.due_at = MonotonicUs(now_us + delays.after(len(lack.asked)))
            lack.asked[asked] = lack.announcers.pop(asked)
            heapq.heappush(self._due, (lack.due_at, id))
        return asks

    def adapt_wait(self, late_us: int, has_crossed: bool) -> None:
        """Adapts the wait before a first graft. A payload arrived without a graft, `late_us` after
        its announcement.

        A payload from another region (`has_crossed`) was itself delayed by a graft. Its lateness is
        capped, or each wait would increase the next.
        """
        if has_crossed:
            late_us = min(late_us, self._config.crossing_wait_us // 4)
        if 2 * late_us > self.patience_us:
            self.patience_us = min(2 * late_us, self._config.graft_longest_us)
        else:
            self.patience_us -= self.patience_us // 16
