"""Checks that each planted defect in the peer is caught by the guarantee that it violates."""

from __future__ import annotations

import pytest

from simulations.peers.invariants.guarantees import NOT_BUILT, PROMISES
from tests.support.simulations.mutants import MUTANTS, Mutant, seeds_to_catch


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
@pytest.mark.release
def test_a_mutant_is_caught_by_the_guarantee_it_violates(mutant: Mutant) -> None:
    assert seeds_to_catch(mutant, range(1, 13)) is not None  # stops at the first catch


def test_every_implemented_guarantee_has_a_mutant() -> None:
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)
    broken = {promise for mutant in MUTANTS for promise in mutant.promises}
    # P14 needs no mutant. The others have theirs in the tests of their scenarios.
    elsewhere = {"P14", "P19", "P20", "G2", "H3", "C1", "C2", "N1", "N2", "S1", "S2", "L1"}
    assert broken | elsewhere == set(PROMISES) - set(NOT_BUILT)
