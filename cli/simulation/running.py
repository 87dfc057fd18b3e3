"""The `hive simulate` commands that run one case: `run`, `fleet` and `replay`."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from ..common.command import command
from ..common.output import FAILED
from ..common.session import Session
from .failures import shrink_finding, shrink_option, text_of
from .guarantees import FINDINGS_SHOWN, missed_text, unshown_text
from .options import (
    at_most,
    emit_estimate,
    estimate_option,
    expect_case,
    folder_option,
    module,
    read_case,
    require_coverage_option,
    rows_file,
    say_estimate,
    seed_option,
    set_option,
    warn_of_settings,
)
from .outcomes import outcome_text
from .progress import run_with_progress
from .reports import grid_of, write_report, written_text


@dataclass(frozen=True, slots=True, kw_only=True)
class _Options:
    """What to do besides the run."""

    only_estimate: bool = False
    case_file: Path | None = None
    folder: Path | None = None
    rows: Path | None = None
    shrink_s: int = 0
    require_coverage: bool = False


@command("run", example="hive simulate run two-orgs --seed 7", has_home=False)
@click.argument("scenario")
@seed_option
@set_option
@estimate_option
@folder_option
@click.option(
    "--case",
    "case_file",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Save the case and its faults for `replay` and `shrink`.",
)
@shrink_option
@require_coverage_option
def run(
    session: Session, scenario: str, seed: int, settings: tuple[str, ...], **options: Any
) -> None:
    """Run one seed of a SCENARIO (a name or a TOML file), and print what it measured.

    The exit code is 1 if a guarantee was violated.
    """
    _run_scenario(session, scenario, seed, _single(settings), _Options(**options))


@command("fleet", example="hive simulate fleet --peers 1000 --seconds 40", has_home=False)
@click.option(
    "--peers", type=click.IntRange(min=2), default=1_000, show_default=True, help="Number of nodes."
)
@click.option(
    "--seconds",
    type=click.IntRange(min=1),
    default=40,
    show_default=True,
    help="Virtual time in which agents write, after the warm-up.",
)
@click.option(
    "--cell",
    type=click.IntRange(2, 512),
    default=125,
    show_default=True,
    help="About this many nodes per cell.",
)
@click.option(
    "--loss",
    type=click.FloatRange(0, 0.5),
    default=0.0,
    show_default=True,
    help="Packet loss probability.",
)
@click.option(
    "--for-all-every",
    type=click.IntRange(min=1),
    default=10,
    show_default=True,
    metavar="N",
    help="One write in N is shared with all nodes. The others stay in their organisation.",
)
@seed_option
@set_option
@estimate_option
@folder_option
@click.option(
    "--rows",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Append the run as a line of JSON, for `report`.",
)
def fleet(
    session: Session,
    peers: int,
    seconds: int,
    cell: int,
    loss: float,
    for_all_every: int,
    seed: int,
    settings: tuple[str, ...],
    **options: Any,
) -> None:
    """Run the scenario `worldwide` at another size.

    This is a short form of `run`, and prints the command that it stands for. In a large fleet, one
    cell runs whole, and only the super-peers of the others. The exit code is 1 if a guarantee was
    violated.
    """
    short_form = module("fleet.short_form")
    cell = at_most(session, "--cell", cell, "--peers", peers)
    single = short_form.settings_of(peers, cell, seconds, loss, for_all_every)
    single |= _single(settings)
    session.say(module("sweeps.sweep").replay_line(short_form.SCENARIO, seed, single))
    _run_scenario(session, short_form.SCENARIO, seed, single, _Options(**options))


@command("replay", example="hive simulate replay case.json", has_home=False)
@click.argument("case_file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
def replay(session: Session, case_file: Path) -> None:
    """Replay a saved case exactly.

    The exit code is 1 if a guarantee was violated.
    """
    case = read_case(case_file)
    line = shlex.join(["hive", "simulate", "replay", str(case_file)])
    _finish(session, *_result(case, _run_case(session, case), line, (), _Options()))


def _single(settings: tuple[str, ...]) -> dict[str, str]:
    return {key: values[0] for key, values in grid_of(settings, is_single=True)}


def _run_scenario(
    session: Session, scenario: str, seed: int, settings: Mapping[str, str], options: _Options
) -> None:
    sweeps = module("sweeps.sweep")
    grid = tuple((key, (value,)) for key, value in settings.items())
    config = sweeps.SweepConfig(first=seed, end=seed + 1, grid=grid, twice_every=0)
    (task,) = sweeps.tasks_of(scenario, config)
    warn_of_settings(scenario, grid)
    if options.only_estimate:
        emit_estimate(session, sweeps.estimate_of_tasks([task], 1))
        return
    case = module("sweeps.trial").case_of(task.scenario, seed)
    rows = rows_file(options.folder, options.rows)
    if options.case_file is not None:
        expect_case(options.case_file)
        options.case_file.write_text(case.to_json(), encoding="utf-8")
    outcome = _run_case(session, case)
    if rows is not None:
        module("engine.runs.rows").keep_row(rows, task.row_of(outcome))
    line = sweeps.replay_line(scenario, seed, settings)
    data, text = _result(case, outcome, line, task.scenario.exercises, options)
    if options.folder is not None:
        made = module("sweeps.report.document").report(options.folder)
        data["report"] = write_report(made, options.folder)
        text.append(written_text(data["report"]))
    _finish(session, data, text)


def _run_case(session: Session, case: Any) -> Any:
    say_estimate(session, module("sweeps.estimates").estimate_of([case.scenario]))
    return run_with_progress(case)


def _result(
    case: Any, outcome: Any, line: str, exercises: Sequence[str], options: _Options
) -> tuple[dict[str, Any], list[str]]:
    """The JSON and the text of an outcome. `line` is the command that repeats the run."""
    trials, promises = module("sweeps.trial"), module("peers.invariants.guarantees")
    missed = [name for name in exercises if not outcome.checked[name]]
    standing = {name: trials.standing(name, outcome.checked[name]) for name in promises.PROMISES}
    data = {**outcome.to_plain(), "promises": standing, "never_exercised": missed}
    data["require_coverage"] = options.require_coverage
    text = outcome_text(outcome, data.get("measurements", {}), with_pairs=options.require_coverage)
    for each in outcome.violations[:FINDINGS_SHOWN]:
        text.append(f"{each.promise} violated at {each.at_us / 1e6:.3f} s {each.node}: {each.text}")
    text += unshown_text(outcome.violations)
    text += missed_text(missed, options.require_coverage)
    if outcome.violations:
        text.append(f"replay: {line}")
        is_explained = outcome.measurements and outcome.measurements.is_link_too_slow
        shrink_s = 0 if is_explained else options.shrink_s
        data |= {"replay": line, "smallest": shrink_finding(case, shrink_s)}
        text += [text_of(data["smallest"])] if data["smallest"] else []
    return data, text


def _finish(session: Session, data: dict[str, Any], text: list[str]) -> None:
    session.emit(data, "\n".join(text))
    if data["violations"] or (data["never_exercised"] and data["require_coverage"]):
        click.get_current_context().exit(FAILED)
