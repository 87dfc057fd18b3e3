from hive.wire.clock import SECOND_US
from simulations.engine.measurement_text import text_rows
from simulations.engine.measurements import Measurements, WriteResult
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import case_of, run
from tests.simulations.sweeps.helpers import THREE
from tests.support.simulations.tiny_world import simulate


def test_what_was_not_measured_is_absent():
    data = Measurements(duration_us=SECOND_US, writes=[WriteResult(0, "no_lease")]).to_plain()
    assert set(data) == {"duration_s", "writes", "timeline"}
    assert dict(text_rows(data)) == {"writes": "0 of 1 accepted", "refused": "1 no_lease"}


def test_a_run_prints_its_figures_and_reports_each_second(tmp_path):
    (tmp_path / "three.toml").write_text(THREE)
    ticks = []
    outcome = run(case_of(parse(THREE, "three"), 0), on_progress=lambda: ticks.append(1))
    assert len(ticks) == 12
    assert 0 < sum(outcome.measurements.bytes_per_node.values()) < sum(outcome.traffic.values())
    figures = dict(text_rows(outcome.to_plain()["measurements"]))
    assert {"delivery to all holders", "bytes sent", "signatures made"} < set(figures)
    printed = simulate("run", tmp_path / "three.toml").stdout
    assert all(text in printed for text in figures.values())
