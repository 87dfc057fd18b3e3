"""Packs the deltas served to a peer into messages, joining those that share a receipt into runs.

A message holds the deltas of one organisation, because queues are fair between organisations and
keep the order only within each.

Deltas are added by log or in time order, so each log collects its current run separately. A delta
that must be sent alone is packed after the deltas already collected for its log. If the local disk
corrupted a body, only the header is sent: the log can continue from it, whereas the peer would
refuse the corrupt body and blame this node. If the header is corrupt too, the delta is skipped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Header, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.deltas.run import joined
from hive.protocol.messages import DELTA_COUNT_MAX, Deltas
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.ids import Digest


class Parcel:
    """Builds the `Deltas` messages of one reply, up to a limit in bytes."""

    def __init__(
        self,
        config: ReconciliationConfig,
        allowance: int,
        org_of: Callable[[Header], bytes],
    ) -> None:
        self._org_of = org_of
        self._message_bytes = config.serve_message_bytes
        self._allowance = allowance
        self.forgotten: list[Delta] = []
        """The deltas that are forgotten, or lack their body for another reason."""
        self._gathered: dict[Digest, list[Delta]] = {}
        self._groups: list[list[bytes]] = []
        self._open: dict[bytes, tuple[list[bytes], int]] = {}
        """Each organisation's last group, and the bytes in it."""
        self.bytes_used = 0
        self.counts: dict[str, int] = {}
        self.unsent_count = 0

    @property
    def is_full(self) -> bool:
        """Whether the byte limit is reached, so that reading further deltas is pointless."""
        return self.bytes_used >= self._allowance

    @property
    def is_between_runs(self) -> bool:
        return not self._gathered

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
            self._pack(self._org_of(delta.header), delta.to_bytes())
        if held.state is State.FORGOTTEN or not held.delta.body:
            self.forgotten.append(held.delta)
        namespace, self.unsent_count = delta.header.namespace, self.unsent_count + 1
        self.counts[namespace] = self.counts.get(namespace, 0) + 1
        return True

    def _flush_log(self, chain: Digest) -> None:
        """Packs the deltas collected for a log, as one run if they are complete."""
        gathered = self._gathered.pop(chain)
        run, org = joined(gathered), self._org_of(gathered[0].header)
        for envelope in (run.envelope,) if run else map(Delta.to_bytes, gathered):
            self._pack(org, envelope)

    def _pack(self, org: bytes, envelope: bytes) -> None:
        group, size = self._open.get(org, ([], 0))
        if not 0 < len(group) < DELTA_COUNT_MAX or size + len(envelope) > self._message_bytes:
            group, size = [], 0
            self._groups.append(group)
        group.append(envelope)
        self._open[org] = group, size + len(envelope)
        self.bytes_used += len(envelope)

    def close(self) -> Iterable[Deltas]:
        """Packs the remaining deltas and returns the messages in order."""
        for chain in list(self._gathered):
            self._flush_log(chain)
        return (Deltas(tuple(group)) for group in self._groups)

    def reopen(self) -> None:
        """Starts the next slice of the reply. Only the bytes used carry over."""
        self._groups, self._open = [], {}
        self.forgotten, self.counts, self.unsent_count = [], {}, 0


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
