"""Parcels: what is given to a peer, joined where it was signed and admitted as one.

Deltas come chain by chain or in the order of time, so each chain gathers apart what one receipt
covers. What travels alone leaves at once, behind what its chain has gathered. A body that our own
disk changed is left out: the header is as good as ever, and the log goes on behind it; with that
body everybody would refuse the delta, and us for it. Where the header went with the body, others
have to give the delta.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from hive.memory.delta import Delta, Kind, commitment_of
from hive.memory.log import Held, State
from hive.memory.receipt import parse_receipt_untrusted
from hive.memory.run import joined
from hive.protocol.messages import DELTA_COUNT_MAX, Deltas
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.wire.ids import Digest


class Parcel:
    """Runs cut into messages as they come, up to an allowance in bytes."""

    def __init__(self, config: ReconciliationConfig, allowance: int) -> None:
        self._message_bytes = config.serve_message_bytes
        self._allowance = allowance
        self.forgotten: list[Delta] = []
        self._gathered: dict[Digest, list[Delta]] = {}
        self._groups: list[list[bytes]] = []
        self._group_bytes = 0
        self.bytes_used = 0
        self.counts: dict[str, int] = {}

    @property
    def is_full(self) -> bool:
        """Whether the allowance is used up: whatever else is read would be read in vain."""
        return self.bytes_used >= self._allowance

    def add(self, held: Held) -> bool:
        """Takes one more delta; False where the allowance is used up."""
        if self.is_full:
            return False
        if not held.delta.is_its_own:
            return True
        delta, chain = _without_changed(held.delta), held.delta.header.chain
        count = _covered_count(delta)
        gathered = self._gathered.get(chain, [])
        if gathered and not (count > 1 and _is_next(gathered, delta)):
            self._leave(chain)
        if count > 1:
            gathered = self._gathered.setdefault(chain, [])
            gathered.append(delta)
            if len(gathered) == count:
                self._leave(chain)
        else:
            self._pack(delta.to_bytes())
        if held.state is State.FORGOTTEN:
            self.forgotten.append(held.delta)
        namespace = delta.header.namespace
        self.counts[namespace] = self.counts.get(namespace, 0) + 1
        return True

    def _leave(self, chain: Digest) -> None:
        """What a chain has gathered goes, joined where it is whole."""
        gathered = self._gathered.pop(chain)
        run = joined(gathered)
        for envelope in (run.envelope,) if run else map(Delta.to_bytes, gathered):
            self._pack(envelope)

    def _pack(self, envelope: bytes) -> None:
        is_full = not self._groups or len(self._groups[-1]) >= DELTA_COUNT_MAX
        if is_full or self._group_bytes + len(envelope) > self._message_bytes:
            self._groups.append([])
            self._group_bytes = 0
        self._groups[-1].append(envelope)
        self._group_bytes += len(envelope)
        self.bytes_used += len(envelope)

    def close(self) -> Iterable[Deltas]:
        """The messages, in order."""
        for chain in list(self._gathered):
            self._leave(chain)
        return (Deltas(tuple(group)) for group in self._groups)


def _without_changed(delta: Delta) -> Delta:
    is_changed = delta.body and commitment_of(delta.body) != delta.header.commitment
    return replace(delta, body=b"") if is_changed else delta


def _covered_count(delta: Delta) -> int:
    """How many deltas share its receipt; 1 where it must travel alone."""
    if not delta.receipt or not delta.body or delta.header.kind == Kind.FORGET:
        return 1
    return parse_receipt_untrusted(delta.receipt).receipt.count


def _is_next(gathered: Sequence[Delta], delta: Delta) -> bool:
    """Whether it follows on what was gathered, under the same receipt."""
    last = gathered[-1]
    bodies = [parse_receipt_untrusted(each.receipt).body for each in (last, delta)]
    return delta.header.previous == last.id and bodies[0] == bodies[1]
