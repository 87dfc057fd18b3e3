from __future__ import annotations

import pytest

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import compose
from hive.memory.proofs.fork import fork_proof, parse_fork_untrusted
from hive.wire.clock import Hlc
from tests.memory.deltas.helpers import AT_US, memory, pen, receipted, sign, written


def test_a_fork_proof_is_canonical_and_contains_no_body() -> None:
    (one,), (other,) = written("to one"), written("to the other")
    proof = fork_proof(receipted(one), other)
    assert proof == fork_proof(other, one)
    assert parse_fork_untrusted(proof.to_bytes()) == proof
    assert (proof.chain, proof.sequence) == (one.header.chain, 1)
    assert one.body not in proof.to_bytes()


def test_deltas_that_do_not_fork_cannot_form_a_fork_proof() -> None:
    first, second = written("a", "b")
    for one, other in ((first, first), (first, second)):
        with pytest.raises(MalformedFrame):
            fork_proof(one, other)
    elsewhere = sign(compose(pen("acme/b"), [memory("x")], None, Hlc(0), AT_US))[0]
    with pytest.raises(MalformedFrame):
        fork_proof(first, elsewhere)
