"""Repairs a replica that learnt of an activation late.

Ingress voids a *stale* delta, which is dated after its epoch was replaced. A writer makes one if it
ignores its lease, or if it was reverted to before a namespace's first policy. A replica that cannot
reach the governance log accepts it. When that replica learns of the activation it truncates the
writer's log there, and reconciliation brings the rest back through ingress, so that all replicas
agree again (P9).

The writer could fork its own log by truncating it. So it voids the delta in place, and keeps the
text as a cut-off entry.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import State
from hive.policy.table import STALE_AFTER_MS
from hive.protocol.core import Core
from hive.protocol.policy.watermark_review import holding_writes, is_stale
from hive.protocol.ports import PutMeta, Truncate, Write
from hive.wire.clock import HLC_MAX, MILLISECOND_US, Hlc, hlc_at

AUDITED_META: Final = "policy-audited-until"
_PAGE_COUNT: Final = 256


def audit(core: Core) -> Iterator[tuple[Write, ...]]:
    """Scans what was stored after the activations not yet audited. Yields writes for each page."""
    done_ms = int.from_bytes(core.reader.meta(AUDITED_META) or b"")
    newest_ms = max((each.activated_at_ms for each in core.policies.versions), default=0)
    if newest_ms <= done_ms:
        return
    for namespace in core.reader.namespaces():
        times = [each.activated_at_ms for each in core.policies.of(namespace).versions]
        if since_ms := min((each for each in times if each > done_ms), default=0):
            yield from _scan(core, namespace, hlc_at((since_ms + STALE_AFTER_MS) * MILLISECOND_US))
    yield (PutMeta(AUDITED_META, newest_ms.to_bytes(8)),)


def _scan(core: Core, namespace: str, first: Hlc) -> Iterator[tuple[Write, ...]]:
    behind = b""
    while page := core.reader.summaries(namespace, first, Hlc(HLC_MAX), _PAGE_COUNT, behind):
        first, behind = page[-1].hlc, page[-1].id
        cuts: list[Write] = []
        for summary in page:
            held = core.pending.held(summary.id)
            if held is None or held.state is State.VOID or held.delta.header.kind == Kind.READS:
                continue
            header = held.delta.header
            if not is_stale(core.policies, header):
                continue
            if header.writer == core.own.inception:
                assert core.now is not None
                cuts += holding_writes(held.delta, core.now.wall_us // MILLISECOND_US)
            else:
                core.pending.truncate(header.chain, header.sequence - 1)
                cuts.append(Truncate(header.chain, header.sequence - 1))
        yield tuple(cuts)
