"""P12 under faults. Its mutants run with the others."""

from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run


def test_reports_match_the_traffic_and_the_disks():
    outcome = run(case_of(load("reach"), 1))
    assert outcome.violations == ()
    assert all(outcome.checked[each] for each in ("P7", "P12", "P15"))
    assert outcome.sometimes["holder: ok"]
