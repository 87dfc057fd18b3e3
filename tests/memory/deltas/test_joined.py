"""Joined runs: the same headers, ids and proofs as their deltas have alone, and one encoding."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft, Pen, compose, sign_off
from hive.memory.deltas.bodies import ForgetBody, MemoryBody
from hive.memory.deltas.delta import Kind, parse_delta_untrusted
from hive.memory.deltas.joined import RUN_BYTES_MAX, Joined
from hive.memory.deltas.receipt import Receipt, ReceiptProof
from hive.memory.deltas.run import (
    Run,
    alone,
    decode_run_typed,
    head_after_run,
    joined,
    name_in_untrusted,
)
from hive.trust.crypto.keys import Ed25519Key, verify
from hive.wire import merkle
from hive.wire.clock import Hlc
from hive.wire.codec import encode
from hive.wire.ids import FederationId, Inception, RecordId, digest
from tests.support.protocol.runs import parse_run_untrusted

GOLDEN = Path(__file__).parents[1].joinpath("golden_runs.txt")
KEY = Ed25519Key(bytes(range(32)))
AT_US = 1_700_000_000_000_000


def pen(namespace: str = "acme/notes") -> Pen:
    return Pen(
        federation=FederationId(digest("test", b"federation")),
        namespace=namespace,
        author=Inception(digest("test", b"author")),
        writer=Inception(digest("test", b"writer")),
        leaf=RecordId(digest("test", b"leaf")),
        epochs=(1,),
        lease=0,
        residency=("eu",),
    )


def draft(text: str, parents: int = 0) -> Draft:
    body = MemoryBody(digest("salt", text.encode()), text, "", (), 0, 0)
    return Draft(Kind.MEMORY, body, tuple(digest("parent", bytes([n])) for n in range(parents)))


def signed(*drafts: Draft, namespace: str = "acme/notes") -> tuple[Run, ...]:
    unsigned = compose(pen(namespace), drafts, None, Hlc(0), AT_US)
    return sign_off(unsigned, KEY.sign(unsigned.label, unsigned.subject))


def received(run: Run) -> Run:
    node = run.first.writer
    receipt = Receipt(
        run.first.federation, node, node, 1, (1,), 0, 7, run.count, merkle.root(run.ids)
    )
    signature = KEY.sign(Receipt.LABEL, Receipt.id_of(receipt.to_body()))
    return run.received(ReceiptProof(receipt, receipt.to_body(), signature, 0, ()))


def run_of(count: int, parents: int = 0) -> Joined:
    (run,) = signed(*(draft(f"text {n}", parents * (n % 2)) for n in range(count)))
    made = received(run)
    assert isinstance(made, Joined)
    return made


@given(count=st.integers(2, 64), parents=st.integers(0, 3))
@settings(deadline=None, max_examples=40)
def test_a_run_and_its_separate_deltas_have_the_same_ids_and_proofs(
    count: int, parents: int
) -> None:
    run = run_of(count, parents)
    for id, delta in zip(run.ids, run.deltas, strict=True):
        again = parse_delta_untrusted(delta.to_bytes())
        assert again == delta
        assert again.id == id
        single = alone(again)
        assert single.receipt is not None
        assert single.is_covered(single.receipt)
        assert single.fits_bodies()
        assert [claim[:2] for claim in single.claims()] == [claim[:2] for claim in run.claims()]
        assert verify(KEY.public, *single.claims()[0])
    whole = joined(run.deltas)
    assert whole is not None
    assert whole.envelope == run.envelope
    assert head_after_run(run) == head_after_run(alone(run.deltas[-1]))
    assert run.bytes_count == sum(alone(delta).bytes_count for delta in run.deltas)


@given(count=st.integers(2, 9), parents=st.integers(0, 2))
@settings(deadline=None, max_examples=40)
def test_a_run_round_trips_and_is_canonical(count: int, parents: int) -> None:
    run = run_of(count, parents)
    undecoded = decode_run_typed(run.envelope)
    assert undecoded.is_canonical
    assert undecoded.is_ours
    assert undecoded.run.ids == run.ids
    assert undecoded.run.name == run.name == name_in_untrusted(run.envelope)


def test_every_changed_byte_is_malformed_or_another_run() -> None:
    """No second encoding verifies under the same author and node signatures."""
    run = run_of(3)
    assert run.receipt is not None
    for place in range(len(run.envelope)):
        twisted = bytearray(run.envelope)
        twisted[place] ^= 1
        try:
            other = parse_run_untrusted(bytes(twisted))
        except MalformedFrame:
            continue
        is_same = other.ids == run.ids and other.claims() == run.claims()
        assert not is_same or other.receipt != run.receipt


def test_truncated_and_non_canonical_runs_are_refused() -> None:
    envelope = run_of(2).envelope
    for end in range(len(envelope)):
        with pytest.raises(MalformedFrame):
            parse_run_untrusted(envelope[:end])
    with pytest.raises(MalformedFrame):
        parse_run_untrusted(b"\xdc\x00\x09" + envelope[1:])


def parts(run: Joined) -> list[object]:
    assert run.receipt is not None
    receipt = (run.receipt.body, run.receipt.signature)
    said = (run.common, run.first_sequence, run.previous, run.columns)
    return ["run", 1, *receipt, run.signatures, *said]


@pytest.mark.parametrize("column", ["stamps", "kinds", "bodies"])
def test_uneven_columns_are_malformed(column: str) -> None:
    said = parts(run_of(3))
    columns = run_of(3).columns
    said[8] = columns._replace(**{column: getattr(columns, column)[:2]})
    with pytest.raises(MalformedFrame, match="inconsistent"):
        decode_run_typed(encode(tuple(said)))  # type: ignore[arg-type]


def test_a_parents_column_with_only_empty_entries_is_malformed() -> None:
    said = parts(run_of(3))
    said[8] = run_of(3).columns._replace(parents=((), (), ()))
    with pytest.raises(MalformedFrame, match="inconsistent"):
        decode_run_typed(encode(tuple(said)))  # type: ignore[arg-type]


@pytest.mark.parametrize("count", [0, 2])
def test_a_run_needs_one_signature_or_one_per_delta(count: int) -> None:
    said = parts(run_of(3))
    said[4] = (bytes(64),) * count
    with pytest.raises(MalformedFrame, match="inconsistent"):
        decode_run_typed(encode(tuple(said)))  # type: ignore[arg-type]


def test_a_receipt_without_signature_is_malformed() -> None:
    said = parts(run_of(3))
    said[3] = b""
    with pytest.raises(MalformedFrame, match="or neither"):
        decode_run_typed(encode(tuple(said)))  # type: ignore[arg-type]


def test_a_joined_run_of_one_delta_is_malformed() -> None:
    run, columns = run_of(2), run_of(2).columns
    said = parts(run)
    said[8] = type(columns)(*(column[:1] for column in columns))
    with pytest.raises(MalformedFrame, match="inconsistent"):
        decode_run_typed(encode(tuple(said)))  # type: ignore[arg-type]


def test_forgets_are_never_joined_into_a_run() -> None:
    forget = Draft(Kind.FORGET, ForgetBody(bytes(32), (bytes(32),), "asked"))
    runs = signed(draft("one"), forget, draft("two"))
    assert [run.count for run in runs] == [1, 1, 1]
    assert [run.kinds for run in runs] == [(Kind.MEMORY,), (Kind.FORGET,), (Kind.MEMORY,)]
    said = parts(run_of(2))
    said[8] = run_of(2).columns._replace(kinds=(Kind.FORGET, Kind.MEMORY))
    with pytest.raises(MalformedFrame):
        decode_run_typed(encode(tuple(said)))  # type: ignore[arg-type]


def test_deltas_too_large_for_one_run_are_sent_separately() -> None:
    runs = signed(*(draft(f"{n}" + "x" * 60_000) for n in range(3)))
    assert [run.count for run in runs] == [1, 1, 1]
    assert all(len(run.envelope) <= RUN_BYTES_MAX for run in runs)


def test_deltas_that_were_not_signed_and_admitted_as_one_are_not_joined() -> None:
    deltas = run_of(4).deltas
    assert joined(deltas[:3]) is None
    assert joined(deltas[:1]) is None
    assert joined((*deltas[:3], replace(deltas[3], body=b""))) is None
    strange = replace(deltas[3], proof=replace(deltas[3].proof, count=5))
    assert joined((*deltas[:3], strange)) is None
    assert joined(tuple(replace(delta, receipt=b"") for delta in deltas)) is None


def test_a_run_truncated_inside_its_receipt_gets_a_different_name() -> None:
    run = run_of(2)
    names = {name_in_untrusted(run.envelope[:end]) for end in range(len(run.envelope) - 1)}
    body_end = 8 + len(run.receipt.body) if run.receipt else 0
    assert run.name not in {name_in_untrusted(run.envelope[:end]) for end in range(body_end - 2)}
    assert run.name in names


def test_the_encoding_of_a_run_matches_the_golden_file(request: pytest.FixtureRequest) -> None:
    line = f"run {run_of(3, 2).envelope.hex()}\n"
    if request.config.getoption("--rewrite"):
        GOLDEN.write_text(line, encoding="utf-8")
    assert GOLDEN.read_text(encoding="utf-8") == line
