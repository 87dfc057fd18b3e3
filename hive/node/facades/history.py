"""Reports forks, cut-off deltas, and stored namespaces that this organisation may not hold."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from hive.memory.delta import Delta, Header
from hive.memory.fork import ForkProof
from hive.memory.log import Held
from hive.memory.receipt import parse_receipt_untrusted
from hive.protocol.core import Core
from hive.protocol.ingress.batches import forgets_in
from hive.protocol.peer import Peer
from hive.protocol.persistence import cut_off
from hive.protocol.ports import CutOff, Forget, PutForget, all_cut_offs
from hive.trust.chain import Chain
from hive.trust.verdicts import Sealed
from hive.wire.ids import DeltaId, RecordId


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
        self._cut_review = peer.cut_review

    def forks(self) -> list[ForkProof]:
        """The proofs of forks that are not healed."""
        return list(self._core.quarantine.proofs())

    def healed_forks(self) -> list[ForkProof]:
        return [each.proof for each in self._core.quarantine.withdrawn.by_id.values()]

    def is_quarantined(self, agent: Chain) -> bool:
        """True if a fork excludes the writes of the agent's current key."""
        return self._core.quarantine.has_author(agent.identity, agent.generation)

    def held_by_policies(self) -> list[CutOff]:
        """This organisation's deltas beyond a policy's cut that have not been restored."""
        reader = self._core.reader
        kept = (reader.cut_off(id) for id in self._cut_review.held if not reader.copies_of(id))
        return [each for each in kept if each and each.delta.body]

    def is_restorable(self, kept: CutOff) -> bool:
        """True if a cut-off delta has its body and no erasure of it is due."""
        return self._keeper.is_restorable(kept)

    def kept_until_ms(self, kept: CutOff) -> int:
        return self._keeper.kept_until_ms(kept)

    def cause(self, kept: CutOff) -> str:
        """Why a delta was cut off: a revocation's reason, `policy`, `fork` or `replaced`."""
        core, delta, header = self._core, kept.delta, kept.delta.header
        if self.is_held(delta):
            return "policy"
        writer = parse_receipt_untrusted(delta.receipt).receipt.node_record
        chains = [core.trust.chain_of(RecordId(id)) for id in (header.leaf, writer)]
        for chain in filter(None, chains):
            standing = core.trust.standing(chain, header.chain, header.sequence, delta.id)
            if isinstance(standing, Sealed):
                return standing.reason
        generation = chains[0].generation if chains[0] else 0
        is_forked = core.quarantine.excludes(header.chain, header.sequence, generation)
        return "fork" if is_forked else "replaced"

    def is_held(self, kept: Delta) -> bool:
        """Whether a cut-off delta is void because it is beyond a policy's cut."""
        return self._cut_review.holding_cut(kept) is not None

    def forgets_by(self, forget: Delta, target: DeltaId) -> Sequence[Forget]:
        """The forgets of a target, or those that `forget` would make if it were not held."""
        if not self.is_held(forget):
            return self._core.reader.forgets_of(target)
        receipt, trust = parse_receipt_untrusted(forget.receipt).receipt, self._core.trust
        agent = trust.chain_of(RecordId(forget.header.leaf))
        writer = trust.chain_of(RecordId(receipt.node_record))
        assert agent is not None
        assert writer is not None
        at_ms = receipt.admitted_at_ms
        writes = forgets_in(forget, agent, writer.region, at_ms, self._core.access)
        return [w.forget for w in writes if isinstance(w, PutForget) and w.forget.target == target]

    def header_of(self, id: DeltaId) -> Header | None:
        """The header of a delta, whether it is in a log or cut off."""
        return cut_off.header_of(self._core, id)

    def restored_copies(self, origin: DeltaId, like: Header | None = None) -> list[Held]:
        """The restored copies of a cut-off delta, oldest first.

        Only copies by the original's organisation count. If the header `like` is given, the copies
        are compared with it instead of the original's header.
        """
        return cut_off.restored_copies(self._core, origin, like)

    def current_id(self, id: DeltaId, like: Header | None = None) -> DeltaId:
        """The id of the oldest restored copy if the delta was cut off and restored, else `id`."""
        return cut_off.current_id(self._core, id, like)

    def foreign_data(self) -> dict[str, int]:
        """The number of deltas in each namespace that this node may not hold. Reads the store."""
        return foreign_data(self._core)
