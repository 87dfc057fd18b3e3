"""The `hive simulate` commands that run experiments and report or compare results."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import Any, Final

import click

from ..common.command import command
from ..common.flags import warn, warn_ignored
from ..common.output import FAILED, plain
from ..common.progress import bar
from ..common.session import Session
from .options import SEED_END, module

FILES_LISTED: Final = 10

_BETWEEN_VALUES: Final = re.compile(r",(?![^\[]*\])")
"""A comma outside square brackets."""


def range_of(seeds: str) -> dict[str, int]:
    """Parses the seed range `A:B`, which excludes B."""
    first, _, end = seeds.partition(":")
    if not (first.isdecimal() and end.isdecimal() and int(first) < int(end) <= SEED_END):
        said = "expected a range A:B of 64-bit integers with A less than B, such as 0:100"
        raise click.BadParameter(said, param_hint="--seeds")
    return {"first": int(first), "end": int(end)}


def grid_of(
    settings: tuple[str, ...], *, is_single: bool = False
) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """Settings `KEY=VALUE[,VALUE…]` as keys and values."""
    grid: dict[str, tuple[str, ...]] = {}
    for setting in settings:
        key, _, values = setting.partition("=")
        listed = tuple(_BETWEEN_VALUES.split(values))
        is_list = is_single and len(listed) > 1
        if not key or not all(listed) or is_list:
            hint = "; `hive simulate sweep` takes lists of values" if is_list else ""
            raise click.BadParameter(
                f"{setting!r} is not in the form KEY=VALUE{hint}", param_hint="--set"
            )
        if grid.pop(key, None):
            warn(f"--set {key} is given more than once; the last value is used")
        if len(set(listed)) < len(listed):
            warn(f"--set {setting} repeats a value, which runs once")
        grid[key] = tuple(dict.fromkeys(listed))
    return tuple(grid.items())


@command("measure", example="hive simulate measure detection --to results", has_home=False)
@click.argument("experiment")
@click.option(
    "--seeds",
    default="0:3",
    show_default=True,
    metavar="A:B",
    help="Seed range, from A up to but excluding B.",
)
@click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE[,VALUE…]",
    help="Override the values of an experiment setting, such as members=512.",
)
@click.option(
    "--to",
    "folder",
    type=click.Path(path_type=Path, file_okay=False),
    default=Path("results"),
    show_default=True,
    metavar="DIR",
    help="Directory for result rows; a restarted measurement resumes from them.",
)
@click.option(
    "--workers",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Number of worker processes.",
)
def measure(
    session: Session,
    experiment: str,
    seeds: str,
    settings: tuple[str, ...],
    folder: Path,
    workers: int,
) -> None:
    """Run a simulation EXPERIMENT and save the results for `report`.

    Completed runs are kept if you interrupt it. The exit code is 1 if a worker died. Experiments:
    detection, false-positives, endurance, half-connected, take-over, dissemination, scaling,
    lookups, partition, churn, engine.
    """
    experiments = module("sweeps.experiments.catalogue")
    if experiment in experiments.ALONE and workers > 1:
        warn_ignored(f"on {experiment}, which runs one seed at a time", "--workers")
    given, grid = range_of(seeds), dict(grid_of(settings))
    tasks = experiments.tasks_of(experiment, range(given["first"], given["end"]), grid)
    rows = folder / f"{experiment}.jsonl"
    running = experiments.ExperimentRun(tasks, rows)
    count, is_whole = 0, True
    with bar(experiment, len(running.waiting)) as advance:
        try:
            count = running.run(workers, on_row=lambda _: advance(1))
        except KeyboardInterrupt:
            is_whole = False
    data = {
        "rows": str(rows),
        "written": count,
        "done_before": len(tasks) - len(running.waiting),
        "died": running.deaths,
        "is_whole": is_whole,
    }
    text = [f"{rows}: {count} rows added, {data['done_before']} already done"]
    text += [f"a worker died: {row['settings']}, seed {row['seed']}" for row in running.deaths]
    if not is_whole:
        text.append("interrupted: completed runs are kept")
    text.append(f"next: hive simulate report {shlex.quote(str(folder))}")
    session.emit(data, "\n".join(text))
    if running.deaths or not is_whole:
        click.get_current_context().exit(FAILED)


@command("report", example="hive simulate report results", has_home=False)
@click.argument("folder", type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.option(
    "--to",
    "target",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Directory for the report's files.  [default: FOLDER]",
)
def report(session: Session, folder: Path, target: Path | None) -> None:
    """Generate a report (HTML, Markdown, CSV and SVG) from the results in FOLDER.

    It reads result rows (`measure`, `--rows`) and saved `--json` output, including subfolders, and
    lists the files that it does not show. The exit code is 2 if a file is damaged; failures that
    the results record do not change it.
    """
    made = module("sweeps.report.document").report(folder)
    files = write_report(made, target or folder)
    empty = {section.key or section.title: section.command for section in made.empty}
    data = {
        **files,
        "rows": made.row_count,
        "empty": empty,
        "summary": list(made.summary),
        "failures": list(made.failures),
        "not_shown": made.not_shown,
    }
    text = [*made.summary, *(f"  {failure}" for failure in made.failures)]
    unshown = [f"not shown: {name} ({why})" for name, why in made.not_shown.items()]
    text += unshown[:FILES_LISTED]
    if len(unshown) > FILES_LISTED:
        text.append(f"not shown: {len(unshown) - FILES_LISTED} more, listed in the report")
    text.append(written_text(files))
    session.emit(data, plain("\n".join(text)))


def write_report(made: Any, folder: Path) -> dict[str, Any]:
    """Writes a report, and returns the paths of its files for JSON."""
    html, markdown = made.write(folder)
    return {
        "html": str(html),
        "markdown": str(markdown),
        "csv": [str(folder / name) for name in made.csv],
        "plots": [str(folder / name) for name in made.plots],
    }


def written_text(files: dict[str, Any]) -> str:
    """Describes the result of `write_report`."""
    lines = [f"wrote {files['html']} and {files['markdown']}"]
    if files["csv"]:
        lines.append(f"wrote {' and '.join(files['csv'])}")
    if files["plots"]:
        lines.append(f"wrote the plots to {Path(files['plots'][0]).parent}")
    return "\n".join(lines)


@command("compare", example="hive simulate compare baseline results", has_home=False)
@click.argument("baseline", type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.argument(
    "folder",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    default=Path("results"),
)
def compare(session: Session, baseline: Path, folder: Path) -> None:
    """List the results in FOLDER that fall outside the confidence intervals of BASELINE.

    The exit code is 1 if any result moved, for better or worse.
    """
    results = module("engine.runs.rows")
    comparison = module("sweeps.report.compare").compare(
        results.read(baseline), results.read(folder)
    )
    session.emit(comparison.to_plain(), comparison.text())
    if comparison.moved:
        click.get_current_context().exit(FAILED)
