"""Deltas and batches: proofs, round trips and no second encoding (P2)."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import parse_body_untrusted
from hive.memory.deltas.delta import (
    Batch,
    Header,
    Kind,
    commitment_of,
    parse_delta_untrusted,
)
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.proofs.fork import fork_proof, parse_fork_untrusted
from hive.trust.crypto.keys import verify
from tests.memory.deltas.helpers import KEY, quick, receipted, written

GOLDEN = Path(__file__).parents[1].joinpath("golden_envelopes.txt")


@pytest.mark.parametrize("wrong", [{"count": 4}, {"first_sequence": 2}, {"path": ()}])
def test_a_proof_with_a_wrong_batch_position_does_not_verify(wrong: dict) -> None:
    delta = written("a", "b", "c")[1]
    bent = replace(delta, proof=replace(delta.proof, **wrong))
    subject = bent.signed_subject()
    assert subject is None or not verify(KEY.public, *subject, bent.proof.signature)


def test_a_batch_proof_is_bound_to_its_chain() -> None:
    delta = written("a", "b")[0]
    moved = replace(delta, header=replace(delta.header, namespace="acme/other"))
    assert moved.signed_subject() != delta.signed_subject()


@quick
@given(data=st.data())
def test_a_flipped_bit_makes_an_envelope_malformed_or_a_different_delta(
    data: st.DataObject,
) -> None:
    delta = receipted(data.draw(st.sampled_from(written("one", "two", "three"))))
    envelope = bytearray(delta.to_bytes())
    at = data.draw(st.integers(0, len(envelope) - 1))
    envelope[at] ^= 1 << data.draw(st.integers(0, 7))
    try:
        other = parse_delta_untrusted(bytes(envelope))
    except MalformedFrame:
        return
    assert other.to_bytes() == bytes(envelope)
    assert other != delta
    is_same_content = other.header_bytes == delta.header_bytes
    assert (other.id == delta.id) == is_same_content


@quick
@given(junk=st.binary(max_size=400))
def test_parsers_raise_only_malformed_frame_on_arbitrary_bytes(junk: bytes) -> None:
    for parse in (parse_delta_untrusted, parse_receipt_untrusted, parse_fork_untrusted):
        with pytest.raises(MalformedFrame):
            parse(junk)
    for kind in Kind:
        with pytest.raises(MalformedFrame):
            parse_body_untrusted(kind, junk)


def test_a_header_commits_to_its_body_and_its_id_does_not_cover_the_proof() -> None:
    (delta,) = written("one")
    assert delta.header.commitment == commitment_of(delta.body)
    bare = replace(delta, body=b"", receipt=b"")
    assert parse_delta_untrusted(bare.to_bytes()).id == delta.id


def envelopes() -> str:
    """The golden wire encodings: a single delta, a batched one, a receipt, a batch and a fork."""
    (lone,) = written("lone")
    batched = written("a", "b", "c")[1]
    proof = fork_proof(lone, written("rival")[0])
    label, subject = batched.signed_subject() or ("", b"")
    lines = {
        "lone": lone.to_bytes(),
        "lone-with-receipt": receipted(lone).to_bytes(),
        "batched": batched.to_bytes(),
        "fork": proof.to_bytes(),
        f"subject-{label}": subject,
        "header": Header.id_of(lone.header_bytes),
        "chain": lone.header.chain,
    }
    assert label == Batch.LABEL
    return "".join(f"{name} {octets.hex()}\n" for name, octets in lines.items())


def test_wire_encodings_match_the_golden_file(request: pytest.FixtureRequest) -> None:
    if request.config.getoption("--rewrite"):
        GOLDEN.write_text(envelopes(), encoding="utf-8")
    assert GOLDEN.read_text(encoding="utf-8") == envelopes()
