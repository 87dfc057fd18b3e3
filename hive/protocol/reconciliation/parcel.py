"""Packs the deltas served to a peer into messages, joining those that share a receipt into runs.

Deltas are added by log or in time order, so each log collects its current run separately. A delta
that must be sent alone is packed after the deltas already collected for its log. If the local disk
corrupted a body, only the header is sent: the log can continue from it, whereas the peer would
refuse the corrupt body and blame this node. If the header is corrupt too, the delta is skipped.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.deltas.run import joined
from hive.protocol.messages import DELTA_COUNT_MAX, Deltas
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.wire.ids import Digest


class Parcel:
    """Builds the `Deltas` messages of one reply, up to a limit in bytes."""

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
        """Whether the byte limit is reached, so that reading further deltas is pointless."""
        return self.bytes_used >= self._allowance

    def add(self, held: Held) -> bool:
        """Adds a delta, or returns False if the byte limit is reached."""
        if self.is_full:
            return False
        if not held.delta.is_its_own:
            return True
        delta, chain = _without_corrupt_body(held.delta), held.delta.header.chain
        count = _covered_count(delta)
        gathered = self._gathered.get(chain, [])
        if gathered and not (count > 1 and _is_next(gathered, delta)):
            self._flush_log(chain)
        if count > 1:
            gathered = self._gathered.setdefault(chain, [])
            gathered.append(delta)
            if len(gathered) == count:
                self._flush_log(chain)
        else:
            self._pack(delta.to_bytes())
        if held.state is State.FORGOTTEN:
            self.forgotten.append(held.delta)
        namespace = delta.header.namespace
        self.counts[namespace] = self.counts.get(namespace, 0) + 1
        return True

    def _flush_log(self, chain: Digest) -> None:
        """Packs the deltas collected for a log, as one run if they are complete."""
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
        """Packs the remaining deltas and returns the messages in order."""
        for chain in list(self._gathered):
            self._flush_log(chain)
        return (Deltas(tuple(group)) for group in self._groups)


def _without_corrupt_body(delta: Delta) -> Delta:
    is_changed = delta.body and commitment_of(delta.body) != delta.header.commitment
    return replace(delta, body=b"") if is_changed else delta


def _covered_count(delta: Delta) -> int:
    """The number of deltas that share this one's receipt, or 1 if it must be sent alone."""
    if not delta.receipt or not delta.body or delta.header.kind in PERMANENT_KINDS:
        return 1
    return parse_receipt_untrusted(delta.receipt).receipt.count


def _is_next(gathered: Sequence[Delta], delta: Delta) -> bool:
    """Whether the delta directly follows the collected ones and shares their receipt."""
    last = gathered[-1]
    bodies = [parse_receipt_untrusted(each.receipt).body for each in (last, delta)]
    return delta.header.previous == last.id and bodies[0] == bodies[1]
