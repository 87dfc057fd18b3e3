"""Decides which forgets and writes beyond a seal their organisation repeats without its operator.

Such a forget holds on the nodes that saw it before the revocation, and the others refuse it.
Repeating it under a valid key makes them agree. But a thief can sign one at any later time and pass
it on through another organisation, so a node repeats it only in two cases: the node applied it
itself, or its writer was merely retired, as after a lost disk.

The forget is repeated as its author, or else as the default agent. In the second case the target
must also be older than the revocation.
"""

from __future__ import annotations

from typing import Final

from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.held_edits import is_held_copy
from hive.policy.decisions import ALLOW
from hive.protocol.core import Core
from hive.protocol.ingress.batches import forgets_in
from hive.protocol.persistence.cut_off import header_of
from hive.protocol.ports import Forget, PutForget
from hive.trust.records import DAY_MS, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verdicts import Sealed
from hive.trust.verification.chain import Chain
from hive.trust.verification.checks import begins_ms
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

LATE_WRITE_MS: Final = 30 * DAY_MS
"""A retired node's write that is found later than this after the retirement needs the operator."""


def _signers(core: Core, delta: Delta) -> tuple[Chain | None, Chain | None, int]:
    """The chains of the author and the writer, and the time of admission."""
    receipt = parse_receipt_untrusted(delta.receipt).receipt
    author = core.trust.chain_of(RecordId(delta.header.leaf))
    return author, core.trust.chain_of(RecordId(receipt.node_record)), receipt.admitted_at_ms


def seals_of(core: Core, delta: Delta) -> list[Sealed]:
    """The revocations of its author and its writer that exclude a delta."""
    if is_held_copy(delta.header):  # no revocation lists it, because it was never in a log
        return []
    header, chains = delta.header, filter(None, _signers(core, delta)[:2])
    found = (
        core.trust.local_standing(each, header.chain, header.sequence, delta.id) for each in chains
    )
    return [each for each in found if isinstance(each, Sealed)]


def forgets_of(core: Core, forget: Delta) -> list[Forget]:
    """The entries that a cut-off forget would make if it were admitted."""
    author, writer, at_ms = _signers(core, forget)
    if author is None or writer is None:
        return []
    writes = forgets_in(forget, author, writer.region, at_ms, core.access)
    return [each.forget for each in writes if isinstance(each, PutForget)]


def open_targets(core: Core, forget: Delta) -> dict[DeltaId, Header]:
    """What a cut-off forget had the authority to erase, and no forget in a log covers."""
    found, reader, org_of = {}, core.reader, core.trust.org_of
    for each in forgets_of(core, forget):
        if (header := header_of(core, each.target)) and each.binds(header, org_of):
            logged = (x for x in reader.forgets_of(each.target) if reader.has(x.forgetting))
            if not any(other.binds(header, org_of) for other in logged):
                found[each.target] = header
    return found


def repeatable_targets(core: Core, forget: Delta) -> dict[DeltaId, Header]:
    """The `open_targets` that this node may forget again unasked."""
    retired_ms = retired_at_ms(core, forget)
    return {
        id: header
        for id, header in open_targets(core, forget).items()
        if hlc_wall_ms(header.hlc) < retired_ms
        or any(each.forgetting == forget.id for each in core.reader.forgets_of(id))
    }


def retired_at_ms(core: Core, delta: Delta) -> int:
    """When the writer was retired, if nothing else speaks against the delta; otherwise 0."""
    author, writer, at_ms = _signers(core, delta)
    seals = seals_of(core, delta)
    if not (author and writer and core.trust.is_locally_revoked(writer)):
        return 0
    name = delta.header.namespace
    effect, _ = core.access.decide_write(author, delta.header.kind, name, writer.region, at_ms, ())
    if effect != ALLOW or any(each.reason != RETIRED for each in seals):
        return 0
    records = filter(None, (core.trust.signed(each.revocation) for each in seals))
    retired_ms = min((begins_ms(each.record) for each in records), default=0)
    return retired_ms if at_ms <= retired_ms else 0


def is_late_write(core: Core, delta: Delta) -> bool:
    """Whether its node acknowledged a write before its retirement, and only that excludes it."""
    header = delta.header
    author, _, _ = _signers(core, delta)
    if author is None or header.kind == Kind.FORGET or not retired_at_ms(core, delta):
        return False
    revocations = map(core.trust.signed, core.trust.revocations_of(author))
    is_suspect = any(
        signed
        and isinstance(signed.record, RevocationRecord)
        and signed.record.reason not in (RETIRED, ROTATED)
        for signed in revocations
    )
    is_forked = core.quarantine.excludes(header.chain, header.sequence, author.generation)
    return not (is_suspect or is_forked)
