"""A sweep's measurements in its text, JSON and plots."""

import json
from pathlib import Path

import pytest

from simulations.engine.measurements import FaultSpan
from simulations.engine.runs.rows import read
from simulations.sweeps import capacity
from simulations.sweeps.report.compare import compare
from simulations.sweeps.report.document import report
from simulations.sweeps.sweep import SweepConfig, SweepProgress, tasks_of, work
from tests.simulations.sweeps.report.sweeps_helpers import (
    delivered,
    lines_of,
    plot,
    reported,
    row,
    texts_of,
)
from tests.support.simulations.tiny_world import Here, simulate


def test_one_command_gives_text_json_csv_and_plots_and_resumes(tiny, monkeypatch):
    monkeypatch.setattr("simulations.sweeps.sweep.engine_of", lambda *_: Here())
    line = ("sweep", tiny, "--seeds", "0:2", "--set", "crash=0", "--set", "writes=1,3", "--to", "d")
    done = simulate(*line)
    assert done.exit_code == 0, done.output
    assert "writes accepted" in done.stdout
    rows = Path("d/sweep.jsonl").read_text()
    data = json.loads(simulate(*line, "--json").stdout)
    assert Path("d/sweep.jsonl").read_text() == rows
    accepted = data["by_setting"][1]["measurements"]["writes_accepted"]
    assert accepted == {"mean": 3, "low": 3, "high": 3, "seeds": 2}
    runs = lines_of("d/report-runs.csv")
    assert [each["writes_accepted"] for each in runs] == ["1", "1", "3", "3"]
    assert "d/report-plots/a-world-timeline-crash-0-writes-3.svg" in data["report"]["plots"]
    assert report(Path("d")).not_shown == {}


def test_a_folder_that_cannot_be_reported_is_refused_before_any_run(tiny):
    Path("notes.json").write_text("{")
    assert "notes.json, line 1" in simulate("sweep", tiny, "--to", ".").stderr
    assert "leave out --rows" in simulate("sweep", tiny, "--to", "d", "--rows", "r").stderr
    assert not Path("sweep.jsonl").exists()


def test_an_impossible_fault_is_refused_before_any_run(tiny):
    tiny.write_text(tiny.read_text() + '[[events]]\nfault = "partition"\norg = "acme"\n')
    done = simulate("sweep", tiny, "--to", "d")
    assert done.exit_code == 2
    assert "a partition needs nodes on both sides" in done.stderr
    assert not Path("d").exists()


def test_more_workers_than_fit_in_memory_are_refused(tiny, monkeypatch):
    monkeypatch.setattr(capacity, "memory_bytes", lambda: 3 * capacity.PROCESS_BYTES)
    done = simulate("sweep", tiny, "--workers", 3)
    assert done.exit_code == 2
    assert "use --workers 2" in done.stderr


def test_a_grid_is_plotted_against_its_last_setting_in_any_order_of_rows(tmp_path):
    rows = [
        row(seed, delivered(10 * nodes + seed), settings={"fanout": fanout, "nodes": str(nodes)})
        for fanout in "24"
        for nodes in (10, 3, 20)
        for seed in range(3)
    ]
    assert reported(tmp_path, *rows).plots == reported(tmp_path, *reversed(rows)).plots
    svg = plot(tmp_path, "mine-delivery-max-ms")
    assert texts_of(svg) >= {"nodes", "fanout 2", "fanout 4"}
    line, _ = svg.iterfind(".//{*}polyline")
    xs = [float(point.split(",")[0]) for point in line.get("points").split()]
    assert (xs[1] - xs[0]) / (xs[2] - xs[0]) == pytest.approx(7 / 17, abs=0.01)
    assert sum(each.get("y1") != each.get("y2") for each in svg.iterfind("{*}g/{*}line")) == 6


def test_runs_of_an_edited_scenario_share_no_plot_with_earlier_ones(tmp_path):
    one, other = (row(0, delivered(5), settings={"network": name}) for name in ("lan", "internet"))
    reported(tmp_path, one, other)
    assert texts_of(plot(tmp_path, "mine-delivery-max-ms")) >= {"lan", "internet"}
    reported(tmp_path, one, {**other, "version": "edited"})
    assert not list(tmp_path.glob("report-plots/*delivery*"))


def test_names_stay_text_in_every_file(tmp_path):
    name = "=../<b>[a](b),"
    made = reported(tmp_path, row(0, delivered(5), faults=[FaultSpan(0, 1, name)], scenario=name))
    assert lines_of(tmp_path / "report.csv")[0]["scenario"] == f"'{name}"
    assert name in texts_of(plot(tmp_path, "b-a-b-timeline"))
    assert "<b>" not in made.html
    assert r"=../\<b>[a\](b)," in made.markdown


def test_compare_notices_slower_delivery(tmp_path):
    def results(ms):
        reported(tmp_path, *(row(seed, delivered(ms + seed)) for seed in range(3)))
        return read(tmp_path)

    assert "delivery_max_ms" in [each.figure for each in compare(results(10), results(50)).moved]


def test_progress_advances_during_a_run_and_adds_up_to_one(tiny):
    (task,) = tasks_of(str(tiny), SweepConfig(first=0, end=1, twice_every=0))
    steps = []
    progress = SweepProgress(steps.append)
    finished = work(task, lambda share: progress.progressed(task, share))
    assert steps == pytest.approx([0.2] * 5, abs=0.002)
    progress.finished(finished)
    assert sum(steps) == 1


def test_a_sweep_of_link_speeds_has_one_plot_of_catch_up_delivery_and_false_deaths(tmp_path):
    def run_at(mbit_s, seed):
        made = row(seed, delivered(80 // mbit_s + seed), settings={"link_mbit_s": str(mbit_s)})
        catch_up = {"timed": 1, "unfinished": 0, "max_s": 16 / mbit_s + seed}
        made["measurements"] |= {"catch_up": catch_up, "false_deaths": int(mbit_s == 1)}
        return made

    made = reported(tmp_path, *(run_at(x, seed) for x in (1, 2, 8, 50) for seed in range(2)))
    svg = plot(tmp_path, "mine-by-link-speed-catch-up-s")
    assert texts_of(svg) >= {"catch-up max s", "delivery max ms", "false deaths", "link_mbit_s"}
    assert "| catch-up max s | 16.5 [10.1, 22.9] | 8.5 [2.15, 14.9] |" in made.markdown
