"""Checks hive's numbered guarantees in a running simulation.

The checks use ground truth instead of the peers' own logic: they verify signatures again and look
for acknowledged writes on disk. A guarantee that is not implemented is never counted as kept.
Neither is one that nothing put at risk: a check that passes counts only if it *exercised* the
guarantee. For example, a write with fresh revocation information says nothing about revocations.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from hive.errors import MalformedFrame, StoreError
from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Header, Kind, commitment_of, parse_delta_untrusted
from hive.memory.deltas.log import State
from hive.memory.deltas.receipt import Receipt, parse_receipt_untrusted
from hive.protocol import events as ev
from hive.protocol.commands import Answer, Authored, Recalled
from hive.protocol.machine import Check
from hive.protocol.ports import (
    DropBody,
    PutDelta,
    PutForget,
    PutRecord,
    PutRun,
    Row,
    Truncate,
    Write,
    binding_forgets,
)
from hive.trust.capability import covers_namespace
from hive.trust.crypto.keys import PublicKey
from hive.trust.records import FreshnessRecord, IssuerRecord
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import DeltaId, Digest, Inception, PeerId, RecordId

from ..faults.catalogue import ClockFault, Fault, LyingDisk, OtherDisk, TornRecord
from ..faults.rollback import StoreRollback
from ..world.federation import COMMONS, START_US
from ..world.nodes import Node
from ..world.simulation import World
from .convergence import Comparison, Convergence
from .ground_truth import GroundTruth
from .holders import Ownership
from .kept_text import KeptText
from .residency import Residency, Table
from .rollback import RolledBackWrites
from .table_sizes import ENTRY_COUNT_MAX, largest_table

FRESHNESS_MS_MAX: Final = 50_000
"""The freshness limit of 40 s, plus the allowed skew between honest clocks."""
REVOKED_WITHIN_US: Final = 60 * SECOND_US
"""How long after the last fault a revocation may need to reach everybody."""

PROMISES: Final[dict[str, str]] = {
    "P1": "only verified data is stored",
    "P2": "one content, one id",
    "P3": "delegation only narrows rights",
    "P4": "revocations take effect everywhere within 60 s; a stale node stops writing",
    "P5": "forks are proven everywhere",
    "P6": "policy is checked before a write",
    "P7": "data stays in its jurisdiction",
    "P8": "an acknowledged write survives",
    "P9": "replicas converge",
    "P10": "history is immutable",
    "P11": "forgotten data stays forgotten",
    "P12": "recall reports unresponsive peers and withheld results",
    "P13": "no input crashes a node, and its memory is bounded",
    "P14": "same seed, same history",
    "P15": "only its holders receive a namespace",
    "P16": "aggregates stay within the privacy budget, with one noise draw for each charge",
    "P17": "only a deliberate erasure destroys text",
    "P18": "every answered read of an audited namespace is in the read log",
    "P19": "an organisation uses its private namespaces whoever else is away",
    "P20": "what another organisation writes never makes a private read or write fail",
    "G1": "the governance log is linearizable, and recovers when the faults end",
    "G2": "garbage is collected without losing or reviving data, and no lifetime cap is reached",
    "M1": "after the faults, every node sees the running members as alive",
    "H1": "after healing, the overlay joins up and writes are accepted again",
    "H2": "after healing, traffic returns to its idle level, and no work was multiplied",
    "H3": "a ready node serves current data or warns, and its findings match its refusals",
    "C1": "in a coordinated namespace, keys are linearizable and a claim has one holder",
    "C2": "the nodes of a pool answer like one node, also through restarts and failures",
    "N1": "a backlog shrinks while a link is up, and bulk data does not starve claims",
    "N2": "nodes that only dial out can join, vote and renew through one reachable member",
    "S1": "a standby has all shared state, and nothing that was ended returns",
    "S2": "a retirement loses no acknowledged write, vote, key or token",
    "L1": "whole nodes answer as the reference model of a memory's life cycle does",
}
NOT_BUILT: Final[tuple[str, ...]] = ()
"""Guarantees that no scenario checks yet."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A violated guarantee, with the time and the node."""

    promise: str
    at_us: int
    node: str
    text: str


class Guarantees:
    """A `Watcher` and `Listener` that checks the guarantees in one run."""

    def __init__(self, world: World, liars: Sequence[int] = (), table: Table | None = None) -> None:
        self.violations: list[Violation] = []
        self.checked: dict[str, int] = dict.fromkeys(PROMISES, 0)
        self.liars = frozenset(liars)
        self.truth = GroundTruth()
        self.residency = Residency(table or {})
        self.ownership = Ownership(world.federation.orgs)
        self._world = world
        self._kept_text = KeptText(world, self._expect_kept_text)
        self._has_removed_text = False
        self._bytes_of: dict[DeltaId, bytes] = {}
        self._proven: dict[bytes, None] = {}
        self._acknowledged: dict[tuple[int, DeltaId], int] = {}
        self._forgets: dict[tuple[DeltaId, DeltaId], Header] = {}
        self._faulty_clocks: dict[int, None] = {}
        self._replaced_disks: dict[int, None] = {}
        self._met_hostile: dict[int, None] = {}
        self.honest = [node for node in world.nodes if node.number not in self.liars]
        """The nodes that are not Byzantine. The guarantees apply only to them."""
        self._convergence = Convergence(
            world, self.honest, self.truth, self.residency, self.ownership
        )
        self._rollbacks = RolledBackWrites(self.honest, self.truth)
        for node in world.nodes:
            self.truth.learn(node)

    def expect(
        self, promise: str, holds: bool, node: Node | None, text: str, *, is_exercised: bool = True
    ) -> None:
        """Counts one check of a guarantee, and records a violation unless it holds."""
        self.checked[promise] += is_exercised or not holds
        if not holds:
            name = "" if node is None else node.identity.name
            self.violations.append(Violation(promise, self._world.now_us, name, text))

    def _expect_kept_text(self, promise: str, holds: bool, node: Node, text: str) -> None:
        self.expect(promise, holds, node, text, is_exercised=self._has_removed_text)

    def undelivered_cause(self, id: DeltaId, missing: Sequence[Node]) -> str:
        """Why the `missing` holders never stored an acknowledged write; see `CAUSES`."""
        if id not in self._bytes_of:  # only a Byzantine node has stored it
            return "malicious_writer"
        header = Header.from_body_untrusted(self._bytes_of[id])
        stores = [node.disk.store for node in self.honest]
        if not any(store.has(id) for store in stores):
            if any(covers_namespace(each, header.namespace) for each in self.truth.retired):
                return "namespace_retired"
            if self._is_excused(id):
                return "revoked"
        if any(fork.chain == header.chain for store in stores for fork in store.forks()):
            return "forked"
        if any(store.reissues_of(id) for store in stores):
            return "reissued"
        if not any(store.has(id) for store in stores):
            return "copies_lost"
        return "in_transit" if any(node.is_up for node in missing) else "holder_down"

    def is_holder(self, node: Node, namespace: str) -> bool:
        """Whether the node is honest, and must receive the writes to a namespace."""
        is_entitled = self.ownership.may_hold(node.identity.org, namespace)
        return is_entitled and self._may_hold(node, namespace) and node.number not in self.liars

    # Notifications from the simulation.

    def begun(self, fault: Fault) -> None:
        """Records a fault's start. The guarantees exclude some faults."""
        if isinstance(fault, OtherDisk | LyingDisk):
            self.replaced(fault.node)
        if isinstance(fault, ClockFault):
            self._faulty_clocks[fault.node] = None

    def replaced(self, number: int) -> None:
        """Records that a node's disk was replaced, so its earlier writes need not survive on it."""
        self.truth.learn(self._world.nodes[number])
        self.truth.lost(number)
        self._replaced_disks[number] = None
        if self._rollbacks.rolled_back:  # it may have had the last copy of a rolled back write
            self._rollbacks.excuse_lost()
        for at in [at for at in self._acknowledged if at[0] == number]:
            del self._acknowledged[at]

    def ended(self, fault: Fault) -> None:
        """Records a fault's end, at which a lying, rolled back or torn disk loses data."""
        if isinstance(fault, LyingDisk):
            self.begun(fault)
        if isinstance(fault, StoreRollback):
            self.truth.lost(fault.node)
            self._rollbacks.roll_back(self._world.nodes[fault.node])
        if isinstance(fault, TornRecord):
            self.replaced(fault.node)

    def revoked(self, agent: Inception, revocation: bytes) -> None:
        """Records the revocation that an issuer signed for an agent."""
        self.truth.revocations[agent] = revocation

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """See `Watcher`."""
        self._check_holder(node, writes)
        if self.residency:
            self._check_residency(node, writes)
        if node.number in self.liars:
            return
        self._has_removed_text |= any(
            isinstance(x, Truncate | DropBody | PutForget) for x in writes
        )
        self._kept_text.committed(node, writes)
        for write in writes:
            match write:
                case PutDelta():
                    self._check_stored(node, write.delta, write.state)
                case PutRun():
                    for delta in write.run.deltas:
                        self._check_stored(node, delta, State.LIVE)
                case PutForget():
                    self._check_forgotten(node, DeltaId(write.forget.target))
                case PutRecord() if self.truth.heard(node, write.envelope):
                    self._world.note("agent revoked")
                case _:
                    pass

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """See `Watcher`."""
        if node.number in self.liars:
            return
        match answer:
            case Authored():
                for id in answer.ids:
                    self._acknowledged[node.number, id] = self._world.now_us
                    held = node.store.delta(id)
                    text = f"{id.hex()[:16]} was acknowledged but is not on disk"
                    self.expect("P8", held is not None, node, text)
                    if held is not None:
                        self._check_freshness(node, held.delta)
                        self._rollbacks.acknowledged(node, held.delta)
            case Recalled():
                for hit in answer.hits:
                    self._check_forgotten(node, hit.held.delta.id)
                    text = (
                        f"returned {hit.held.delta.id.hex()[:16]}, which is corrupted on its disk"
                    )
                    self.expect("P1", _has_valid_body(hit.held.delta), node, text)
            case _:
                pass

    def told(self, node: Node, news: ev.Effect) -> None:
        """See `Watcher`."""

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """See `Watcher`."""
        if isinstance(error, StoreError) and node.disk.store.is_torn:
            self._world.note("stopped by its disk")
            return
        kind, fault = type(event).__name__, type(error).__name__
        self.expect("P13", False, node, f"{kind} raised {fault}: {error}")

    def stormed(self, node: Node, text: str) -> None:
        """Records a livelock or a message storm, which ends the run."""
        self.expect("P13", False, node, text)

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        """See `Listener`. Checks for leaks, except in messages from Byzantine peers."""
        source, region = self._world.number_of(sender), node.identity.region
        if source in self.liars:
            self._met_hostile[node.number] = None
            return
        for revocation in (*self.truth.revocations.values(), *self.truth.node_revocations):
            payload = payload.replace(revocation, b"")  # a seal's log digests are public
        if self.ownership.is_at_stake(node.identity.org):
            found = self.ownership.leak(node.identity.org, payload)
            self.expect("P15", not found, node, f"received {found}")
        if not self.residency.is_at_stake(region):
            return
        leak = self.residency.leak(region, payload)
        self.expect(
            "P7", not leak, node, f"received {leak[:8].hex()}, which is restricted to other regions"
        )

    # Checks during the run.

    def _check_holder(self, node: Node, writes: Sequence[Write]) -> None:
        deltas = [write.delta for write in writes if isinstance(write, PutDelta)]
        deltas += [one for write in writes if isinstance(write, PutRun) for one in write.run.deltas]
        for delta in deltas:
            self.ownership.learn(delta)
            namespace = delta.header.namespace
            if node.number not in self.liars and self.ownership.owner(namespace):
                may = self.ownership.may_hold(node.identity.org, namespace)
                is_shared = len(self._world.federation.orgs) > 1
                self.expect(
                    "P15", may, node, f"stores a delta of {namespace}", is_exercised=is_shared
                )

    def _check_residency(self, node: Node, writes: Sequence[Write]) -> None:
        for write in writes:
            if isinstance(write, PutDelta):
                self.residency.learn(write.delta)
            elif isinstance(write, PutRun):
                for delta in write.run.deltas:
                    self.residency.learn(delta)
            if node.number not in self.liars:
                is_kept = self.residency.kept(node.identity.region, write)
                self.expect(
                    "P7",
                    not is_kept,
                    node,
                    f"stored {type(write).__name__} in violation of residency",
                    is_exercised=self.residency.is_at_stake(node.identity.region),
                )

    def _check_stored(self, node: Node, delta: Delta, state: State) -> None:
        if delta.id not in self._bytes_of:
            self._bytes_of[delta.id] = delta.header_bytes
        is_same = self._bytes_of[delta.id] == delta.header_bytes
        is_canonical = DeltaId(Header.id_of(delta.header_bytes)) == delta.id and _is_parsed(delta)
        self.expect(
            "P2", is_same and is_canonical, node, f"{delta.id.hex()[:16]} has two encodings"
        )
        if state is State.LIVE:
            self.expect("P1", self._is_proven(delta), node, f"{delta.id.hex()[:16]} is unverified")
            self.expect("P3", self._is_allowed(delta), node, f"wrote {delta.header.namespace}")
            self._note_forget(delta)
            self._check_revoked(node, delta)
        self.truth.kept(node, delta)
        if node.disk.store.forgets_of(delta.id):
            self._check_forgotten(node, delta.id)

    def _check_revoked(self, node: Node, delta: Delta) -> None:
        """P4: a node that holds an author's revocation has no live delta beyond its seal."""
        author = Inception(delta.header.author)
        if not self.truth.is_ended_at(node, author) or self.truth.is_sealed(delta):
            return
        held = node.disk.store.delta(delta.id)
        is_gone = held is None or held.state is not State.LIVE
        self.expect(
            "P4", is_gone, node, f"holds {delta.id.hex()[:16]} from an author it knows is revoked"
        )

    def _note_forget(self, delta: Delta) -> None:
        """Records a forget's targets from its body, independently of the peer's handling of it."""
        if delta.header.kind == Kind.FORGET and delta.body:
            body = parse_body_untrusted(delta.header.kind, delta.body)
            for target in body.targets if isinstance(body, ForgetBody) else ():
                self._forgets[DeltaId(target), delta.id] = delta.header

    def _is_proven(self, delta: Delta) -> bool:
        if delta.body and commitment_of(delta.body) != delta.header.commitment:
            return False
        key = delta.id + delta.receipt
        if key not in self._proven:
            if not self._is_signed(delta):
                return False
            self._proven[key] = None
        return True

    def _is_signed(self, delta: Delta) -> bool:
        is_read_log = delta.header.kind == Kind.READS
        agent = (self.truth.nodes if is_read_log else self.truth.agents).get(delta.header.leaf)
        subject = delta.signed_subject()
        if agent is None or subject is None or not delta.receipt:
            return False
        try:
            proof = parse_receipt_untrusted(delta.receipt)
        except MalformedFrame:
            return False
        writer = self.truth.nodes.get(proof.receipt.node_record)
        if writer is None or writer.inception != delta.header.writer or not proof.covers(delta.id):
            return False
        return self._verifies(agent.key, *subject, delta.proof.signature) and self._verifies(
            writer.key, Receipt.LABEL, proof.subject, proof.signature
        )

    def _verifies(self, key: PublicKey, label: str, subject: Digest, signature: bytes) -> bool:
        return self._world.verdicts.of(Check(key.algorithm, key.octets, label, subject, signature))

    def _is_allowed(self, delta: Delta) -> bool:
        org = self.truth.orgs.get(delta.header.leaf)
        if org is None:
            return False
        namespace = delta.header.namespace
        return any(covers_namespace(prefix, namespace) for prefix in (org, COMMONS))

    def _check_forgotten(self, node: Node, target: DeltaId) -> None:
        held = node.disk.store.delta(target)
        if held is None:
            return
        binding = binding_forgets(node.disk.store, held.delta)
        if binding:
            is_gone = held.state is not State.LIVE and not held.delta.body
            self.expect(
                "P11", is_gone, node, f"{target.hex()[:16]} reappeared after being forgotten"
            )

    def _check_freshness(self, node: Node, delta: Delta) -> None:
        """P4: a node acknowledges a write only while it has recent revocation information."""
        if node.number in self._faulty_clocks or not delta.receipt:
            return
        index = parse_receipt_untrusted(delta.receipt).receipt.freshness_index
        index = max(index, self._issuers_heard_ms(node))  # a statement may arrive during a commit
        if self.ownership.owner(delta.header.namespace) is not None:
            index = max(index, self._own_issuer_heard_ms(node))
        age_ms = (START_US + self._world.now_us) // MILLISECOND_US - index
        text = f"wrote with revocation information {age_ms} ms old"
        self.expect("P4", age_ms <= FRESHNESS_MS_MAX, node, text, is_exercised=False)

    def _issuers_heard_ms(self, node: Node) -> int:
        """The time of the statement on which the node's freshness now rests."""
        core = node.machine.core
        assert core.now is not None
        return core.freshness.index(core.now)

    def _own_issuer_heard_ms(self, node: Node) -> int:
        """The last time at which the node knew all revocations of its own organisation (P19)."""
        assert node.peer is not None
        core = node.peer.core
        issuers = {
            signed.id: signed.record
            for signed in core.trust.records_of(IssuerRecord)
            if isinstance(signed.record, IssuerRecord) and signed.record.org == core.own.org
        }
        if any(core.custody.holds(each.key.digest) for each in issuers.values()):
            return (START_US + self._world.now_us) // MILLISECOND_US
        times = (
            signed.record.at_ms
            for signed in core.trust.records_of(FreshnessRecord)
            if isinstance(signed.record, FreshnessRecord)
            if RecordId(signed.record.issuer_record) in issuers
        )
        return max(times, default=0)

    # Checks after the faults have ended.

    def unconverged(self) -> str:
        """Describes the first difference between honest nodes; empty if they have converged."""
        unhealed = (each.text for each in self._rollbacks.comparisons() if not each.holds)
        return self._convergence.obstacle() or next(unhealed, "")

    def agree_on_members(self) -> bool:
        """Whether all honest nodes are running, and see their cells and rings alive."""
        are_up = all(node.is_up for node in self.honest)
        return are_up and all(each.holds for each in self._convergence.members())

    def unequal_replicas(self) -> str:
        """Like `unconverged`, but only about the stored data."""
        compared = (*self._convergence.replicas(), *self._convergence.bodies())
        return next((f"{x.node.identity.name} {x.text}" for x in compared if not x.holds), "")

    def expect_revocations(self) -> None:
        """Checks that all nodes have the revocations. Call it `REVOKED_WITHIN_US` after healing."""
        self._expect_all(self._convergence.revocations())

    def _expect_all(self, comparisons: Iterable[Comparison]) -> None:
        for promise, holds, node, text in comparisons:
            self.expect(promise, holds, node, text)

    def conclude(self) -> None:
        """Runs the final checks, once the nodes have converged or the time limit has passed."""
        self._expect_all(self._convergence.all())
        for node in self.honest:
            self._check_forgets(node)
            self._check_bodies(node)
            self._kept_text.check(node)
            if self.residency and node.number not in self._replaced_disks:
                outside = [n for n in node.store.namespaces() if not self._may_hold(node, n)]
                is_at_stake = self.residency.is_at_stake(node.identity.region)
                self.expect("P7", not outside, node, f"holds {outside}", is_exercised=is_at_stake)
            if node.changed_count or node.number in self._met_hostile:
                self._check_table_sizes(node)
        for (number, id), at_us in self._acknowledged.items():
            if number not in self._rollbacks.rolled_back:
                self._check_survival(self._world.nodes[number], id, at_us)
        self._expect_all(self._rollbacks.comparisons())

    def _may_hold(self, node: Node, namespace: str) -> bool:
        return self.residency.may_be_in(node.identity.region, namespace)

    def _check_table_sizes(self, node: Node) -> None:
        """P13: hostile input has not filled any table of the peer or its datagram machine."""
        carrier = None if node.datagrams is None else node.datagrams.machine
        count, name = max(largest_table(node.peer), largest_table(carrier))
        held_count = len(node.store.rows_after(Row(0), 100_000))
        text = f"holds {count} entries in {name}"
        self.expect("P13", count <= ENTRY_COUNT_MAX + held_count, node, text)

    def _check_bodies(self, node: Node) -> None:
        """Checks that live deltas have their bodies, and that no corrupted body was replicated.

        It reads the rows, and does not rely on the store's own list of missing bodies.
        """
        for held in node.store.rows_after(Row(0), 100_000):
            is_bare = held.state is State.LIVE and not held.delta.body
            if is_bare and held.delta.id not in self._world.flipped:
                is_erased = self._convergence.was_erased_while_cut_off(node, held.delta.id)
                text = f"holds {held.delta.id.hex()[:16]} without its body"
                self.expect("P9", is_erased, node, text)
            if held.delta.body and held.delta.id not in node.disk.flipped:
                text = (
                    f"{held.delta.id.hex()[:16]} has a different body from the one its author wrote"
                )
                self.expect("P1", _has_valid_body(held.delta), node, text)
            if held.state is State.LIVE:
                self._check_revoked(node, held.delta)

    def _check_forgets(self, node: Node) -> None:
        for (target, forgetting), said in self._forgets.items():
            forget, held = node.disk.store.delta(forgetting), node.disk.store.delta(target)
            if forget is None or held is None or forget.state is not State.LIVE:
                continue
            theirs = held.delta.header
            if (theirs.author, theirs.namespace) == (said.author, said.namespace):
                is_gone = held.state is not State.LIVE and not held.delta.body
                self.expect("P11", is_gone, node, f"{target.hex()[:16]} was not forgotten")

    def _check_survival(self, node: Node, id: DeltaId, at_us: int) -> None:
        """P8: an acknowledged write still has its body, unless it was forgotten or corrupted."""
        held = node.disk.store.delta(id)
        if held is None and self._is_excused(id):
            return
        state = State.VOID if held is None else held.state
        has_body = held is not None and (bool(held.delta.body) or id in self._world.flipped)
        is_there = state is State.FORGOTTEN or (state is State.LIVE and has_body)
        text = f"{id.hex()[:16]}, acknowledged at {at_us / 1e6:.3f} s, was lost"
        self.expect("P8", is_there, node, text)

    def _is_excused(self, id: DeltaId) -> bool:
        """Whether a retirement, or a revocation of its author or writer, may remove a write."""
        header_bytes = self._bytes_of.get(id)
        if header_bytes is None:
            return False
        header = Header.from_body_untrusted(header_bytes)
        if any(covers_namespace(each, header.namespace) for each in self.truth.retired):
            return True
        return header.author in self.truth.revocations or header.writer in self.truth.ended_writers


def _has_valid_body(delta: Delta) -> bool:
    return commitment_of(delta.body) == delta.header.commitment


def _is_parsed(delta: Delta) -> bool:
    try:
        return parse_delta_untrusted(delta.to_bytes()).id == delta.id
    except MalformedFrame:
        return False
