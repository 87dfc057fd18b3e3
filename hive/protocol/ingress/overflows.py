"""Remembers the logs whose early forgets did not fit into their table.

A node that has dropped a forget no longer knows its targets. It knows only that they are entries of
one organisation in one namespace, so it withholds all of those from readers until the log has
reached that forget. Most of them are not forgotten, so nothing is erased and they still replicate.

This table is bounded too. If it must drop a log, the same organisation's other logs inherit that
overflow, and withhold its entries in every namespace until they have all caught up.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Header
from hive.protocol.ingress.saved_forgets import SavedForget
from hive.protocol.ingress.verdicts import Judgement
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.state.hidden import ALL_TIME_MS, HiddenDeltas
from hive.trust.verification.state import TrustState
from hive.wire.clock import MILLISECOND_US, Now, hlc_wall_ms
from hive.wire.ids import DeltaId

COUNT_MAX: Final = 8_192
BYTES_MAX: Final = 32 * 1024 * 1024


@dataclass(slots=True)
class Overflow:
    """The last dropped forget of a log."""

    judgement: Judgement
    org: bytes
    """The organisation whose entries the forget can erase."""
    is_everywhere: bool = False
    """Whether it also stands for logs that this table has dropped."""

    @classmethod
    def of_saved(cls, saved: SavedForget, judgement: Judgement) -> Overflow:
        """A saved forget may have only the signer's organisation."""
        return cls(judgement, saved.target_org or saved.org, saved.is_any)

    def as_saved(self) -> SavedForget:
        arrival = self.judgement.arrival
        return SavedForget(
            envelope=arrival.untrusted,
            sender=arrival.sender or b"",
            org=self.org,
            target_org=self.org,
            is_any=self.is_everywhere,
            is_evicted=True,
        )

    @property
    def id(self) -> DeltaId:
        return self.judgement.run.ids[0]

    @property
    def header(self) -> Header:
        return self.judgement.header

    @property
    def key(self) -> tuple[bytes, bytes]:
        return self.org, self.judgement.run.chain


class Overflows:
    """Keeps `HiddenDeltas.withheld` current. `on_changed` gets each forget to save or unsave."""

    def __init__(
        self, trust: TrustState, hidden: HiddenDeltas, on_changed: Callable[[DeltaId], None]
    ) -> None:
        self._trust = trust
        self._hidden = hidden
        self._on_changed = on_changed
        self._by_log: SharedMap[tuple[bytes, bytes], Overflow] = SharedMap(COUNT_MAX, BYTES_MAX)
        self._by_id: dict[DeltaId, Overflow] = {}

    def __bool__(self) -> bool:
        return bool(self._by_id)

    def get(self, id: DeltaId) -> Overflow | None:
        return self._by_id.get(id)

    def all(self) -> list[Overflow]:
        return list(self._by_id.values())

    def add(self, overflow: Overflow, now: Now) -> None:
        """Keeps the later of two forgets of one log."""
        if known := self._by_log.get(overflow.key):
            if known.header.sequence >= overflow.header.sequence:
                return
            overflow.is_everywhere |= known.is_everywhere
            self._drop(known)
        self._by_id[overflow.id] = overflow
        size = 4 * len(overflow.judgement.arrival.untrusted)
        for _, dropped in self._by_log.put(overflow.org, overflow.key, overflow, size):
            self._drop(dropped)
            self._pass_on(dropped, now)
        self._withhold(overflow, now)

    def end(self, overflows: list[Overflow], now: Now) -> None:
        """Takes the overflows whose logs have caught up, or whose forgets have proved invalid."""
        overflows = [overflow for overflow in overflows if self.get(overflow.id) is overflow]
        if not overflows:
            return
        for overflow in overflows:
            self._drop(overflow)
        for overflow in overflows:
            if overflow.is_everywhere:
                self._pass_on(overflow, now)
        self._hidden.withhold_only({_scope_of(overflow) for overflow in self._by_id.values()})

    def _drop(self, overflow: Overflow) -> None:
        self._by_log.pop(overflow.key)
        del self._by_id[overflow.id]
        self._on_changed(overflow.id)

    def _pass_on(self, ended: Overflow, now: Now) -> None:
        newest_first = reversed(self._by_id.values())
        if heir := next((overflow for overflow in newest_first if overflow.org == ended.org), None):
            heir.is_everywhere = True
            self._on_changed(heir.id)
            self._withhold(heir, now)

    def _withhold(self, overflow: Overflow, now: Now) -> None:
        """This node's agents still read what their own organisation writes from now on."""
        up_to_ms = ALL_TIME_MS
        if overflow.org == self._trust.own_org:
            up_to_ms = max(now.wall_us // MILLISECOND_US, hlc_wall_ms(overflow.header.hlc))
        self._hidden.withhold(*_scope_of(overflow), up_to_ms)


def _scope_of(overflow: Overflow) -> tuple[str, bytes]:
    return "" if overflow.is_everywhere else overflow.header.namespace, overflow.org
