from simulations.engine.measurements import FaultSpan, WriteResult
from simulations.sweeps.report.plots import COLOURS
from tests.simulations.sweeps.report.sweeps_helpers import (
    SECOND,
    delivered,
    plot,
    refused,
    reported,
    row,
    texts_of,
)


def test_a_timeline_draws_refusals_at_the_time_of_their_fault(tmp_path):
    outage = [FaultSpan(4 * SECOND, 5 * SECOND, "outage of eu-west")]
    writes = delivered(5, at_s=1), refused(at_s=4), WriteResult(8 * SECOND, is_undelivered=True)
    made = reported(tmp_path, *(row(seed, *writes, faults=outage) for seed in range(2)))
    assert "| seeds 0–1 | outage of eu-west (4–5 s) | 4–5 s |" in made.markdown
    svg = plot(tmp_path, "mine-timeline")
    assert texts_of(svg) >= {"refused: stale", "accepted, never delivered", "slowest write"}
    fault, refusal = (svg.find(f"{{*}}rect[@fill='{fill}']") for fill in ("#555", COLOURS[1]))
    assert (fault.get("x"), fault.get("width")) == (refusal.get("x"), refusal.get("width"))


def test_seeds_with_different_faults_show_the_timeline_of_one_that_failed(tmp_path):
    crash, violation = FaultSpan(0, SECOND, "crash"), {"promise": "P9", "text": ""}
    failed = row(1, delivered(5), faults=[crash], violations=[violation])
    made = reported(tmp_path, row(0, refused()), failed)
    assert "| seed 1 | crash (0–1 s) | none |" in made.markdown
