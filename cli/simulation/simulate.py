"""`hive simulate`."""

from __future__ import annotations

import shlex
from collections.abc import Generator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import click

from hive.errors import ConfigError

from ..common.command import command, group
from ..common.output import FAILED, table
from ..common.progress import bar
from ..common.session import Session
from .failures import shrink_finding, shrink_option, shrink_to, text_of
from .guarantees import FINDINGS_SHOWN, guarantees_text, missed_text, unshown_text
from .kernels import kernel
from .options import (
    at_most,
    cell_option,
    expect_case,
    expect_rows,
    module,
    require_coverage_option,
    rows_option,
    say_estimate,
    seed_option,
    set_option,
    warn_of_settings,
    workers_option,
)
from .reports import compare, grid_of, measure, report
from .scenarios import scenarios, template
from .sweep import sweep


@group("simulate", example="hive simulate run two-orgs --seed 7")
def simulate() -> None:
    """Simulate the production peer code under seeded faults and check its guarantees.

    Start with `scenarios` or `template`, then `run` one seed or `sweep` many.
    """


@command("run", example="hive simulate run two-orgs --seed 7", has_home=False)
@click.argument("scenario")
@seed_option
@set_option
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
    session: Session,
    scenario: str,
    seed: int,
    settings: tuple[str, ...],
    case_file: Path | None,
    shrink_s: int,
    require_coverage: bool,
) -> None:
    """Run one seed of a SCENARIO (a name or a TOML file) and report on each guarantee.

    The exit code is 1 if a guarantee was violated.
    """
    parser, trials = module("sweeps.scenario"), module("sweeps.trial")
    single = {key: values[0] for key, values in grid_of(settings, is_single=True)}
    chosen = parser.with_settings(parser.load(scenario), single)
    warn_of_settings(scenario, [(key, (value,)) for key, value in single.items()])
    case = trials.case_of(chosen, seed)
    if case_file is not None:
        expect_case(case_file)
        case_file.write_text(case.to_json(), encoding="utf-8")
    if chosen.shape.nodes_max and not session.is_json:
        sizes = module("sweeps.shapes").shape_of(case.scenario)
        session.say(", ".join(f"{name}: {size}" for name, size in sizes.items()))
    line = module("sweeps.sweep").replay_line(scenario, seed, single)
    _judge(
        session,
        case,
        line,
        exercises=chosen.exercises,
        shrink_s=shrink_s,
        require_coverage=require_coverage,
    )


@command("replay", example="hive simulate replay case.json", has_home=False)
@click.argument("case_file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
def replay(session: Session, case_file: Path) -> None:
    """Replay a saved case exactly.

    The exit code is 1 if a guarantee was violated.
    """
    line = shlex.join(["hive", "simulate", "replay", str(case_file)])
    _judge(session, _read(case_file), line)


@command("shrink", example="hive simulate shrink case.json --to small.json", has_home=False)
@click.argument("case_file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
@click.option(
    "--to",
    "to_file",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Where to write the reduced case.  [default: next to the case, as .small.json]",
)
@click.option(
    "--seconds", type=click.IntRange(min=1), default=60, show_default=True, help="CPU time limit."
)
def shrink(session: Session, case_file: Path, to_file: Path | None, seconds: int) -> None:
    """Reduce a failing case to the smallest one that violates the same guarantee."""
    target = to_file or case_file.with_suffix(".small.json")
    expect_case(target)
    smallest = shrink_to(target, _read(case_file), seconds)
    session.emit(smallest, text_of(smallest))
    if not smallest["is_whole"]:
        click.get_current_context().exit(FAILED)


@command("fleet", example="hive simulate fleet --peers 1000 --seconds 40", has_home=False)
@click.option(
    "--peers", type=click.IntRange(min=2), default=1_000, show_default=True, help="Number of peers."
)
@click.option(
    "--seconds",
    type=click.IntRange(min=1),
    default=40,
    show_default=True,
    help="Virtual time to simulate.",
)
@cell_option
@seed_option
@workers_option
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
    help="One author in N writes to all cells (the costliest case); the rest write to their own.",
)
@click.option(
    "--apart",
    type=click.IntRange(min=2),
    metavar="PEERS",
    help="Isolate the cells and hold this many peers per worker at a time, rounded up to whole "
    "cells, for fleets that do not fit in memory.",
)
@click.option(
    "--mode",
    type=click.Choice(["objects", "bytes", "earnest"]),
    default="objects",
    show_default=True,
    help="How messages are represented in transit; does not affect the history.",
)
@click.option(
    "--checkpoint",
    type=click.Path(dir_okay=False, path_type=Path),
    help="With --apart: save progress to this file and resume from it.",
)
@rows_option
def fleet(
    session: Session,
    peers: int,
    seconds: int,
    cell: int,
    seed: int,
    rows: Path | None,
    **manner: Any,
) -> None:
    """Simulate a large fleet of full peers and report their resource use.

    Cells start converged and communicate through super-peer rings; the governance log is not
    simulated. The exit code is 1 if a ring did not form, a running peer was declared dead or, in
    runs of 40 seconds or more, a delta was missed.

    The layout and the few writes are fixed. For delivery times in your own federation, run a
    scenario with `--set level=fleet`.
    """
    expect_rows(rows)
    roster, runs, objects = (
        module("fleet.roster"),
        module("fleet.runner"),
        module("fleet.message_modes"),
    )
    config = roster.FleetConfig(
        peer_count=peers,
        cell_size=at_most(session, "--cell", cell, "--peers", peers),
        for_all_every=manner["for_all_every"],
        loss_ppm=round(manner["loss"] * 1e6),
    )
    how = runs.RunOptions(
        worker_count=manner["workers"],
        portion_peers=manner["apart"] or 0,
        mode=objects.Mode(manner["mode"]),
        checkpoint=manner["checkpoint"],
    )
    runs.require_room(config, how, module("sweeps.capacity").memory_bytes())
    say_estimate(session, module("sweeps.estimates").estimate_of_fleet(config, how, seconds))
    with bar("peer-seconds", peers * seconds) as advance:
        report = runs.run_fleet(config, seed, seconds, how, on_progress=advance)
    if rows is not None:
        at_once = report.peers_at_once
        settings = {"peers": peers, "cell": config.cell_size, "seconds": seconds}
        settings |= {"mode": manner["mode"], "at_once": at_once, "loss": manner["loss"]}
        settings |= {"apart": True} if report.is_apart else {}
        every, usual = config.for_all_every, roster.FleetConfig().for_all_every
        settings |= {} if every == usual else {"for_all_every": every}
        figures = {"resident_bytes": report.resident_bytes_per_peer * at_once, **report.as_dict()}
        if not report.delivered_count:
            del figures["delivery_p50_ms"], figures["delivery_p99_ms"]
        if not report.across_count:
            del figures["across_p50_ms"], figures["across_p99_ms"]
        module("engine.runs.rows").keep_run(rows, "fleet", settings, figures)
    session.emit(report.as_dict(), report.text())
    if not report.is_good:
        click.get_current_context().exit(FAILED)


def _judge(
    session: Session,
    case: Any,
    line: str,
    *,
    exercises: Sequence[str] = (),
    shrink_s: int = 0,
    require_coverage: bool = False,
) -> None:
    """Runs a case and prints the outcome. `line` is the command that repeats the run."""
    trials, promises = module("sweeps.trial"), module("peers.invariants.guarantees")
    say_estimate(session, module("sweeps.estimates").estimate_of([case.scenario]))
    outcome = _run_with_progress(case)
    missed = [name for name in exercises if not outcome.checked[name]]
    standing = {name: trials.standing(name, outcome.checked[name]) for name in promises.PROMISES}
    data = {**outcome.to_plain(), "promises": standing, "never_exercised": missed}
    data["require_coverage"] = require_coverage
    text = guarantees_text(outcome.checked, (each.promise for each in outcome.violations))
    text += module("nodes.features").pairs_report(outcome.sometimes)
    if outcome.years:
        growth = module("peers.years.growth")
        text += ["", table(growth.table_of(outcome.years)), growth.verdict(outcome.years)]
    if figures := list(module("engine.measurements").text_rows(data.get("measurements", {}))):
        text += ["", table(figures)]
    text += ["", f"{outcome.event_count} events, {outcome.virtual_us / 1e6:.0f} virtual seconds, "]
    text[-1] += f"{outcome.cpu_s:.2f} CPU s; faults: {', '.join(outcome.faults) or 'none'}"
    text.append(f"history {outcome.digest}")
    for each in outcome.violations[:FINDINGS_SHOWN]:
        text.append(f"{each.promise} violated at {each.at_us / 1e6:.3f} s {each.node}: {each.text}")
    text += unshown_text(outcome.violations)
    text += missed_text(missed, require_coverage)
    if outcome.violations:
        text.append(f"replay: {line}")
        data |= {"replay": line, "smallest": shrink_finding(case, shrink_s)}
        text += [text_of(data["smallest"])] if data["smallest"] else []
    session.emit(data, "\n".join(text))
    if outcome.violations or (missed and require_coverage):
        click.get_current_context().exit(FAILED)


def _run_with_progress(case: Any) -> Any:
    """Each phase has its own bar, because a second of joining costs far more than a later one."""
    phases = case.scenario.phases
    totals = {
        "seconds of joining": phases.warm_s,
        "seconds of faults and writes": phases.inject_s,
        "seconds of converging": phases.converge_s,
    }
    with closing(_bars({"steps": len(case.script)} if case.script else totals)) as bars:

        def advance(_now_us: int = 0) -> None:
            next(bars, None)

        advance()  # opens the first bar
        return module("sweeps.trial").run(case, on_second=advance, on_progress=advance)


def _bars(totals: dict[str, int]) -> Generator[None, None, None]:
    """Shows one bar after the other, and advances each time that it is resumed."""
    for title, total in totals.items():
        with bar(title, total) as advance:
            for _ in range(total):
                yield
                advance(1)


def _read(case_file: Path) -> Any:
    try:
        text = case_file.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError):
        hint = "`hive simulate run --case FILE` writes one"
        raise ConfigError(f"{case_file}, line 1: not a case file", hint=hint) from None
    return module("sweeps.trial").parse_case(text)


for _each in (
    scenarios,
    template,
    run,
    sweep,
    replay,
    shrink,
    measure,
    report,
    compare,
    fleet,
    kernel,
):
    simulate.add_command(_each)
