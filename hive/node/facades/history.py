"""Reports forks, cut-off deltas, and stored namespaces that this organisation may not hold."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import islice
from typing import Final

from hive.memory.deltas.audit import is_read_log
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.log import Held
from hive.memory.held_edits import is_held_copy
from hive.memory.proofs.fork import ForkProof
from hive.protocol.core import Core
from hive.protocol.peer import Peer
from hive.protocol.persistence import cut_off
from hive.protocol.policy.watermark_review import is_stale
from hive.protocol.ports import CutOff, Forget, all_cut_offs
from hive.protocol.seals import sealed_forgets
from hive.protocol.state.abandoned import is_abandoned
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId, Digest, RecordId

STALE_SCAN_COUNT_MAX: Final = 256
"""The cut-off deltas that a health check searches for this node's stale writes."""


def foreign_data(core: Core) -> dict[str, int]:
    """The number of deltas in each stored namespace that this organisation may not hold."""
    if not core.access.holders.prefixes(core.own.org):
        return {}  # without the organisation's own record, everything would look foreign
    forked = {proof.first.header.namespace for proof in core.quarantine.proofs()}
    cut_off = Counter(each.delta.header.namespace for each in all_cut_offs(core.reader))
    return {
        name: sum(head.sequence for head in core.reader.heads(name)) + cut_off[name]
        for name in sorted({*core.reader.namespaces(), *forked, *cut_off})
        if core.own.org not in core.access.holders.of(name)
        # A former holder passes its data to a current one before erasing it; see `handover`.
        if not core.policies.of(name).was_holder(core.own.org)
    }


class History:
    def __init__(self, peer: Peer) -> None:
        self._core, self._keeper = peer.core, peer.write_queue.cut_off
        self._watermark_review = peer.watermark_review
        self._replay = peer.healing.replay

    def forks(self) -> list[ForkProof]:
        """The proofs of forks that are not healed."""
        return list(self._core.quarantine.proofs())

    def healed_forks(self) -> list[ForkProof]:
        return [each.proof for each in self._core.quarantine.withdrawn.by_id.values()]

    def erased_length(self, chain: Digest) -> int:
        """How much of its own log this node erased when it lost the namespace."""
        return self._core.holding.erased_length(chain)

    def is_lost(self, namespace: str) -> bool:
        """Whether this node must hand a namespace over and erase it."""
        return self._core.holding.is_lost(namespace)

    def reload_restore_marks(self) -> None:
        """Makes the peer doubt its revocations, after the marks of a revert are stored."""
        self._core.access.confirmation.load(self._core.reader)

    def withheld_writes(self) -> list[CutOff]:
        """This node's writes from a healed fork that it may not reissue in place, oldest first."""
        found = filter(None, map(self._core.reader.cut_off, self._replay.withheld))
        due = (kept for kept in found if not self.restored_reissues(kept.delta.id))
        return sorted(filter(self.is_restorable, due), key=lambda kept: kept.position)

    def is_quarantined(self, agent: Chain) -> bool:
        """True if a fork excludes the writes of the agent's current key."""
        return self._core.quarantine.has_author(agent.identity, agent.generation)

    def held_by_policies(self) -> list[CutOff]:
        """This organisation's deltas that pass `is_held` and have not been restored."""
        reader = self._core.reader
        found = islice(all_cut_offs(reader), STALE_SCAN_COUNT_MAX)
        stale = (kept.delta.id for kept in found if self._is_own_stale(kept.delta))
        ids = dict.fromkeys((*self._watermark_review.held, *stale))
        kept = (reader.cut_off(id) for id in ids if not reader.reissues_of(id))
        return [each for each in kept if each and each.delta.body]

    def _is_own_stale(self, kept: Delta) -> bool:
        core = self._core
        is_own = kept.header.writer == core.own.inception
        return is_own and is_stale(core.policies, kept.header)

    def is_restorable(self, kept: CutOff) -> bool:
        """True if a cut-off delta has its body and no erasure of it is due."""
        return self._keeper.is_restorable(kept)

    def kept_until_ms(self, kept: CutOff) -> int | None:
        """None unless `cut_off_keep_s` is set."""
        return self._keeper.kept_until_ms(kept)

    def has_timed_out_entries(self, now_ms: int) -> bool:
        """Whether a sweep would erase one of the oldest cut-off deltas for its age."""
        oldest = self._core.reader.cut_offs(cut_off.PAGE_COUNT)
        return any(self._keeper.has_timed_out(kept, now_ms) for kept in oldest)

    def cause(self, kept: CutOff) -> str:
        """Why a delta was cut off: a revocation's reason, `policy`, `fork` or `replaced`.

        It is `forget` for the held copy of a late edit.
        """
        core, delta, header = self._core, kept.delta, kept.delta.header
        if is_held_copy(header):
            return "forget"
        if self.is_held(delta):
            return "policy"
        if seals := sealed_forgets.seals_of(core, delta):
            return seals[0].reason
        author = core.trust.chain_of(RecordId(header.leaf))
        generation = author.generation if author else 0
        is_forked = core.quarantine.excludes(header.chain, header.sequence, generation)
        return "fork" if is_forked else "replaced"

    def is_held(self, kept: Delta) -> bool:
        """Whether a cut-off delta is void because of a later policy or a reset."""
        if self._is_own_stale(kept) or is_abandoned(self._core.access, self._core.trust, kept):
            return True
        return self._watermark_review.holding_watermark(kept) is not None

    def forgets_by(self, forget: Delta, target: DeltaId) -> Sequence[Forget]:
        """The entries for a target that a cut-off forget has made, or would make if admitted."""
        made = [x for x in self._core.reader.forgets_of(target) if x.forgetting == forget.id]
        return made or [
            x for x in sealed_forgets.forgets_of(self._core, forget) if x.target == target
        ]

    def awaits_restore(self, kept: CutOff) -> bool:
        """Whether a seal cut off this delta of the organisation, and it can still be restored."""
        core, delta, header = self._core, kept.delta, kept.delta.header
        if core.trust.org_of(RecordId(header.leaf)) != core.own.org or is_read_log(header):
            return False
        is_open = self.is_restorable(kept) and not self.restored_reissues(delta.id, header)
        return is_open and bool(sealed_forgets.seals_of(core, delta))

    def is_late_write(self, kept: CutOff) -> bool:
        """Whether it is a retired node's write that may be restored without the operator.

        It must have arrived within `LATE_WRITE_MS`, because a discarded disk can sign any date.
        """
        delta = kept.delta
        if not self.awaits_restore(kept) or self.is_held(delta):
            return False
        retired_ms = sealed_forgets.retired_at_ms(self._core, delta)
        is_recent = kept.cut_at_ms <= retired_ms + sealed_forgets.LATE_WRITE_MS
        return is_recent and sealed_forgets.is_late_write(self._core, delta)

    def open_targets(self, forget: Delta) -> dict[DeltaId, Header]:
        """The targets of a cut-off forget that some holders may still serve."""
        return sealed_forgets.open_targets(self._core, forget)

    def repeatable_targets(self, forget: Delta) -> dict[DeltaId, Header]:
        """The `open_targets` that this node may forget again without its operator."""
        return sealed_forgets.repeatable_targets(self._core, forget)

    def header_of(self, id: DeltaId) -> Header | None:
        """The header of a delta, whether it is in a log or cut off."""
        return cut_off.header_of(self._core, id)

    def restored_reissues(self, origin: DeltaId, like: Header | None = None) -> list[Held]:
        """The reissues of a cut-off delta, oldest first.

        Only reissues by the original's organisation count. If the header `like` is given, the
        reissues are compared with it instead of the original's header.
        """
        return cut_off.restored_reissues(self._core, origin, like)

    def current_id(self, id: DeltaId, like: Header | None = None) -> DeltaId:
        """The id of the oldest reissue if the delta was cut off and restored, else `id`."""
        return cut_off.current_id(self._core, id, like)

    def foreign_data(self) -> dict[str, int]:
        """The number of deltas in each namespace that this node may not hold. Reads the store."""
        return foreign_data(self._core)
