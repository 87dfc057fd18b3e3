"""Offline verification of evidence bundles, and its refusal reasons."""

from __future__ import annotations

import hashlib
import json
from dataclasses import replace
from functools import cache

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from hive.errors import DeltaTooLarge, MalformedFrame
from hive.memory.deltas.delta import Delta
from hive.memory.proofs.bundle import (
    FILE_BYTES_MAX,
    MAGIC,
    RECORD_COUNT_MAX,
    cited_records,
    needed_records,
    verify_bundle,
    write_bundle,
)
from hive.memory.proofs.evidence import CHECKS
from hive.memory.proofs.fork import fork_proof
from hive.protocol import refusals
from hive.trust.envelope import ENVELOPE_BYTES_MAX, sign_record
from hive.trust.records import SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import Digest, Inception
from tests.support.protocol.ingress_gate import ADMITTED_MS, START_MS, Gate, Pen
from tests.support.protocol.peer_federation import EU, key


@cache
def scene() -> tuple[Gate, Pen]:
    gate = Gate()
    return gate, gate.pen()


def bundle(*deltas: Delta, forks=(), trust: TrustState | None = None) -> bytes:  # type: ignore[no-untyped-def]
    gate, _ = scene()
    return write_bundle(
        needed_records(trust or gate.trust, cited_records(deltas, forks), kept=lambda _: None),
        deltas,
        forks,
    )


def verdicts(untrusted: bytes) -> list[tuple[str, str]]:
    gate, _ = scene()
    report = verify_bundle(untrusted, Digest(gate.federation.id), START_MS)
    return [(delta.verdict, delta.reason) for delta in report.deltas]


def test_a_bundle_report_gives_author_node_time_and_content() -> None:
    gate, pen = scene()
    first = pen.write("the aurora is green")
    second = pen.write("otters hold hands", after=first)
    report = verify_bundle(bundle(second, first), Digest(gate.federation.id), START_MS)
    assert report.is_valid
    assert report.is_root_trusted
    assert report.totals == {"valid": 2}
    told = report.deltas[0]
    assert (told.author, told.org, told.writer) == ("ann", "acme", "acme-1")
    assert told.attested_at_ms == ADMITTED_MS
    assert told.text == "the aurora is green"
    assert told.fields == {"source": "test", "tags": [], "valid_from_ms": 0, "valid_until_ms": 0}
    assert [delta.is_continuous for delta in report.deltas] == [True, True]
    assert json.loads(report.to_json())["totals"] == {"valid": 2}


def test_a_bundle_report_names_the_organisation_of_the_admitting_node() -> None:
    """Node names are unique only within an organisation."""
    gate, _ = scene()
    pen = gate.pen(node=gate.bell.node("acme-1", EU))
    report = verify_bundle(bundle(pen.write()), Digest(gate.federation.id), START_MS)
    told = report.deltas[0]
    assert (told.org, told.writer, told.writer_org) == ("acme", "acme-1", "bell")


def test_a_bundle_report_gives_the_residency_of_a_memory() -> None:
    gate, pen = scene()
    first = pen.write("for all")
    bound = pen.write("for some", after=first, residency=("eu", "us"))
    report = verify_bundle(bundle(first, bound), Digest(gate.federation.id), START_MS)
    assert [told.residency for told in report.deltas] == [(), ("eu", "us")]


def test_a_bundle_without_a_trusted_root_is_valid_but_reported_as_untrusted() -> None:
    _, pen = scene()
    report = verify_bundle(bundle(pen.write()), None, START_MS)
    assert report.is_valid
    assert not report.is_root_trusted


def test_another_federations_bundle_proves_nothing() -> None:
    _, pen = scene()
    report = verify_bundle(bundle(pen.write()), Digest(bytes(32)), START_MS)
    assert not report.is_valid
    assert not report.is_root_trusted
    assert report.refused_records[0].reason == "foreign_federation"


def test_one_bundle_has_one_encoding() -> None:
    gate, pen = scene()
    first = pen.write("a")
    second = pen.write("b", after=first)
    records = needed_records(gate.trust, cited_records([first, second]), kept=lambda _: None)
    assert write_bundle(records, [first, second]) == write_bundle(records, [second, first, first])


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"author_key": key("mallory")}, "forged_signature"),
        ({"receipt_key": key("mallory")}, "forged_receipt"),
        ({"namespace": "bell/secrets"}, "not_covered"),
        ({"namespace": "acme//x"}, "bad_namespace"),
        ({"has_receipt": False}, "receipt_missing"),
        ({"receipt_changes": {"node": bytes(32)}}, "receipt_foreign"),
        ({"federation": bytes(32)}, "wrong_federation"),
        ({"leaf": bytes(32)}, "chain_unknown"),
        ({"hlc": 1}, "leaf_not_valid"),
        ({"admitted_at_ms": START_MS + 600_000}, "from_the_future"),
        ({"hlc": (ADMITTED_MS + 6_000) << 16}, "stamp_ahead"),
        ({"previous": b"p" * 32}, "broken_chain"),
    ],
)
def test_a_delta_is_refused_for_its_reason(changes: dict, reason: str) -> None:
    _, pen = scene()
    assert verdicts(bundle(pen.write(**changes))) == [("refused", reason)]


def test_a_swapped_body_is_refused() -> None:
    _, pen = scene()
    swapped = replace(pen.write("true"), body=pen.write("false").body)
    assert verdicts(bundle(swapped)) == [("refused", "body_mismatch")]


def test_a_receipt_from_an_expired_node_is_refused() -> None:
    gate, _ = scene()
    node = gate.acme.node("acme-9", EU, START_MS - 25 * 3_600_000)
    pen = gate.pen(node=node)
    assert verdicts(bundle(pen.write())) == [("refused", "writer_not_valid")]


def test_a_delta_whose_receipt_has_another_epoch_is_void() -> None:
    _, pen = scene()
    void = pen.write(receipt_changes={"epochs": (1, 2)})
    assert verdicts(bundle(void)) == [("void", "wrong_epoch")]


def test_a_forget_in_the_evidence_withholds_the_text() -> None:
    gate, pen = scene()
    secret = pen.write("a secret")
    forget = pen.forget(secret.id, after=secret)
    report = verify_bundle(bundle(secret, forget), Digest(gate.federation.id), START_MS)
    assert [delta.verdict for delta in report.deltas] == ["forgotten", "valid"]
    assert "a secret" not in report.to_json()
    assert [delta.fields.get("targets") for delta in report.deltas] == [None, [secret.id.hex()]]


def test_a_forget_without_its_body_makes_a_bundle_invalid() -> None:
    """Threat (malicious peer): Stripping a forget's body from a bundle.
    Defence: Verification fails.
    """
    gate, pen = scene()
    secret = pen.write("a secret")
    forget = replace(pen.forget(secret.id, after=secret), body=b"")
    report = verify_bundle(bundle(secret, forget), Digest(gate.federation.id), START_MS)
    assert (report.deltas[1].reason, report.is_valid) == ("body_mismatch", False)


def test_a_void_forget_has_no_effect() -> None:
    _, pen = scene()
    first = pen.write("first")
    void = pen.forget(first.id, after=first, receipt_changes={"epochs": (1, 2)})
    for forget in (void, replace(void, body=b"")):  # stores drop a void delta's body
        assert verdicts(bundle(first, forget)) == [("valid", ""), ("void", "wrong_epoch")]


def test_a_memory_without_its_body_is_reported_as_missing() -> None:
    gate, pen = scene()
    emptied = replace(pen.write("the aurora is green"), body=b"")
    report = verify_bundle(bundle(emptied), Digest(gate.federation.id), START_MS)
    assert (report.totals, report.is_valid) == ({"missing": 1}, True)


def test_a_bundle_still_verifies_years_later() -> None:
    gate, pen = scene()
    years_ms = 3 * 365 * 86_400_000
    report = verify_bundle(bundle(pen.write()), Digest(gate.federation.id), START_MS + years_ms)
    assert report.totals == {"valid": 1}


def test_a_fork_invalidates_its_position_and_all_later_deltas() -> None:
    _, pen = scene()
    first = pen.write("stem")
    one, other = pen.write("one", after=first), pen.write("other", after=first)
    behind = pen.write("behind", after=one)
    good, bad = ("valid", ""), ("refused", "quarantined")
    assert verdicts(bundle(first, one, behind)) == [good] * 3
    with_proof = bundle(first, one, behind, forks=[fork_proof(one, other)])
    assert verdicts(with_proof) == [good, bad, bad]
    assert sorted(verdicts(bundle(first, one, other))) == sorted([good, bad, bad])


def test_a_bundle_proves_a_fork_signed_under_a_renewed_record() -> None:
    """Records last a day, so a fork and the earlier deltas usually cite different records."""
    gate = Gate()
    renewed = gate.pen(gate.acme.agent("ann", ADMITTED_MS - 1_000))
    stem = gate.pen().write("stem")
    proof = fork_proof(renewed.write("one", after=stem), renewed.write("other", after=stem))
    whole = bundle(stem, forks=[proof], trust=gate.trust)
    report = verify_bundle(whole, Digest(gate.federation.id), START_MS)
    assert (report.fork_count, report.totals) == (1, {"valid": 1})


def test_a_bundle_includes_records_evicted_from_the_trust_state() -> None:
    gate, pen = scene()
    old, trust = pen.write("old"), TrustState(gate.federation.id, TrustConfig())
    for envelope in gate.federation.records:
        trust.admit(envelope, START_MS)
    kept = {signed.id: signed.to_bytes() for signed in (pen.agent, pen.node)}
    assert verdicts(
        write_bundle(needed_records(trust, cited_records([old]), kept=lambda _: None), [old])
    ) == [("refused", "chain_unknown")]
    whole = write_bundle(needed_records(trust, cited_records([old]), kept.get), [old])
    assert verdicts(whole) == [("valid", "")]


def test_a_forged_fork_proof_excludes_nothing() -> None:
    _, pen = scene()
    one, forged = pen.write("one"), pen.write("other", author_key=key("mallory"))
    assert verdicts(bundle(one, forks=[fork_proof(one, forged)])) == [("valid", "")]


def test_deltas_after_a_seal_are_refused_as_revoked() -> None:
    gate = Gate()
    pen = gate.pen()
    good = pen.write("good")
    bad = pen.write("bad", after=good)
    revocation = make_revocation(
        federation=gate.federation.id,
        org=Inception(gate.acme.record.record.inception),
        signer_record=gate.acme.issuer.id,
        subject=Inception(pen.agent.record.inception),
        generation=0,
        reason=COMPROMISED,
        at_ms=ADMITTED_MS,
        seal=[SealEntry(good.header.chain, 1, good.id)],
    )
    gate.knows(sign_record(revocation, gate.acme.issuer_key))
    sealed = bundle(good, bad, trust=gate.trust)
    assert verdicts(sealed) == [("valid", ""), ("refused", "revoked")]


def test_a_gap_in_a_log_is_reported() -> None:
    gate, pen = scene()
    first = pen.write("a")
    third = pen.write("c", after=pen.write("b", after=first))
    report = verify_bundle(bundle(first, third), Digest(gate.federation.id), START_MS)
    assert [delta.is_continuous for delta in report.deltas] == [True, False]
    assert (report.gap_count, report.is_valid) == (1, True)
    assert json.loads(report.to_json())["gap_count"] == 1


def test_a_record_that_was_forged_is_named_and_its_deltas_are_refused() -> None:
    gate, _ = scene()
    forged = sign_record(gate.acme.agent("eve").record, key("mallory"))
    pen = Pen(gate.federation, forged, gate.node, key("eve"), key("gate"))
    delta = pen.write()
    whole = write_bundle(
        (
            *needed_records(gate.trust, cited_records([delta]), kept=lambda _: None),
            forged.to_bytes(),
        ),
        [delta],
    )
    report = verify_bundle(whole, Digest(gate.federation.id), START_MS)
    assert [record.label for record in report.refused_records] == ["agent"]
    assert [delta.reason for delta in report.deltas] == ["chain_unknown"]


def test_an_empty_bundle_proves_nothing() -> None:
    assert not verify_bundle(write_bundle((), ()), None, START_MS).is_valid


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda whole: whole[:-1], "truncated or damaged"),
        (lambda whole: whole + b"x", "truncated or damaged"),
        (lambda whole: whole[:20], "truncated or damaged"),
        (lambda whole: b"", "not a version 1 hive bundle"),
        (lambda whole: b"PK" + whole, "not a version 1 hive bundle"),
    ],
)
def test_a_damaged_bundle_gets_a_specific_error(damage, message: str) -> None:  # type: ignore[no-untyped-def]
    _, pen = scene()
    with pytest.raises(MalformedFrame, match=message):
        verify_bundle(damage(bundle(pen.write())), None, START_MS)


@settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))
@given(data=st.data())
def test_an_altered_bundle_with_a_correct_checksum_is_invalid_or_malformed(
    data: st.DataObject,
) -> None:
    _, pen = scene()
    true = bundle(pen.write())
    body = bytearray(true[len(MAGIC) + 32 :])
    for _ in range(data.draw(st.integers(1, 4))):
        body[data.draw(st.integers(0, len(body) - 1))] ^= 1 << data.draw(st.integers(0, 7))
    whole = MAGIC + hashlib.sha256(body).digest() + bytes(body)
    try:
        report = verify_bundle(whole, Digest(scene()[0].federation.id), START_MS)
    except MalformedFrame:
        return
    assert not report.is_valid or whole == true


def test_bundle_checks_use_the_same_step_numbers_and_reason_codes_as_ingress() -> None:
    for number, code, _ in CHECKS:
        assert refusals.REASONS[code].step == number


def test_a_bundle_over_the_limits_is_not_written() -> None:
    """Otherwise an export could succeed and produce a file that nobody can verify."""
    long = [n.to_bytes(4) * (ENVELOPE_BYTES_MAX // 4) for n in range(1, 1_000)]
    many = [n.to_bytes(4) for n in range(RECORD_COUNT_MAX + 1)]
    for records in (long[: FILE_BYTES_MAX // len(long[0]) + 1], many):
        with pytest.raises(DeltaTooLarge, match="do not fit in one bundle") as refused:
            write_bundle(records, ())
        assert "by id" in refused.value.hint
