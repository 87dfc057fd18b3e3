from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from simulations.peers.invariants.guarantees import Violation
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.shrinking import Shrinker
from simulations.sweeps.trial import Case, Outcome, case_of, parse_case, run


def test_an_interrupt_keeps_the_smallest_case_so_far(tiny: Path) -> None:
    case = case_of(with_settings(load(str(tiny)), {"all": "1"}), 1)
    good, seen = run(case), [0]

    def judge(given: Case) -> Outcome:
        seen[0] += 1
        if seen[0] > 4:
            raise KeyboardInterrupt
        return replace(good, violations=(Violation("P8", 1, "", "it"),))

    shrunk = Shrinker(case, judge=judge).shrink()
    assert not shrunk.is_whole
    assert len(shrunk.case.faults) < len(case.faults)


def test_every_case_on_the_way_to_the_smallest_can_be_replayed(tiny: Path) -> None:
    case = case_of(with_settings(load(str(tiny)), {"all": "1", "nodes": "4"}), 1)
    good = run(case_of(load(str(tiny)), 1))

    def judge(given: Case) -> Outcome:
        assert parse_case(given.to_json()) == given
        is_broken = any(fault.name == "flash crowd" for fault in given.faults)
        return replace(good, violations=(Violation("P8", 1_000_000, "", "it"),) * is_broken)

    smallest = Shrinker(case, judge=judge).shrink().case
    assert (len(smallest.faults), smallest.scenario.phases.inject_s) == (1, 1)


def test_shrinking_leaves_revocations_the_time_that_they_are_promised(tiny: Path) -> None:
    """One second after healing no node has the revocation yet, which is a different violation."""
    case = case_of(load(str(tiny)), 2)
    good = run(case)

    def judge(given: Case) -> Outcome:
        is_broken = bool(given.faults) or given.scenario.phases.converge_s < 30
        broken = (Violation("P4", 2_000_000, "", "it"),) if is_broken else ()
        return replace(good, violations=broken)

    assert Shrinker(case, judge=judge).shrink().case.faults
