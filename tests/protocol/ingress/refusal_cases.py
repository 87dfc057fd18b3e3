"""One real attack for every way in which an ingress step can refuse a delta.

A case runs its attack against a `Gate` and returns whether it succeeded. `removed` names the checks
that stop it. If several checks back each other up, all are named and `also` says why.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

import msgpack

from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Header, Kind, Proof, Undecoded
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.deltas.run import Alone, UndecodedRun
from hive.memory.proofs.fork import fork_proof
from hive.memory.proofs.withdrawal import SignedWithdrawal, Withdrawal, Withdrawn
from hive.policy import document
from hive.policy.table import Version
from hive.policy.watermarks import Watermark
from hive.protocol.ingress.verdicts import Judgement, Step, View
from hive.protocol.limits.quota import QuotaConfig
from hive.protocol.limits.rate_limits import BudgetConfig, Home
from hive.protocol.ports import Truncate
from hive.protocol.state.truncation import TRUNCATION_BATCH_COUNT
from hive.protocol.state.watermarks import Coverage, WatermarkCheck
from hive.trust.capability import FOREVER_MS, RECALL, REMEMBER, Capability
from hive.trust.crypto.keys import ED25519, PublicKey
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import issue_agent
from hive.trust.records import AGENT_LIFE_MS, NodeRecord, SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.seals.paged_seals import paged
from hive.trust.verdicts import Reason
from hive.trust.verification.chain import STEPS as TRUST_STEPS
from hive.trust.verification.state import TrustState
from hive.wire.codec import encode
from hive.wire.ids import DeltaId, FederationId, Inception, PeerId, digest
from hive.wire.version import NEW_FORMATS
from simulations.peers.world.federation import FOUNDED_MS
from tests.protocol.ingress.ingress_scripts import Script, run_of
from tests.support.protocol.ingress_gate import (
    ADMITTED_MS,
    SENDER,
    START_MS,
    Gate,
    Pen,
    with_step,
    without,
)
from tests.support.protocol.peer_federation import EU, key

Attack = Callable[[Gate], bool]


@dataclass(frozen=True)
class Case:
    """An attack, its expected refusal code, and the weakened steps (`twin`) that let it through."""

    name: str
    code: str
    attack: Attack
    twin: tuple[Step, ...]
    gate: dict[str, Any] = field(default_factory=dict)
    twin_gate: dict[str, Any] = field(default_factory=dict)
    also: str = ""


CASES: list[Case] = []


def case(code: str, *removed: str, also: str = "", **options: Any) -> Callable[[Attack], Attack]:
    """Registers the decorated function as an attack."""

    def register(attack: Attack) -> Attack:
        twin = options.pop("twin", None) or without(*removed)
        name = attack.__name__.replace("_", " ")
        CASES.append(Case(name, code, attack, twin, also=also, **options))
        return attack

    return register


def succeeds(gate: Gate, *deltas: Delta) -> bool:
    """Sends the deltas one by one, and returns whether the last became live."""
    for delta in deltas:
        gate.send(delta)
    return gate.is_live(deltas[-1])


# Step 0.


@case("no_session", "session")
def bytes_over_a_link_without_a_session(gate: Gate) -> bool:
    delta = gate.pen().write()
    gate.send(delta, sender=PeerId(b"x" * 20))
    return gate.is_live(delta)


_POOR = BudgetConfig(verifications_per_second=1, burst_seconds=1)


@case("over_budget", "budget", gate={"budget": _POOR}, twin_gate={"budget": _POOR})
def a_flood_beyond_the_budget(gate: Gate) -> bool:
    first = gate.pen().write()
    return succeeds(gate, first, gate.pen().write("more", after=first))


_SCANT = BudgetConfig(verifications_per_second=4, burst_seconds=1)


@case(
    "over_budget",
    "budget for signatures",
    gate={"budget": _SCANT},
    twin_gate={"budget": _SCANT},
)
def many_signatures_in_one_run(gate: Gate) -> bool:
    deltas = Script(is_batch=False).deltas(gate.pen())
    gate.send(run_of(deltas).envelope)
    return gate.is_live(deltas[-1])


_SHARED = BudgetConfig(verifications_per_second=1, burst_seconds=1, org_multiple=1)


@case("crowded", "budget", gate={"budget": _SHARED}, twin_gate={"budget": _SHARED})
def a_flood_by_many_peers_of_one_organisation(gate: Gate) -> bool:
    other = PeerId(b"t" * 20)
    gate.view.sessions = lambda peer: peer in (SENDER, other)
    gate.view.budgets.home_of = lambda peer: Home(Inception(bytes(32)), "10.0.0.0/24")
    first = gate.pen().write()
    gate.send(first, sender=other)
    return succeeds(gate, gate.pen().write("more", after=first))


@case("shunned", "budget")
def a_peer_that_sent_one_forgery_after_another(gate: Gate) -> bool:
    good = gate.pen().write()
    for _ in range(30):
        gate.send(replace(good, proof=replace(good.proof, signature=bytes(64))))
    return succeeds(gate, good)


def _decodes_anything(judgement: Judgement, view: View) -> None:
    """A weakened step 1 that unpacks msgpack without checking arity, types or sizes."""
    envelope = msgpack.unpackb(judgement.arrival.untrusted, use_list=False)
    header_bytes, proof, body, receipt = envelope
    plain = msgpack.unpackb(header_bytes, use_list=False)
    header = Header(*plain[2:])
    id = DeltaId(digest(plain[0], header_bytes))
    delta = Delta(id, header, header_bytes, Proof(*proof), body, receipt)
    run = Alone(delta, parse_receipt_untrusted(receipt), judgement.arrival.untrusted)
    judgement.decoded(UndecodedRun(run, Undecoded(delta, envelope, plain), None))


@case(
    "frame_too_large",
    twin=with_step("typed decode", _decodes_anything, "frame cap"),
    also="the typed decode has bounds of its own",
)
def a_body_of_a_megabyte(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(body=_Plain(bytes(1 << 20))))  # type: ignore[arg-type]


@dataclass(frozen=True)
class _Plain:
    octets: bytes

    def to_body(self) -> bytes:
        return self.octets


# Steps 1–3.


def _unchecked(header: Header) -> bytes:
    return encode((Header.LABEL, Header.VERSION, *header.to_plain()))


@case("malformed", twin=with_step("typed decode", _decodes_anything))
def more_parents_than_the_format_has_room_for(gate: Gate) -> bool:
    parents = tuple(bytes([n]) * 32 for n in range(33))
    return succeeds(gate, gate.pen().write(parents=parents, encode_header=_unchecked))


@case(
    "malformed",
    twin=with_step("typed decode", _decodes_anything, "own region", "residency by law"),
)
def a_region_name_longer_than_its_bound(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(residency=("r" * 65,), encode_header=_unchecked))


def _wide(header: Header) -> bytes:
    """Encodes the header with a nine-byte sequence number, where one byte is canonical."""
    plain = header.to_body()
    before = (Header.LABEL, Header.VERSION, *header.to_plain()[:5])
    at = 3 + sum(len(encode(each)) for each in before)
    assert plain[at] == header.sequence
    return plain[:at] + b"\xcf" + header.sequence.to_bytes(8, "big") + plain[at + 1 :]


@case("not_canonical", "canonical form")
def one_content_under_a_second_id_by_an_over_wide_integer(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(encode_header=_wide))


@case("not_canonical", "canonical form")
def an_envelope_with_an_over_wide_integer_around_signed_bytes(gate: Gate) -> bool:
    delta = gate.pen().write()
    narrow, wide = encode(delta.proof.to_plain()), b"\x94" + encode(delta.proof.signature)
    envelope = delta.to_bytes().replace(narrow, wide + b"\xcc\x00\x00\x90")
    assert envelope != delta.to_bytes()
    gate.send(envelope)
    return gate.is_live(delta)


@case("wrong_label", "label and version")
def a_delta_of_another_version(gate: Gate) -> bool:
    def versioned(header: Header) -> bytes:
        return encode((Header.LABEL, 2, *header.to_plain()))

    return succeeds(gate, gate.pen().write(encode_header=versioned))


@case("wrong_federation", "federation")
def a_replay_under_another_federation(gate: Gate) -> bool:
    other = FederationId(digest("test", b"another federation"))
    ours = {"federation": gate.federation.id}
    return succeeds(gate, gate.pen().write(federation=other, receipt_changes=ours))


# Step 4.


@case("duplicate", "verified-seen set", "log", also="a held position is no news to step 11 either")
def the_same_delta_twice(gate: Gate) -> bool:
    delta = gate.pen().write()
    gate.send(delta)
    gate.send(delta)
    return gate.admitted == [delta.id, delta.id]


# Step 5.


@case("bad_namespace", "namespace grammar")
def a_namespace_in_capitals(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(namespace="acme/NOTES"))


@case("bad_namespace", "namespace grammar")
def a_namespace_with_an_empty_segment(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(namespace="acme//notes"))


@case("not_covered", "capability")
def a_write_in_another_organisations_namespace(gate: Gate) -> bool:
    gate.own.org = gate.bell.record.record.inception
    return succeeds(gate, gate.pen().write(namespace="bell/secrets"))


def _agent_with(gate: Gate, *capabilities: Capability) -> Pen:
    return gate.pen(gate.acme.agent("narrow", capabilities=capabilities))


@case("not_covered", "capability")
def a_namespace_that_only_begins_like_the_prefix(gate: Gate) -> bool:
    narrow = Capability("acme/eu", REMEMBER, (), (), FOREVER_MS)
    return succeeds(gate, _agent_with(gate, narrow).write(namespace="acme/europe"))


@case("not_covered", "capability")
def an_action_that_was_not_given(gate: Gate) -> bool:
    narrow = Capability("acme", RECALL, (), (), FOREVER_MS)
    return succeeds(gate, _agent_with(gate, narrow).write())


@case("not_covered", "capability")
def a_region_that_was_not_given(gate: Gate) -> bool:
    narrow = Capability("acme", REMEMBER, ("us",), (), FOREVER_MS)
    return succeeds(gate, _agent_with(gate, narrow).write())


@case("not_covered", "capability")
def a_record_of_somebody_else(gate: Gate) -> bool:
    thief, victim = gate.acme.agent("thief"), gate.acme.agent("victim")
    gate.knows(victim)
    pen = gate.pen(thief)
    return succeeds(gate, pen.write(author=victim.record.inception))


@case("outside_residency", "own region")
def a_delta_whose_author_signed_that_it_stays_elsewhere(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(residency=("us",)))


@case("residency_unlawful", "residency by law")
def a_partners_regions_that_no_residency_rule_names(gate: Gate) -> bool:
    gate.own.org = gate.bell.record.record.inception
    return succeeds(gate, gate.pen().write(namespace="commons", residency=("eu",)))


@case("not_a_holder", "own organisation")
def a_delta_of_another_organisations_private_namespace(gate: Gate) -> bool:
    gate.own.org = gate.bell.record.record.inception
    return succeeds(gate, gate.pen().write())


@case("namespace_retired", "not retired")
def a_delta_of_a_retired_namespace(gate: Gate) -> bool:
    gate.view.access.policies.retire(["acme/notes"])
    return succeeds(gate, gate.pen().write())


# Step 6.


@case("receipt_missing", "receipt present")
def a_delta_through_a_node_that_never_admitted_it(gate: Gate) -> bool:
    return succeeds(gate, gate.own_pen().write(has_receipt=False))


@case("receipt_foreign", "receipt by writer")
def a_receipt_by_another_node(gate: Gate) -> bool:
    bell = gate.bell.node("bell-1", EU)
    gate.knows(bell)
    changes = {"node": bell.record.inception, "node_record": bell.id}
    delta = gate.pen().write(receipt_changes=changes, receipt_key=key("bell-1"))
    return succeeds(gate, delta)


@case("receipt_foreign", "receipt by writer")
def a_receipt_of_another_delta(gate: Gate) -> bool:
    pen = gate.pen()
    return succeeds(gate, pen.write("unseen by its node", receipt_of=[pen.write("seen")]))


@case("leaf_not_valid", "leaf validity")
def an_expired_agent(gate: Gate) -> bool:
    expired = gate.acme.agent("ann", not_before_ms=START_MS - AGENT_LIFE_MS - 10_000)
    gate.knows(expired)
    expired_pen = gate.pen(expired, is_known=False, node=_known_node(gate))
    return succeeds(gate, expired_pen.write())


def _known_node(gate: Gate, not_before_ms: int = FOUNDED_MS) -> Signed[NodeRecord]:
    node = gate.acme.node("acme-1", EU, not_before_ms)
    gate.knows(node)
    return node


@case("leaf_not_valid", "leaf validity")
def a_stamp_before_the_agents_record_began(gate: Gate) -> bool:
    agent = gate.acme.agent("ann", not_before_ms=START_MS - 10_000)
    return succeeds(gate, gate.pen(agent).write(hlc=(START_MS - 20_000) << 16))


@case("writer_not_valid", "writer validity")
def an_expired_node(gate: Gate) -> bool:
    node = _known_node(gate, not_before_ms=START_MS - 24 * 3_600_000 - 10_000)
    return succeeds(gate, gate.pen(node=node).write())


@case("stamp_ahead", "stamp against admission")
def a_stamp_after_its_own_admission(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(hlc=START_MS << 16, admitted_at_ms=START_MS - 6_000))


@case("from_the_future", "future")
def a_delta_of_ten_minutes_ahead(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(admitted_at_ms=START_MS + 600_000))


@case(
    "clock_ahead",
    "own clock",
    "freshness",
    "7 and 8 again",
    also="what looks old to a clock ahead is not fresh either",
)
def an_own_write_with_a_clock_ten_minutes_ahead(gate: Gate) -> bool:
    for _ in range(2):
        gate.state_fresh(at_ms=START_MS - 600_000)
    delta = gate.own_pen().write(has_receipt=False)
    return bool(gate.submit(delta).admitted)


# Steps 7 and 8.


@case("wrong_epoch", "epochs and lease")
def a_delta_under_an_epoch_that_is_not_in_force(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(epochs=(2,)))


@case("wrong_epoch", "epochs and lease")
def a_receipt_under_another_epoch_than_its_delta(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(receipt_changes={"epochs": (1, 2)}))


def govern(gate: Gate, settings: str = "", active_since_ms: int = START_MS) -> None:
    """Activates a policy at epoch 2 for all namespaces that the cases write to."""
    policy = document.check(f'namespace = "acme"\n{settings}')
    gate.view.access.policies.replace([Version(2, policy, active_since_ms)])
    gate.state_fresh()


_GOVERNED = {"epochs": (2,), "lease": 1}
_NEEDS_APPROVAL = 'approval = {approvers = ["bell"], actions = ["write"]}'


@case("policy_unknown", "policy known")
def a_delta_that_would_be_voided_for_arriving_before_its_policy(gate: Gate) -> bool:
    delta = gate.pen().write(**_GOVERNED)
    gate.send(delta)
    return gate.store.has(delta.id)


@case("outside_policy_regions", "own region")
def a_delta_from_before_the_policy_that_excludes_this_region(gate: Gate) -> bool:
    govern(gate, 'regions = ["us-*"]')
    return succeeds(gate, gate.pen().write())


@case("wrong_epoch", "epochs and lease")
def a_delta_dated_after_its_epoch_was_replaced(gate: Gate) -> bool:
    govern(gate, active_since_ms=START_MS - 600_000)
    return succeeds(gate, gate.pen().write())


@case("law_denied", "law")
def a_delta_that_a_cedar_rule_forbids(gate: Gate) -> bool:
    govern(gate, """rules = '@id("frozen") forbid (principal, action, resource);'""")
    return succeeds(gate, gate.pen().write(**_GOVERNED))


@case("policy_unknown", "law")
def a_peers_delta_that_nobody_approved(gate: Gate) -> bool:
    govern(gate, _NEEDS_APPROVAL)
    return succeeds(gate, gate.pen().write(**_GOVERNED))


@case("beyond_policy_cut", "policy cut")
def a_delta_dated_before_the_policy_that_wants_it_approved(gate: Gate) -> bool:
    govern(gate, _NEEDS_APPROVAL)
    view, policies = gate.view, gate.view.access.policies
    policies.protocol = NEW_FORMATS
    policies.watermarks.put(Watermark((2,), closed_index=1))
    view.watermarks = WatermarkCheck(view.access, lambda *_: Coverage(0, False))
    return succeeds(gate, gate.pen().write())


@case("policy_unknown", "current log for a forget")
def a_peers_forget_while_this_node_may_lack_a_policy(gate: Gate) -> bool:
    govern(gate)
    gate.view.access.policies.protocol = NEW_FORMATS
    body = ForgetBody(bytes(32), (bytes(32),), "")
    return succeeds(gate, gate.pen().write(body=body, kind=Kind.FORGET, **_GOVERNED))


@case("approval_required", "law")
def an_own_write_that_nobody_approved(gate: Gate) -> bool:
    govern(gate, _NEEDS_APPROVAL)
    gate.view.access.gate.lease_until_us = gate.now_us + 1
    return bool(gate.submit(gate.own_pen().write(has_receipt=False, **_GOVERNED)).admitted)


@case("no_lease", "epochs and lease", "7 and 8 again")
def an_own_write_without_a_lease(gate: Gate) -> bool:
    govern(gate)
    return bool(gate.submit(gate.own_pen().write(has_receipt=False, **_GOVERNED)).admitted)


@case("not_fresh", "freshness", "7 and 8 again", also="step 13 asks step 8 once more")
def an_own_write_when_no_statement_was_heard(gate: Gate) -> bool:
    return bool(gate.submit(gate.own_pen().write(has_receipt=False)).admitted)


_LATE_US = 41_000_000


@case("not_fresh", "freshness", "7 and 8 again", also="step 13 asks step 8 once more")
def an_own_write_when_old_statements_are_told_one_by_one(gate: Gate) -> bool:
    """The freshness statement has just arrived, but was signed too long ago."""
    gate.state_fresh(at_ms=START_MS - _LATE_US // 1_000)
    return bool(gate.submit(gate.own_pen().write(has_receipt=False)).admitted)


@case("not_fresh", "freshness", "7 and 8 again", also="step 13 asks step 8 once more")
def an_own_write_in_silence_under_a_clock_that_was_set_back(gate: Gate) -> bool:
    gate.state_fresh()
    gate.now_us += _LATE_US
    gate.skew_us -= _LATE_US
    return bool(gate.submit(gate.own_pen().write(has_receipt=False)).admitted)


@case("not_fresh", "freshness", "7 and 8 again", also="step 13 asks step 8 once more")
def an_own_write_while_a_revocation_that_was_stated_is_withheld(gate: Gate) -> bool:
    gate.state_fresh(root=digest("a list that nobody tells", b""))
    return bool(gate.submit(gate.own_pen().write(has_receipt=False)).admitted)


def _revoke(gate: Gate, signed: Any, signer: Any, *keys: Any, seal: Any = ()) -> None:
    record = signed.record
    revocation = make_revocation(
        federation=gate.federation.id,
        org=Inception(gate.acme.record.record.inception),
        signer_record=signer.id,
        subject=Inception(record.inception),
        generation=record.generation,
        reason=COMPROMISED,
        at_ms=ADMITTED_MS,
        seal=seal,
    )
    gate.knows(sign_record(revocation, *keys))


@case("revoked", "revocations and seals")
def a_revoked_agent(gate: Gate) -> bool:
    pen = gate.pen()
    _revoke(gate, pen.agent, gate.acme.issuer, gate.acme.issuer_key)
    return succeeds(gate, pen.write())


@case("revoked", "revocations and seals")
def a_revoked_node(gate: Gate) -> bool:
    pen = gate.pen()
    _revoke(gate, pen.node, gate.acme.issuer, gate.acme.issuer_key)
    return succeeds(gate, pen.write())


@case("revoked", "revocations and seals")
def an_agent_of_a_revoked_issuer(gate: Gate) -> bool:
    pen = gate.pen()
    _revoke(gate, gate.acme.issuer, gate.acme.record, key("acme-org"))
    return succeeds(gate, pen.write())


@case("revoked", "revocations and seals")
def a_delta_beyond_the_seal(gate: Gate) -> bool:
    pen = gate.pen()
    good = pen.write("good")
    seal = (SealEntry(good.header.chain, 1, good.id),)
    _revoke(gate, pen.agent, gate.acme.issuer, gate.acme.issuer_key, seal=seal)
    gate.send(good)
    assert gate.is_live(good)
    return succeeds(gate, pen.write("bad", after=good))


@case("seal_unknown", "revocations and seals")
def a_delta_whose_page_of_the_seal_is_missing(gate: Gate) -> bool:
    pen, acme = gate.pen(), gate.acme
    delta, agent = pen.write(), pen.agent.record
    draft = make_revocation(
        federation=agent.federation,
        org=agent.org,
        signer_record=acme.issuer.id,
        subject=agent.inception,
        generation=0,
        reason="compromised",
        at_ms=agent.not_before_ms,
        seal=[SealEntry(bytes(32), 1, bytes(32))],
    )
    gate.view.trust.admit(sign_record(paged(draft)[0], acme.issuer_key).to_bytes(), draft.at_ms)
    return succeeds(gate, delta)


@case("revoked", "revocations and seals")
def another_delta_than_the_one_under_the_seal(gate: Gate) -> bool:
    pen = gate.pen()
    good = pen.write("good")
    seal = (SealEntry(good.header.chain, 1, good.id),)
    _revoke(gate, pen.agent, gate.acme.issuer, gate.acme.issuer_key, seal=seal)
    return succeeds(gate, pen.write("bad"))


@case("quarantined", "quarantine")
def a_branch_of_a_proven_fork(gate: Gate) -> bool:
    pen = gate.pen()
    one, other = pen.write("to one"), pen.write("to the other")
    gate.send(one)
    gate.send(other)
    assert "fork" in gate.refused
    gate.admitted.clear()
    _cut(gate, one)
    return succeeds(gate, other)


@case("withdrawn", "quarantine")
def a_branch_that_its_writer_withdrew(gate: Gate) -> bool:
    pen = gate.pen()
    one, other = pen.write("to one"), pen.write("to the other")
    last_hlc = max(one.header.hlc, other.header.hlc)
    body = Withdrawal(fork_proof(one, other).to_bytes(), last_hlc, bytes(32)).to_body()
    withdrawn = Withdrawn.of_untrusted(SignedWithdrawal(body, bytes(64)))
    gate.view.quarantine.withdrawn.add(withdrawn, 0, b"")
    return succeeds(gate, other)


def _cut(gate: Gate, delta: Delta) -> None:
    """Truncates the forked log, as `Peer` would."""
    gate.store.apply((Truncate(delta.header.chain, 0),))


# Step 9.


@case(
    "chain_unknown",
    "chains",
    "author's signature",
    "receipt's signature",
    also="without records there is no key to verify with",
)
def an_author_nobody_has_heard_of(gate: Gate) -> bool:
    return succeeds(gate, gate.pen(is_known=False).write())


def _forged_agent(gate: Gate) -> Any:
    honest = gate.acme.agent("ann")
    return sign_record(honest.record, key("bell-issuer"))


@case(
    "chain_refused",
    "chains",
    "author's signature",
    "receipt's signature",
    also="without records there is no key to verify with",
)
def an_agent_record_by_a_foreign_issuer(gate: Gate) -> bool:
    forged = _forged_agent(gate)
    assert gate.refuses(forged) != "admitted"
    pen = gate.pen(forged, _known_node(gate), is_known=False)
    return succeeds(gate, pen.write())


def _trust_without(*reasons: Reason) -> type[TrustState]:
    steps = tuple(step for step in TRUST_STEPS if step.reason not in reasons)
    return type("LaxTrust", (TrustState,), {"STEPS": steps})


@case(
    "chain_refused",
    "author's signature",
    twin_gate={"trust_class": _trust_without(Reason.UNSOUND_KEY)},
    also="libsodium refuses a small-order key once more when it verifies",
)
def a_key_of_small_order(gate: Gate) -> bool:
    torsion = PublicKey(ED25519, b"\x01" + bytes(31))
    agent = issue_agent(
        gate.acme.issuer,
        gate.acme.issuer_key,
        name="ann",
        key=torsion,
        next_key_digest=key("next").public.digest,
        custody_class="memory",
        capabilities=(Capability("acme", REMEMBER, (), (), FOREVER_MS),),
        not_before_ms=FOUNDED_MS,
    )
    gate.refuses(agent)
    return succeeds(gate, gate.pen(agent, _known_node(gate), is_known=False).write())


@case(
    "chain_refused",
    twin_gate={"trust_class": _trust_without(Reason.RIGHTS_AMPLIFIED)},
)
def an_agent_record_with_more_rights_than_its_issuer(gate: Gate) -> bool:
    gate.own.org = gate.bell.record.record.inception
    honest = gate.acme.agent("ann")
    wide = Capability("bell", REMEMBER, (), (), FOREVER_MS)
    amplified = sign_record(replace(honest.record, capabilities=(wide,)), gate.acme.issuer_key)
    gate.refuses(amplified)
    pen = gate.pen(amplified, _known_node(gate), is_known=False)
    return succeeds(gate, pen.write(namespace="bell/secrets"))


# Step 10.


@case("forged_signature", "author's signature")
def a_delta_signed_by_another_key(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(author_key=key("mallory")))


@case("forged_signature", "author's signature")
def a_batch_path_that_leads_nowhere(gate: Gate) -> bool:
    delta = gate.pen().write()
    return succeeds(gate, replace(delta, proof=Proof(delta.proof.signature, 1, 5, ())))


@case("forged_receipt", "receipt's signature")
def a_receipt_signed_by_another_key(gate: Gate) -> bool:
    return succeeds(gate, gate.pen().write(receipt_key=key("mallory")))


@case("body_mismatch", "body")
def a_swapped_body(gate: Gate) -> bool:
    pen = gate.pen()
    return succeeds(gate, replace(pen.write("true"), body=pen.write("false").body))


# Step 11.


@case("gap", "log", also="the store refuses what does not continue its chain once more")
def a_delta_that_leaves_a_gap(gate: Gate) -> bool:
    pen = gate.pen()
    first = pen.write()
    return succeeds(gate, pen.write("third", after=pen.write("second", after=first)))


@case(
    "being_cut",
    "log being cut",
    also="the store refuses what does not continue its chain once more",
)
def a_delta_behind_a_cut_that_the_disk_has_not_carried_out(gate: Gate) -> bool:
    pen = gate.pen()
    deltas = [first := pen.write()]
    for _ in range(TRUNCATION_BATCH_COUNT + 1):
        deltas.append(pen.write(after=deltas[-1]))
    gate.send(*deltas)
    gate.view.store.truncate(first.header.chain, 1)
    return succeeds(gate, pen.write("instead", after=first))


@case("fork", "log", also="the store refuses what does not continue its chain once more")
def two_deltas_at_one_position(gate: Gate) -> bool:
    pen = gate.pen()
    return succeeds(gate, pen.write("to one"), pen.write("to the other"))


@case("broken_chain", "log", also="the store refuses what does not continue its chain once more")
def a_next_delta_that_names_another_previous(gate: Gate) -> bool:
    pen = gate.pen()
    first = pen.write()
    return succeeds(gate, first, pen.write("second", after=first, previous=b"p" * 32))


@case("broken_chain", "log", also="the store refuses what does not continue its chain once more")
def a_next_delta_whose_stamp_goes_back(gate: Gate) -> bool:
    pen = gate.pen()
    first = pen.write()
    return succeeds(gate, first, pen.write("second", after=first, hlc=first.header.hlc))


# Steps 12 and 13.


class NothingDurable:
    """A durability class that is never met."""

    name = "never"

    def classes(self) -> tuple[str, ...]:
        return ("never",)

    def is_met(self, namespace: str, receipts: int) -> bool:
        return False


_FRAIL = {"durability": NothingDurable()}


@case("durability_not_met", "durability", gate=_FRAIL, twin_gate=_FRAIL)
def an_acknowledgement_that_too_few_copies_stand_behind(gate: Gate) -> bool:
    gate.state_fresh()
    return bool(gate.submit(gate.own_pen().write(has_receipt=False)).admitted)


_SLOW = {"delay_receipt_us": 60_000_000}


@case("not_fresh", "7 and 8 again", gate=_SLOW, twin_gate=_SLOW)
def a_write_whose_freshness_lapses_before_its_acknowledgement(gate: Gate) -> bool:
    gate.state_fresh()
    return bool(gate.submit(gate.own_pen().write(has_receipt=False)).admitted)


@case("law_changed", "7 and 8 again")
def a_write_whose_log_is_quarantined_before_its_acknowledgement(gate: Gate) -> bool:
    gate.state_fresh()
    one, other = (gate.own_pen().write(text, has_receipt=False) for text in ("one", "other"))
    receipt_signed = gate.ingress.receipt_signed

    def after_a_fork(*arguments: Any) -> Any:
        gate.view.quarantine.add(fork_proof(one, other), 0, gate.acme.record.record.inception)
        return receipt_signed(*arguments)

    gate.ingress.receipt_signed = after_a_fork
    return bool(gate.submit(one).admitted)


_SMALL = QuotaConfig(namespace_bytes_max=1_500)


@case("over_quota", "quota", gate={"quota": _SMALL}, twin_gate={"quota": _SMALL})
def a_log_beyond_what_its_organisation_may_take_of_the_store(gate: Gate) -> bool:
    log = [gate.pen().write("0")]
    for number in range(1, 6):
        log.append(gate.pen().write(str(number), after=log[-1]))
    return succeeds(gate, *log)
