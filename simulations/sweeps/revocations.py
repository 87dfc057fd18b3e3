"""Revocations by an issuer that has missed writes, made as `hive revoke` makes them.

P8: what an answering holder had on its disk when it was asked stays in its log. The rest may be
cut off, and P17 covers it. A forget that a seal cut off has reached only some nodes, so the
operator repeats it under a valid key, as `hive cut-off restore` does.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from hive.memory.deltas.delta import Delta, Kind
from hive.memory.reissue import reissue_draft
from hive.node.trust.seals import heads_signed_by, seal_of
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Answer, Author
from hive.protocol.ports import Write, all_cut_offs
from hive.protocol.seals.head_collection import CollectedHeads, CollectHeads
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception

from ..peers.faults.catalogue import Fault, PartialView
from ..peers.invariants.guarantees import Guarantees
from ..peers.world.disks import CorruptibleStore
from ..peers.world.nodes import Node
from ..peers.world.simulation import World

TIMEOUT_US: Final = 3 * SECOND_US
REVOCATION_SITUATIONS: Final = (
    "seal extended by a holder",
    "sealed without a holder",
    "write saved by asking",
)


@dataclass(frozen=True, slots=True)
class _Copy:
    """A delta of the revoked agent that one disk held when the issuer asked for log heads."""

    node: Node
    store: CorruptibleStore
    delta: Delta
    is_at_issuer: bool


class PartialViewRevocations:
    """Carries out the revocation of each `PartialView` fault."""

    def __init__(self, world: World, checks: Guarantees, faults: Sequence[Fault]) -> None:
        self._world, self._checks = world, checks
        self._faults = [each for each in faults if isinstance(each, PartialView)]
        self._asking: dict[tuple[int, int], tuple[PartialView, list[_Copy]]] = {}
        self._protected: list[_Copy] = []
        self._ends_at_us = 0
        if self._faults:
            world.watchers.append(self)

    def actions(self, first_us: int, last_us: int) -> list[tuple[int, Callable[[], None]]]:
        """The moments at which operators revoke."""
        return [
            (each.at_us + each.revokes_after_us, partial(self._ask, each)) for each in self._faults
        ]

    def tick(self) -> bool:
        """Called each second after the faults have ended. Returns whether work remains."""
        if self._world.now_us < self._ends_at_us:
            return True  # an issuer may still be waiting for holders
        has_seals = self._faults or self._checks.truth.ended_writers
        return bool(has_seals) and sum(map(self._repeat, self._late_forgets())) > 0

    def _late_forgets(self) -> list[Delta]:
        truth = self._checks.truth
        kept = (each.delta for node in self._checks.honest for each in all_cut_offs(node.store))
        found = {each.id: each for each in kept if each.header.kind == Kind.FORGET and each.body}
        return [
            each
            for each in found.values()
            if each.header.author in truth.revocations or each.header.writer in truth.ended_writers
        ]

    def _repeat(self, forget: Delta) -> bool:
        truth = self._checks.truth
        if any(node.store.reissues_of(forget.id) for node in self._checks.honest):
            return False
        for node in self._checks.honest:
            agent = Inception(node.identity.agents[0].record.inception)
            is_colleague = node.identity.org == truth.orgs[forget.header.leaf]
            if is_colleague and node.is_up and node.may_author and agent not in truth.revocations:
                self._world.ask(
                    node, Author(agent, forget.header.namespace, (reissue_draft(forget),))
                )
                return True
        return False

    def _ask(self, fault: PartialView) -> None:
        issuer, agent = fault.issuer(self._world), self._agent(fault)
        if not issuer.is_up or agent in self._checks.truth.revocations:
            return
        copies = [
            _Copy(node, store, held.delta, issuer.store.has(held.delta.id))
            for node in self._checks.honest
            for store in (node.disk.store,)
            for head in store.heads_of(agent)
            for held in store.chain_slice(head.chain, 1, head.sequence)
        ]
        request = self._world.ask(issuer, CollectHeads(agent, is_agent=True, timeout_us=TIMEOUT_US))
        self._asking[issuer.number, request] = fault, copies
        self._ends_at_us = self._world.now_us + TIMEOUT_US + SECOND_US

    def _agent(self, fault: PartialView) -> Inception:
        return Inception(self._world.nodes[fault.node].identity.agents[0].record.inception)

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """See `Watcher`."""
        asked = self._asking.pop((node.number, request), None)
        if asked is None or not isinstance(answer, CollectedHeads):
            return
        world, (fault, copies) = self._world, asked
        if self._agent(fault) in self._checks.truth.revocations:
            return
        identity = world.nodes[fault.node].identity
        seal = seal_of(node.store, heads_signed_by(node.store, identity.agents[0].record), answer)
        org = world.federation.orgs[identity.org]
        revocation = org.revocation(identity.agents[0], world.now_us, seal)
        self._checks.revoked(self._agent(fault), revocation)
        world.ask(node, AdmitRecords((revocation,)))
        missing = {each.member.node for each in answer.unanswered}
        heard = {node.identity.record.record.inception, *(each.node for each in answer.answered)}
        saved = [each for each in copies if each.node.identity.record.record.inception in heard]
        self._protected += saved
        has_occurred = answer.heads, missing, [each for each in saved if not each.is_at_issuer]
        for name, cases in zip(REVOCATION_SITUATIONS, has_occurred, strict=True):
            if cases:
                world.note(name)

    def conclude(self) -> None:
        """Checks that the protected deltas were not cut off.

        Replaced or damaged disks and forked logs are skipped, because other faults explain their
        losses.
        """
        forked = {fork.chain for node in self._checks.honest for fork in node.store.forks()}
        for copy in self._protected:
            store, header = copy.node.disk.store, copy.delta.header
            is_forked = header.chain in forked
            is_sealed_again = header.writer in self._checks.truth.ended_writers
            if store is copy.store and not (store.is_torn or is_forked or is_sealed_again):
                text = f"{copy.delta.id.hex()[:16]} was cut off although this holder answered"
                self._checks.expect("P8", store.has(copy.delta.id), copy.node, text)

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """See `Watcher`."""

    def told(self, node: Node, news: ev.Effect) -> None:
        """See `Watcher`."""

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """See `Watcher`."""
