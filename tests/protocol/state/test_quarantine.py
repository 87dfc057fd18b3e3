from __future__ import annotations

import pytest

from hive.memory.proofs.fork import ForkProof, fork_proof
from hive.protocol.state.quarantine import PROOFS_OF_AUTHOR_MAX, Quarantine
from tests.protocol.peer_history import AT_MS, log, pen
from tests.support.protocol.peer_federation import EU, found

ACME = b"a" * 32


@pytest.fixture
def proofs() -> list[ForkProof]:
    """Forks of one log at positions 1 to 4, later ones first."""
    federation = found("acme")
    acme = federation.orgs["acme"]
    writer = pen(federation, acme.agent("eve"), acme.node("acme-1", EU))
    stem = log(writer, "1", "2", "3", "4", at_ms=AT_MS)
    before = [None, *stem[:-1]]
    rivals = [
        writer.write(f"rival {n}", after=after, admitted_at_ms=AT_MS, lease=0)
        for n, after in enumerate(before)
    ]
    return [fork_proof(a, b) for a, b in zip(stem, rivals, strict=True)][::-1]


def test_only_a_proof_of_an_earlier_fork_is_kept(proofs: list[ForkProof]) -> None:
    quarantine = Quarantine()
    assert [quarantine.add(proof, 0, ACME) for proof in proofs] == [True] * 4
    assert not any(quarantine.add(proof, 0, ACME) for proof in proofs)
    assert quarantine.excludes(proofs[0].chain, 1, 0)
    assert not quarantine.excludes(proofs[0].chain, 1, 1)
    assert quarantine.add(proofs[0], 1, ACME)


def test_a_hostile_author_cannot_fill_memory_with_forks(proofs: list[ForkProof]) -> None:
    quarantine = Quarantine()
    for generation in range(2 * PROOFS_OF_AUTHOR_MAX):
        quarantine.add(proofs[0], generation, ACME)
    assert quarantine.version == PROOFS_OF_AUTHOR_MAX
