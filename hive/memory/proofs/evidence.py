"""Verifies deltas offline, with the ingress checks that need no store.

The checks use the step numbers and reason codes of ingress. A delta's verdict is one of:

- `valid`;
- `forgotten`: a forget in the same evidence applies to it, so its text is withheld;
- `void`: it is authentic, but its policy epochs or lease differ from its receipt's;
- `missing`: it is authentic, but its body has expired or was removed from the evidence;
- `refused`: it failed a check.

A forget without its body is refused, because its targets are unknown. `is_continuous` says whether
the preceding delta is in the evidence too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import field
from typing import Final, TypeAlias

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.audit import is_signed_by_its_node
from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.bodies import (
    Body,
    ForgetBody,
    fields_of,
    parse_body_untrusted,
    searchable_text,
)
from hive.memory.deltas.delta import ACTION_OF, PERMANENT_KINDS, Delta, Kind, commitment_of
from hive.memory.deltas.receipt import Receipt, ReceiptProof, parse_receipt_untrusted
from hive.memory.namespaces import is_namespace
from hive.memory.own_authority import is_valid_in
from hive.memory.proofs.fork import ForkProof, fork_proof
from hive.trust.capability import FORGET_ANY
from hive.trust.crypto.keys import verify
from hive.trust.verdicts import Sealed, Standing, Undecided
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.clock import HLC_AHEAD_MS_MAX, hlc_wall_ms
from hive.wire.ids import ZERO_DIGEST, Digest, RecordId

Forks: TypeAlias = dict[tuple[Digest, int], int]
"""The lowest forked position by chain and generation."""


@dataclass(frozen=True, slots=True)
class DeltaReport:
    """The verdict, author and content of one delta."""

    id: str
    verdict: str
    step: int
    reason: str
    namespace: str
    sequence: int
    kind: str
    author: str
    org: str
    writer: str
    writer_org: str
    attested_at_ms: int
    is_continuous: bool
    text: str
    residency: tuple[str, ...]
    """The regions that may hold the delta, as signed by its author. Empty means all."""
    fields: dict[str, object]
    """The body's other fields, such as its source, validity interval or targets."""


@dataclass(slots=True)
class _Case:
    delta: Delta
    trust: TrustState
    forks: Forks
    now_ms: int
    before: Delta | None
    receipt: ReceiptProof | None = None
    leaf: Chain | None = None
    writer: Chain | None = None
    is_local: bool = False
    """Whether a node judges for itself, so that its own organisation's exit does not count."""

    def was_valid(self, chain: Chain | None, at_ms: int) -> bool:
        namespace = self.delta.header.namespace
        return chain is not None and is_valid_in(self.trust, chain, namespace, at_ms)

    def resolve(self) -> None:
        self.leaf = self.trust.chain_of(RecordId(self.delta.header.leaf))
        if self.receipt is not None:
            self.writer = self.trust.chain_of(RecordId(self.receipt.receipt.node_record))

    @property
    def admitted_at_ms(self) -> int:
        return self.receipt.receipt.admitted_at_ms if self.receipt else 0

    @property
    def is_void(self) -> bool:
        header, proof = self.delta.header, self.receipt
        return proof is not None and (proof.receipt.epochs, proof.receipt.lease) != (
            header.epochs,
            header.lease,
        )


_Check: TypeAlias = Callable[[_Case], bool]


def _is_decoded(case: _Case) -> bool:
    try:
        if case.delta.receipt:
            case.receipt = parse_receipt_untrusted(case.delta.receipt)
    except MalformedFrame:
        return False
    return True


def _is_of_federation(case: _Case) -> bool:
    return case.delta.header.federation == case.trust.federation


def _has_namespace(case: _Case) -> bool:
    return is_namespace(case.delta.header.namespace)


def _has_receipt(case: _Case) -> bool:
    return case.receipt is not None


def _has_chains(case: _Case) -> bool:
    case.resolve()
    return case.leaf is not None and case.writer is not None


def _is_covered(case: _Case) -> bool:
    header, leaf, writer = case.delta.header, case.leaf, case.writer
    if leaf is None or writer is None:
        return False
    if is_signed_by_its_node(header, leaf):
        return True
    if leaf.kind not in ("agent", "session") or leaf.identity != header.author:
        return False
    action = ACTION_OF[header.kind]
    return any(
        capability.allows(action, header.namespace, writer.region, case.admitted_at_ms)
        for capability in leaf.capabilities
    )


def _is_writers_receipt(case: _Case) -> bool:
    header, proof, writer = case.delta.header, case.receipt, case.writer
    if proof is None or writer is None or writer.kind != "node":
        return False
    receipt = proof.receipt
    is_same = writer.identity == header.writer == receipt.node
    return is_same and receipt.federation == header.federation and proof.covers(case.delta.id)


def _was_leaf_valid(case: _Case) -> bool:
    stamp_ms = hlc_wall_ms(case.delta.header.hlc)
    return case.was_valid(case.leaf, case.admitted_at_ms) and case.was_valid(case.leaf, stamp_ms)


def _was_writer_valid(case: _Case) -> bool:
    return case.was_valid(case.writer, case.admitted_at_ms)


def _is_stamp_before_admission(case: _Case) -> bool:
    return hlc_wall_ms(case.delta.header.hlc) <= case.admitted_at_ms + HLC_AHEAD_MS_MAX


def _is_past(case: _Case) -> bool:
    at_ms = max(hlc_wall_ms(case.delta.header.hlc), case.admitted_at_ms)
    return at_ms <= case.now_ms + HLC_AHEAD_MS_MAX


def _standings(case: _Case) -> list[Standing]:
    header = case.delta.header
    standing = case.trust.local_standing if case.is_local else case.trust.standing
    return [
        standing(chain, header.chain, header.sequence, case.delta.id)
        for chain in (case.leaf, case.writer)
        if chain is not None
    ]


def _is_not_revoked(case: _Case) -> bool:
    return not any(isinstance(standing, Sealed) for standing in _standings(case))


def _has_seal_pages(case: _Case) -> bool:
    """Requires the relevant seal pages, or omitting one would make a revoked delta valid."""
    return not any(isinstance(standing, Undecided) for standing in _standings(case))


def _is_not_forked(case: _Case) -> bool:
    header, leaf = case.delta.header, case.leaf
    return leaf is not None and not any(
        chain == header.chain and header.sequence >= at and leaf.generation <= generation
        for (chain, generation), at in case.forks.items()
    )


def _is_signed(case: _Case) -> bool:
    return case.leaf is not None and _is_signed_by(case.delta, case.leaf)


def _is_signed_by(delta: Delta, leaf: Chain) -> bool:
    subject = delta.signed_subject()
    return subject is not None and verify(leaf.key, *subject, delta.proof.signature)


def _is_receipt_signed(case: _Case) -> bool:
    proof, writer = case.receipt, case.writer
    if proof is None or writer is None:
        return False
    return verify(writer.key, Receipt.LABEL, proof.subject, proof.signature)


def _has_own_body(case: _Case) -> bool:
    delta = case.delta
    if not delta.body:
        return case.is_void or delta.header.kind != Kind.FORGET
    return commitment_of(delta.body) == delta.header.commitment


def _continues(case: _Case) -> bool:
    header, before = case.delta.header, case.before
    if header.sequence == 1:
        return header.previous == ZERO_DIGEST
    return before is None or (header.previous == before.id and header.hlc > before.header.hlc)


CHECKS: Final[tuple[tuple[int, str, _Check], ...]] = (
    (1, "malformed", _is_decoded),
    (3, "wrong_federation", _is_of_federation),
    (5, "bad_namespace", _has_namespace),
    (6, "receipt_missing", _has_receipt),
    (9, "chain_unknown", _has_chains),
    (5, "not_covered", _is_covered),
    (6, "receipt_foreign", _is_writers_receipt),
    (6, "leaf_not_valid", _was_leaf_valid),
    (6, "writer_not_valid", _was_writer_valid),
    (6, "stamp_ahead", _is_stamp_before_admission),
    (6, "from_the_future", _is_past),
    (8, "revoked", _is_not_revoked),
    (8, "seal_unknown", _has_seal_pages),
    (8, "quarantined", _is_not_forked),
    (10, "forged_signature", _is_signed),
    (10, "forged_receipt", _is_receipt_signed),
    (10, "body_mismatch", _has_own_body),
    (11, "broken_chain", _continues),
)


def header_fault(trust: TrustState, delta: Delta, now_ms: int, *, is_cut_off: bool = False) -> str:
    """The reason code of the first check that a delta fails, ignoring its body; "" if none."""
    case = _Case(delta, trust, {}, now_ms, None, is_local=True)
    skipped = (_has_own_body, _is_not_revoked) if is_cut_off else (_has_own_body,)
    checks = ((reason, check) for _, reason, check in CHECKS if check not in skipped)
    return next((reason for reason, check in checks if not check(case)), "")


@dataclass(slots=True)
class _Forgets:
    """Valid forgets of the evidence, by target."""

    by_target: dict[bytes, list[tuple[Delta, bool]]] = field(default_factory=dict)

    def take(self, case: _Case) -> None:
        delta, leaf = case.delta, case.leaf
        if delta.header.kind != Kind.FORGET or case.is_void or leaf is None:
            return
        body = _body_of(delta)
        region = case.writer.region if case.writer else ""
        is_any = leaf.allows(FORGET_ANY, delta.header.namespace, region, case.admitted_at_ms)
        for target in body.targets if isinstance(body, ForgetBody) else ():
            self.by_target.setdefault(target, []).append((delta, is_any))

    def bind(self, delta: Delta, trust: TrustState) -> bool:
        """Whether a forget applies to the delta.

        Another organisation's forget never hides a body. It does explain an absent one, because
        a store may have applied it as an unscoped forget.
        """
        if delta.header.kind in PERMANENT_KINDS:
            return False
        return any(
            forget.header.namespace == delta.header.namespace
            and (is_any or forget.header.author == delta.header.author)
            and (
                not delta.body
                or has_authority(trust, forget.header.leaf, forget.header.namespace, delta.header)
            )
            for forget, is_any in self.by_target.get(delta.id, ())
        )


def proven_forks(trust: TrustState, proofs: Iterable[ForkProof], deltas: Sequence[Delta]) -> Forks:
    """The forks that proofs, or the deltas themselves, show with two valid signatures."""
    forks: Forks = {}
    for proof in (*proofs, *_forks_among(deltas)):
        generation = _forked_generation(trust, proof)
        if generation is not None:
            key = (proof.chain, generation)
            forks[key] = min(proof.sequence, forks.get(key, proof.sequence))
    return forks


def _forks_among(deltas: Sequence[Delta]) -> Iterable[ForkProof]:
    first: dict[tuple[bytes, int], Delta] = {}
    for delta in deltas:
        other = first.setdefault((delta.header.chain, delta.header.sequence), delta)
        if other.id != delta.id and other.header.federation == delta.header.federation:
            yield fork_proof(delta, other)


def _forked_generation(trust: TrustState, proof: ForkProof) -> int | None:
    generations: list[int] = []
    for delta in (proof.first, proof.second):
        leaf = trust.chain_of(RecordId(delta.header.leaf))
        if leaf is None or leaf.identity != delta.header.author:
            return None
        if delta.header.federation != trust.federation or not _is_signed_by(delta, leaf):
            return None
        generations.append(leaf.generation)
    return generations[0] if generations[0] == generations[1] else None


def judge_deltas(
    trust: TrustState, deltas: Sequence[Delta], forks: Forks, now_ms: int
) -> tuple[DeltaReport, ...]:
    """One report per delta, in the given order. A refused delta leaves a gap in its log."""
    forgets = _Forgets()
    judged: list[tuple[_Case, tuple[int, str] | None]] = []
    last_good: dict[tuple[bytes, int], Delta] = {}
    for delta in sorted(deltas, key=lambda each: each.header.sequence):
        header = delta.header
        case = _Case(
            delta, trust, forks, now_ms, last_good.get((header.chain, header.sequence - 1))
        )
        refusal = next(((n, reason) for n, reason, holds in CHECKS if not holds(case)), None)
        if refusal is None:
            last_good[header.chain, header.sequence] = delta
            forgets.take(case)
        judged.append((case, refusal))
    reports = {case.delta.id: _report(case, refusal, forgets) for case, refusal in judged}
    return tuple(reports[delta.id] for delta in deltas)


def _report(case: _Case, refusal: tuple[int, str] | None, forgets: _Forgets) -> DeltaReport:
    header = case.delta.header
    verdict, (step, reason) = _verdict(case, refusal, forgets)
    text, fields = _text_and_fields(case.delta) if verdict == "valid" else ("", {})
    return DeltaReport(
        case.delta.id.hex(),
        verdict,
        step,
        reason,
        header.namespace,
        header.sequence,
        Kind(header.kind).name.lower(),
        case.leaf.name if case.leaf else "",
        case.leaf.org_name if case.leaf else "",
        case.writer.name if case.writer else "",
        case.writer.org_name if case.writer else "",
        case.admitted_at_ms,
        header.sequence == 1 or case.before is not None,
        text,
        header.residency,
        fields,
    )


def _verdict(
    case: _Case, refusal: tuple[int, str] | None, forgets: _Forgets
) -> tuple[str, tuple[int, str]]:
    if refusal is not None:
        return "refused", refusal
    if case.is_void:
        return "void", (7, "wrong_epoch")
    if forgets.bind(case.delta, case.trust):
        return "forgotten", (0, "")
    return ("valid" if case.delta.body else "missing"), (0, "")


def _body_of(delta: Delta) -> Body | None:
    try:
        return parse_body_untrusted(delta.header.kind, delta.body)
    except MalformedFrame:
        return None


def _text_and_fields(delta: Delta) -> tuple[str, dict[str, object]]:
    """The text of a body, and its other fields."""
    body = _body_of(delta)
    if body is None:
        return "", {}
    fields = fields_of(body)
    fields.pop("text", None)
    return searchable_text(body), fields
