"""What `run`, `fleet` and `sweep` print."""

import json
import shlex
import threading
from pathlib import Path

import pytest

from cli.simulation import progress
from simulations.fleet.short_form import SCENARIO, settings_of
from simulations.sweeps.scenario import load, with_settings
from tests.support.simulations.tiny_world import simulate

OUTAGE = """
[world]
level = "fleet"
nodes = 4
regions = ["north", "south", "west"]
[phases]
warm_s = 5
inject_s = 6
[users]
writes = 12
[[events]]
fault = "outage"
region = "west"
at_s = 1
for_s = 4
"""


@pytest.fixture
def outage(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("outage.toml").write_text(OUTAGE)
    return "outage.toml"


@pytest.mark.integration
def test_a_run_leads_with_its_figures_and_its_report_plots_the_links(outage):
    done = simulate("run", outage, "--to", "out")
    assert done.exit_code == 0, done.output
    lines = done.stdout.splitlines()
    assert len(lines) <= 40
    starts = ("outage, seed 0: 4 nodes", "faults", "  shared writes", "time to catch up")
    starts += ("any node", "guarantees that held", "not checked: P")
    places = [next(at for at, line in enumerate(lines) if line.startswith(x)) for x in starts]
    assert places == sorted(places)
    (over_time,) = Path("out/report-plots").glob("bytes-sent-over-time*")
    for part in ("Bytes received over time", "catching up", "outage: west", ": peak", ": mean"):
        assert part in over_time.read_text()
    (by_kind,) = Path("out/report-plots").glob("bytes-sent-by-kind*")
    assert "membership" in by_kind.read_text()
    assert over_time.read_text() in Path("out/report.html").read_text()


@pytest.mark.integration
def test_a_sweep_opens_with_what_its_settings_change(outage):
    words = ("--seeds", "0:1", "--twice-every", 0, "--workers", 1, "--to", "out")
    done = simulate("sweep", outage, "--set", "memory_bytes=0,30000", *words)
    assert done.exit_code == 0, done.output
    compared = done.stdout.partition("\n\n")[0].splitlines()
    (peak,) = (line for line in compared if line.startswith("peak bytes/s sent: from "))
    assert peak.index("with memory_bytes=0 to") < peak.index("with memory_bytes=30000 (one seed)")
    assert not any(line.startswith("writes refused") for line in compared)
    assert peak in Path("out/report.md").read_text().partition("## Sweeps")[0]


@pytest.mark.parametrize(
    "words",
    ["run worldwide --set nodes=90000 --set cells=60", "sweep laptop", "fleet --peers 100000"],
)
def test_an_estimate_runs_and_writes_nothing(words, outage):
    done = simulate(*words.split(), "--estimate", "--to", "out")
    assert done.exit_code == 0, done.output
    (line,) = done.stdout.splitlines()
    assert line.startswith("Estimate: about")
    assert not Path("out").exists()


@pytest.mark.parametrize("command", ["run", "sweep"])
def test_an_estimate_refuses_a_cell_that_no_machine_can_run(command):
    done = simulate(command, "worldwide", "--set", "nodes=9000", "--estimate")
    assert done.exit_code
    assert "hive allows 512" in done.stderr


@pytest.mark.integration
def test_a_run_says_how_many_organisations_hold_a_root_key():
    done = simulate("run", "two-orgs", "--set", "root_holders=3", "--set", "inject_s=1")
    assert "2 root holders" in done.stdout.splitlines()[0]


@pytest.mark.integration
def test_a_fleet_is_the_run_that_it_prints(outage):
    small = ("--peers", 4, "--cell", 2, "--seconds", 2, "--set", "warm_s=5")
    done = simulate("fleet", *small, "--rows", "rows.jsonl", "--json")
    assert done.exit_code == 0, done.output
    line = next(line for line in done.stderr.splitlines() if line.startswith("hive simulate run"))
    again = simulate(*shlex.split(line)[2:], "--json")
    digests = (done.stdout, again.stdout, Path("rows.jsonl").read_text())
    assert len({json.loads(text)["digest"] for text in digests}) == 1


@pytest.mark.parametrize(("peers", "cell"), [(2, 2), (250, 125), (1_000, 125), (100_000, 512)])
def test_no_cell_of_a_fleet_is_larger_than_asked(peers, cell):
    world = with_settings(load(SCENARIO), settings_of(peers, cell, 40, 0.0, 10)).world
    assert cell / 2 < peers / (world.clusters * world.cells) <= cell
    assert world.whole_cells == (peers > 250)


@pytest.mark.parametrize(
    "words",
    [
        "kernel membership --peers 1000000",
        "kernel dissemination",
        *(f"fleet {option} 2" for option in ("--apart", "--checkpoint", "--mode", "--workers")),
    ],
)
def test_a_removed_command_or_option_names_its_scenario(words):
    done = simulate(*words.split())
    assert done.exit_code == 2
    assert "worldwide" in done.stderr


def test_progress_is_reported_while_no_step_ends(monkeypatch):
    monkeypatch.setattr(progress, "HEARTBEAT_S", 0.001)
    reported = threading.Event()
    with progress._with_heartbeat(lambda steps: reported.set()):
        assert reported.wait(60)
