"""A test rig with the real ingress pipeline and trust state, and every private key available.

`Gate` acts as the driver, inline: it verifies, signs receipts and stores. `Pen.write` builds a
delta with any chosen field wrong and everything else valid, including signature and receipt.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any

import pytest

from hive.errors import HiveError
from hive.memory.deltas.bodies import Body, ForgetBody, MemoryBody
from hive.memory.deltas.delta import Delta, Header, Kind, Proof, commitment_of
from hive.memory.deltas.log import State
from hive.memory.deltas.receipt import Receipt, receipt_proofs
from hive.memory.deltas.run import Run, alone
from hive.policy.durability import LocalDurability
from hive.policy.epochs import OneEpoch
from hive.policy.rules import CapabilityRules
from hive.policy.table import PolicyTable
from hive.protocol.ingress.checks import STEPS, Ingress
from hive.protocol.ingress.deferred import DeferredConfig
from hive.protocol.ingress.early_forgets import EarlyForgets
from hive.protocol.ingress.outcomes import (
    DeltaRefused,
    DeltasAdmitted,
    Output,
    OwnConcluded,
    SignReceipt,
    StoreWrites,
)
from hive.protocol.ingress.pipeline import IngressPipeline
from hive.protocol.ingress.verdicts import Arrival, IngressConfig, Step, View
from hive.protocol.limits.quota import QuotaConfig
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.machine import Token, Verify
from hive.protocol.ports import PutRecord
from hive.protocol.state.contacts import Contacts
from hive.protocol.state.freshness import Freshness, FreshnessConfig
from hive.protocol.state.hidden import HiddenDeltas
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.quarantine import Quarantine
from hive.protocol.state.watermarks import WatermarkCheck
from hive.store.memory_store import MemoryStore
from hive.trust.crypto.keys import SigningKey
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord, NodeRecord
from hive.trust.verdicts import Admitted, TrustRefusal
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import ZERO_DIGEST, DeltaId, Digest, PeerId
from simulations.peers.world.federation import FOUNDED_MS, Federation
from simulations.peers.world.signatures import SignatureCache
from tests.support.protocol.builders import make_access_policy, make_budgets, make_storage_quotas
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.trust.statements import state_freshness

SENDER = PeerId(b"s" * 20)
START_MS = FOUNDED_MS + 3_600_000
ADMITTED_MS = START_MS - 1_000
"""The default admission time in receipts."""


@dataclass
class Pen:
    """An agent and the node that it writes through, with both private keys."""

    federation: Federation
    agent: Signed[AgentRecord]
    node: Signed[NodeRecord]
    agent_key: SigningKey
    node_key: SigningKey

    def write(
        self,
        text: str = "the aurora is green",
        *,
        after: Delta | None = None,
        body: Body | None = None,
        kind: int = Kind.MEMORY,
        admitted_at_ms: int = ADMITTED_MS,
        author_key: SigningKey | None = None,
        receipt_key: SigningKey | None = None,
        receipt_changes: dict[str, Any] | None = None,
        receipt_of: Sequence[Delta] = (),
        has_receipt: bool = True,
        encode_header: Callable[[Header], bytes] = Header.to_body,
        **header_changes: Any,
    ) -> Delta:
        """A delta that follows `after`. The given fields are used as they are, even if invalid."""
        plain = (body or MemoryBody(_salt(text), text, "test", (), 0, 0)).to_body()
        header = Header(
            self.federation.id,
            "acme/notes",
            self.agent.record.inception,
            self.node.record.inception,
            self.agent.id,
            after.header.sequence + 1 if after else 1,
            after.id if after else ZERO_DIGEST,
            (admitted_at_ms << 16) + (after.header.sequence if after else 0),
            (1,),
            0,
            (),
            int(kind),
            (),
            commitment_of(plain),
        )
        header = replace(header, **header_changes)
        header_bytes = encode_header(header)
        id = DeltaId(Header.id_of(header_bytes))
        signature = (author_key or self.agent_key).sign(Header.LABEL, Digest(id))
        delta = Delta(id, header, header_bytes, Proof(signature, 0, 0, ()), plain, b"")
        if not has_receipt:
            return delta
        covered = [d.id for d in receipt_of] or [id]
        receipt = Receipt(
            self.federation.id,
            header.writer,
            self.node.id,
            admitted_at_ms,
            header.epochs,
            header.lease,
            1,
            len(covered),
            merkle.root(covered),
        )
        receipt = replace(receipt, **(receipt_changes or {}))
        signed = (receipt_key or self.node_key).sign(
            Receipt.LABEL, Receipt.id_of(receipt.to_body())
        )
        proof = receipt_proofs(receipt, signed, covered)[0]
        return replace(delta, receipt=proof.to_bytes())

    def forget(self, *targets: bytes, **changes: Any) -> Delta:
        """A forget of these ids."""
        body = ForgetBody(_salt("forget"), targets, "test")
        return self.write(body=body, kind=Kind.FORGET, **changes)


def _salt(text: str) -> bytes:
    return text.encode()[:32].ljust(32, b"-")


@dataclass
class Gate:
    """The ingress pipeline of acme's node `gate`, driven inline."""

    steps: tuple[Step, ...] = STEPS
    law: Any = field(default_factory=CapabilityRules)
    durability: Any = field(default_factory=LocalDurability)
    budget: BudgetConfig = field(default_factory=BudgetConfig)
    quota: QuotaConfig = field(default_factory=QuotaConfig)
    trust_class: type[TrustState] = TrustState
    delay_receipt_us: int = 0
    skew_us: int = 0
    """How far its wall clock is ahead."""

    def __post_init__(self) -> None:
        self.federation = found("acme", "bell", threshold=1)
        acme = self.federation.orgs["acme"]
        self.acme, self.bell = acme, self.federation.orgs["bell"]
        self.now_us = START_MS * MILLISECOND_US
        self.node = acme.node("gate", EU)
        self.store = MemoryStore()
        self.trust = self.trust_class(self.federation.id, TrustConfig())
        for envelope in (*self.federation.records, self.node.to_bytes()):
            assert isinstance(self.trust.admit(envelope, START_MS), Admitted)
        self.own = SimpleNamespace(peer=bytes(32), org=self.node.record.org, region="eu")
        access = make_access_policy(
            Contacts(self.own, lambda peer: None),
            self.trust,
            self.law,
            PolicyTable(),
            lambda now: False,
        )
        self.view = View(
            federation=self.federation.id,
            access=access,
            config=IngressConfig(),
            trust=self.trust,
            store=PendingStore(self.store, whole_count_max=65536),
            budgets=make_budgets(self.budget),
            freshness=Freshness(FreshnessConfig(), self.trust),
            quarantine=Quarantine(),
            quotas=make_storage_quotas(self.quota, self.trust.org_of),
            epochs=OneEpoch(),
            durability=self.durability,
            sessions=lambda peer: peer == SENDER,
            writer_record=lambda: self.node.id,
            may_write_stale=lambda namespace, now: False,
            watermarks=WatermarkCheck(access, lambda *asked: pytest.fail("there is no policy")),
            is_import=lambda sender: False,
        )
        counter = itertools.count(1)
        self.ingress = IngressPipeline(
            Ingress(self.view, self.steps),
            DeferredConfig(),
            lambda: Token(next(counter)),
            EarlyForgets(
                self.view,
                STEPS,
                HiddenDeltas(),
                on_added=lambda forget, sender: None,
                on_hidden=lambda forgets: None,
                follows=lambda namespace: True,
            ),
        )
        self.verdicts = SignatureCache()
        self.outputs: list[Output] = []
        self.admitted: list[DeltaId] = []
        self.refused: list[str] = []
        self.concluded: list[OwnConcluded] = []
        self.index = 0

    # Identities.

    def knows(self, *records: Signed[Any]) -> None:
        """Admits these records to the trust state."""
        for record in records:
            verdict = self.trust.admit(record.to_bytes(), START_MS)
            assert isinstance(verdict, Admitted), verdict

    def refuses(self, record: Signed[Any]) -> str:
        """Presents a record from the sender, caches its refusal and returns the reason."""
        verdict = self.trust.admit(record.to_bytes(), START_MS)
        if isinstance(verdict, TrustRefusal):
            self.view.refused_leaves.put((SENDER, record.id), None)
            return verdict.reason.value
        return "admitted"

    def pen(
        self,
        agent: Signed[AgentRecord] | None = None,
        node: Signed[NodeRecord] | None = None,
        *,
        is_known: bool = True,
    ) -> Pen:
        """Returns a `Pen` for an acme agent and node, by default `ann` on `acme-1`."""
        agent = agent or self.acme.agent("ann")
        node = node or self.acme.node("acme-1", EU)
        if is_known:
            self.knows(agent, node)
        return Pen(self.federation, agent, node, key(agent.record.name), key(node.record.name))

    def own_pen(self) -> Pen:
        """Returns a `Pen` for an acme agent that writes through this node."""
        return self.pen(node=self.node)

    # Driving.

    def now(self) -> Now:
        return Now(MonotonicUs(self.now_us), WallUs(self.now_us + self.skew_us))

    def state_fresh(self, at_ms: int | None = None, root: Digest | None = None) -> None:
        """Delivers a freshness statement, by default for now and for this node's revocations."""
        self.index += 1
        statement = state_freshness(
            self.bell.issuer,
            self.bell.issuer_key,
            index=self.index,
            at_ms=at_ms or self.now_us // MILLISECOND_US,
            revocation_count=self.trust.revocation_index,
            revocation_root=root or self.trust.revocation_root(),
            epoch_root=OneEpoch().root(),
        )
        self.view.freshness.hear(statement, self.now())

    def send(self, *deltas: Delta | bytes, sender: PeerId = SENDER) -> None:
        """Delivers deltas from a peer in one message."""
        envelopes = [d if isinstance(d, bytes) else d.to_bytes() for d in deltas]
        arrivals = [Arrival(envelope, sender) for envelope in envelopes]
        self._perform(self.ingress.arrive(arrivals, self.now()))

    def submit(self, *deltas: Delta) -> OwnConcluded:
        """Submits deltas as local writes."""
        return self.submit_runs(*map(alone, deltas))

    def submit_runs(self, *runs: Run) -> OwnConcluded:
        """Submits runs as local writes."""
        token = Token(10_000 + len(self.outputs))
        self._perform(self.ingress.arrive_own(runs, token, self.now(), stage=None))
        return self.concluded[-1]

    def _perform(self, outputs: Sequence[Output]) -> None:
        self.outputs += outputs
        for output in outputs:
            match output:
                case Verify():
                    verdicts = tuple(map(self.verdicts.of, output.checks))
                    self._perform(self.ingress.verified(output.token, verdicts, self.now()))
                case SignReceipt():
                    self.now_us += self.delay_receipt_us
                    signature = key("gate").sign(output.label, output.digest)
                    self._perform(self.ingress.receipt_signed(output.token, signature, self.now()))
                case StoreWrites():
                    self._store(output)
                case DeltasAdmitted():
                    self.admitted += [id for run in output.runs for id in run.ids]
                case DeltaRefused():
                    self.refused.append(output.refusal.reason.code)
                case OwnConcluded():
                    self.concluded.append(output)
                case _:
                    pass

    def _store(self, output: StoreWrites) -> None:
        try:
            agents = self.trust.records_of(AgentRecord)
            self.store.apply([*(PutRecord(a.id, a.to_bytes()) for a in agents), *output.writes])
        except HiveError:
            self.ingress.store_failed(output.token)
        else:
            self.ingress.stored(output.token)

    # Outcome.

    def is_live(self, delta: Delta) -> bool:
        """Whether the delta was admitted and is not void."""
        held = self.store.delta(delta.id)
        return delta.id in self.admitted and (held is None or held.state is not State.VOID)

    @property
    def health(self) -> int:
        """The sender's health, in permille."""
        return self.view.budgets.health(SENDER)


def without(*names: str) -> tuple[Step, ...]:
    """The real ingress steps without the named ones."""
    assert all(any(step.name == name for step in STEPS) for name in names), names
    return tuple(step for step in STEPS if step.name not in names)


def with_step(name: str, run: Callable[..., Any], *removed: str) -> tuple[Step, ...]:
    """The real ingress steps with one check replaced, and without those in `removed`."""
    return tuple(
        replace(step, run=run) if step.name == name else step for step in without(*removed)
    )
