from simulations.engine.runs.figures import NEVER_DELIVERED, figures_in, refusals, values_of

QUIET = {"writes": {"accepted": 5, "refused": 0, "refused_by_reason": {}}}
FULL = {"writes": {"accepted": 3, "refused": 2, "refused_by_reason": {"quota": 2}}}


def test_a_figure_that_no_run_measured_is_absent():
    assert values_of(QUIET) == {"writes_accepted": 5, "writes_refused": 0}
    assert NEVER_DELIVERED not in figures_in([QUIET, FULL])
    assert NEVER_DELIVERED.over([QUIET, FULL]) is None


def test_a_reason_for_refusal_counts_as_zero_only_in_runs_that_measured_writes():
    runs = [QUIET, FULL, {}]
    (quota,) = refusals(runs)
    assert [quota.of(run) for run in runs] == [0, 2, None]
