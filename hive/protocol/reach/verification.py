"""Verifies the deltas of an answer, a few at a time so that gossip is not stalled (P1)."""

from __future__ import annotations

from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.delta import Delta, parse_delta_untrusted
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.proofs.evidence import judge_deltas
from hive.protocol.core import Core
from hive.protocol.reach.messages import WITH_HEADERS, Response
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import DeltaId, RecordId

SLICE_COUNT: Final = 32


class Verification:
    """The state of verifying one response, `SLICE_COUNT` deltas per step."""

    def __init__(self, core: Core, response: Response) -> None:
        self._core = core
        self._position = 0
        self.response = response
        self.deltas: dict[DeltaId, Delta] = {}
        self.missing: tuple[RecordId, ...] = ()
        """The trust records that the next slice waits for."""

    @property
    def is_done(self) -> bool:
        return self._position >= len(self.response.envelopes)

    def step(self, now: Now) -> None:
        """Checks the next slice. Raises `MalformedFrame` if a delta does not verify."""
        trust = self._core.trust
        if not all(map(trust.chain_of, self.missing)):
            return
        untrusted = self.response.envelopes[self._position : self._position + SLICE_COUNT]
        deltas = list(map(parse_delta_untrusted, untrusted))
        records = {delta.header.leaf for delta in deltas}
        records |= {parse_receipt_untrusted(delta.receipt).receipt.node_record for delta in deltas}
        self.missing = tuple(id for id in map(RecordId, sorted(records)) if not trust.chain_of(id))
        if self.missing:
            return
        for delta in deltas:
            (report,) = judge_deltas(trust, [delta], {}, now.wall_us // MILLISECOND_US)
            if (
                report.reason == "seal_unknown"
            ):  # this node lacks a page; the holder is not at fault
                continue
            is_header = report.verdict == "missing" and self.response.payload == WITH_HEADERS
            if report.verdict != "valid" and not is_header:
                raise MalformedFrame(report.reason or report.verdict)
            if not self._is_withdrawn(delta):
                self.deltas[delta.id] = delta
        self._position += SLICE_COUNT

    def _is_withdrawn(self, delta: Delta) -> bool:
        """Whether this node knows of a fork or forget that the holder may have missed."""
        core, header = self._core, delta.header
        leaf = core.trust.chain_of(RecordId(header.leaf))
        forgets = *core.reader.forgets_of(delta.id), *core.hidden.forgets.get(delta.id, {}).values()
        return (
            leaf is None
            or core.quarantine.excludes(header.chain, header.sequence, leaf.generation)
            or any(forget.binds(header, core.trust.org_of) for forget in forgets)
        )
