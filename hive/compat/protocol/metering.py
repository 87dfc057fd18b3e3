"""The released methods of `Metering`, which knew what each message costs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.component import Component, Cost
from hive.protocol.connections.metering import Metering
from hive.protocol.core import Effects
from hive.protocol.directory import Directories
from hive.protocol.dispatch import Dispatcher
from hive.protocol.machine import Verified, Verify
from hive.protocol.neighbours import Neighbours
from hive.protocol.refusals import Refusal
from hive.protocol.replication import Replication
from hive.wire.clock import Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record

_PARTS = (Directories, Dispatcher, ForkProofs, FreshnessGossip, Neighbours, RecordSync, Replication)


def ask(self: Metering, sender: PeerId, size: int, now: Now) -> Effects:
    return self.charge(sender, size, (1, 1), "asks", now)


def frame(self: Metering, label: str, sender: PeerId, size: int, cost: Cost, now: Now) -> Effects:
    return self.charge(sender, size, cost, label, now)


def message(self: Metering, message: Record, sender: PeerId, size: int, now: Now) -> Effects:
    part: Any = next((each for each in _PARTS if type(message) in each.frames), Component)
    cost = part.cost(Component(self._core), message)
    return self.charge(sender, size, cost, message.LABEL, now) if cost else []


def datagram(self: Metering, event: ev.DatagramOpened, now: Now) -> Effects:
    part: Any = next((each for each in _PARTS if event.kind in each.datagrams), Component)
    cost = part.datagram_cost(Component(self._core), event)
    return self.charge(event.sender, len(event.untrusted_payload), cost, "datagrams", now)


def linked(self: Metering, event: ev.DatagramOpened, now: Now) -> Effects:
    if event.sender in self._core.connected:
        return []
    refusal = ev.RefusedNews(Refusal(refusals.NO_SESSION), event.sender, b"")
    return datagram(self, event, now) or [refusal]


def pledge(self: Metering, sender: PeerId, wanted: Verify, now: Now, *, is_spared: bool) -> bool:
    return self._deposit(sender, wanted, is_spared, now)


def redeem(self: Metering, event: Verified, now: Now) -> None:
    self.refund_deposit(event)


def answered(
    self: Metering,
    sender: PeerId,
    effects: Sequence[ev.Effect],
    now: Now,
    *,
    is_told_on: bool = False,
) -> Effects:
    return self.charge_replies(sender, list(effects), now, is_forwarded=is_told_on)
