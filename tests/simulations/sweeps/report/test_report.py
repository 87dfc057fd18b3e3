"""Checks that reports match their rows, using constructed rows and tiny measurements."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from simulations.engine.runs.rows import Results, read
from simulations.sweeps.experiments.catalogue import EXPERIMENTS, tasks_of, work
from simulations.sweeps.report.document import SECTIONS, report, report_of
from tests.measurements.mutant_rows import measure as measure_mutants
from tests.simulations.sweeps.report.helpers import row, write

RESULTS = Path(__file__).resolve().parents[4] / "simulations" / "results"


def test_a_report_without_rows_says_which_command_makes_each_figure_and_invents_none() -> None:
    made = report_of(Results(()))
    assert len(made.empty) == len(SECTIONS)
    for section in made.empty:
        assert section.command in made.markdown
    assert "<svg" not in made.html


def test_every_command_that_a_report_names_exists() -> None:
    known = {experiment.name for experiment in EXPERIMENTS}
    for section in report_of(Results(())).empty:
        words = section.command.split()
        if words[2] == "measure":
            assert words[3] in known
        elif words[0] == "hive":
            assert words[2:4] in (["sweep", "correctness"], ["sweep", "decade"])


def sweep_row(seed: int, **more: Any) -> dict[str, Any]:
    return {
        "scenario": "correctness",
        "settings": {},
        "seed": seed,
        "turn": 0,
        "digest": "d",
        "violations": [],
        "checked": {"P1": 4, "P7": 3},
        "event_count": 100,
        "virtual_us": 2_000_000,
        "converged_us": 1_000_000,
        "cpu_s": 0.5,
        "traffic": {"eu>us": 10_000},
        **more,
    }


def test_promises_are_checked_never_exercised_or_not_built_and_findings_are_replayable(
    tmp_path: Path,
) -> None:
    broken = {"promise": "P9", "at_us": 5, "node": "", "text": "2 <different> replicas"}
    folder = write(
        tmp_path,
        sweep_row(1),
        sweep_row(1, turn=1),
        sweep_row(2, violations=[broken]),
        {"scenario": "correctness", "settings": {"loss": "0"}, "seed": 7, "turn": 0, "died": -9},
    )
    text = report_of(read(folder)).markdown
    assert "| P1 | only verified data is stored | 12 | 0 |" in text
    assert "| P10 | history is immutable | never exercised | 0 |" in text
    assert "| P5 | forks are proven everywhere | never exercised | 0 |" in text
    assert "| P14 | same seed, same history | 1 | 0 |" in text
    assert "`hive simulate run correctness --seed 2`" in text
    assert "| worker died |  | `hive simulate run correctness --seed 7 --set loss=0` |" in text
    html = report_of(read(folder)).html
    assert "2 &lt;different&gt; replicas" in html
    assert "eu" in html


def test_a_report_compares_the_two_histories_of_a_seed_and_counts_no_run_without_its_first(
    tmp_path: Path,
) -> None:
    rows = (sweep_row(1), sweep_row(1, turn=1, digest="another"), sweep_row(2, turn=1))
    text = report_of(read(write(tmp_path, *rows))).markdown
    assert "| P14 | same seed, same history | 1 | 1 |" in text
    assert "| P14 | histories differ: " in text


def test_mutants_that_were_not_run_or_not_caught_say_so(tmp_path: Path) -> None:
    every = {"one": "P1", "other": "P3", "third": "P2"}
    made = [
        row("mutants", seed, {"caught": caught}, mutant=name)
        for name, seed, caught in (("one", 0, 0), ("one", 1, 1), ("other", 0, 0))
    ]
    made.append({**row("mutants", 4, {}, mutant="fourth"), "died": 1})
    every["fourth"] = "P13"
    folder = write(tmp_path, *({**each, "mutants": every} for each in made))
    text = report_of(read(folder)).markdown
    assert "| one | P1 | 2 | 1 of 2 |" in text
    assert "| other | P3 | not caught | 0 of 1 |" in text
    assert "| third | P2 | not run | 0 of 0 |" in text
    assert "| fourth | P13 | worker died | 0 of 1 |" in text
    assert '`python -m tests.measurements.mutant_rows DIR 4:5 "fourth"`' in text
    assert "1 of 4 caught" in text


@pytest.mark.slow
def test_a_row_of_a_mutant_says_what_it_broke(tmp_path: Path) -> None:
    name = "chokes on garbage"
    assert measure_mutants(tmp_path, range(1), [name]) == 1
    (made,) = read(tmp_path).rows
    assert made.settings == {"mutant": name}
    assert bool(made.figures["caught"]) == ("P13" in made.plain["broken"])


def test_a_report_names_machine_versions_commit_seeds_and_intervals(tmp_path: Path) -> None:
    rows = [row("scaling", n, {"p99 ms": 20.0 + n, "cpu_s": 1}, nodes=100) for n in range(3)]
    large = row("scaling", 0, {"rss_bytes": 30e6}, nodes=10_000)
    made = report_of(read(write(tmp_path, *rows, large)))
    assert "machine: two cores; versions: CPython 3.11; commit: abc" in made.markdown
    assert "21 [18.5, 23.5]" in made.markdown
    assert "| – | – | 30 | – |" in made.markdown
    assert "seeds 0–2" in made.markdown
    for forbidden in ("<script", "http-equiv", "src=", "@import", "url("):
        assert forbidden not in made.html
    assert made.html.count("href=") == made.html.count('href="#')


SMALL: dict[str, dict[str, list[str]]] = {
    "detection": {"members": ["16"], "kills": ["1"]},
    "false-positives": {
        "members": ["16"],
        "loss": ["0.4"],
        "slow": ["0.2"],
        "health": ["on"],
        "seconds": ["5"],
    },
    "dissemination": {"nodes": ["12"], "deltas": ["2"]},
    "scaling": {"nodes": ["12"], "deltas": ["1"]},
    "lookups": {"peers": ["16"], "dead": ["0.2"], "lookups": ["4"]},
}


@pytest.mark.parametrize("name", SMALL)
def test_a_study_gives_one_history_a_seed_and_its_section_has_plots(
    name: str, tmp_path: Path
) -> None:
    (task,) = tasks_of(name, range(3, 4), SMALL[name])
    made = [work(task), work(task)]
    assert made[0]["digest"] == made[1]["digest"]
    text = report_of(read(write(tmp_path, made[0])))
    assert not [section for section in text.empty if f"measure {name} " in section.command]
    assert "<svg" in text.html


@pytest.mark.parametrize("folder", sorted(path for path in RESULTS.iterdir() if path.is_dir()))
def test_a_committed_report_matches_its_rows(folder: Path) -> None:
    made = report(folder)
    assert (folder / "report.md").read_text(encoding="utf-8") == made.markdown
