"""`hive simulate sweep`."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

import click

from ..common.command import command
from ..common.flags import warn_ignored
from ..common.output import FAILED, table
from ..common.progress import bar
from ..common.session import Session
from .failures import shrink_finding, shrink_option, text_of
from .guarantees import FINDINGS_SHOWN, coverage_text, guarantees_text, missed_text, unshown_text
from .options import (
    emit_estimate,
    estimate_option,
    folder_option,
    module,
    require_coverage_option,
    rows_file,
    say_estimate,
    set_option,
    warn_of_settings,
    workers_option,
)
from .progress import LINE_INTERVAL_US
from .reports import grid_of, range_of, write_report, written_text


@command("sweep", example="hive simulate sweep two-orgs --seeds 0:100", has_home=False)
@click.argument("scenario")
@click.option(
    "--seeds",
    default="0:20",
    show_default=True,
    metavar="A:B",
    help="Seed range, from A up to but excluding B.",
)
@set_option
@click.option(
    "--engine",
    type=click.Choice(["pool", "dask"]),
    default="pool",
    show_default=True,
    help="Run in local processes or on Dask (needs the `[dask]` extra).",
)
@click.option(
    "--scheduler",
    default="",
    metavar="ADDRESS",
    help="A Dask scheduler whose workers have hive installed, such as tcp://host:8786.  [default: "
    "start a local one]",
)
@workers_option
@estimate_option
@folder_option
@click.option(
    "--rows",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Append one JSON line per run; a restarted sweep resumes from this file.",
)
@click.option(
    "--twice-every",
    type=click.IntRange(min=0),
    default=20,
    show_default=True,
    help="Run every Nth seed twice and compare the histories; 0 disables this.",
)
@shrink_option
@require_coverage_option
def sweep(
    session: Session,
    scenario: str,
    seeds: str,
    settings: tuple[str, ...],
    engine: str,
    scheduler: str,
    workers: int,
    only_estimate: bool,
    folder: Path | None,
    rows: Path | None,
    twice_every: int,
    shrink_s: int,
    require_coverage: bool,
) -> None:
    """Run many seeds of a SCENARIO over a grid of settings and summarise the results.

    It compares the measurements of each combination of `--set` values, with intervals over the
    seeds. Completed runs are kept if you interrupt it. The exit code is 1 if a guarantee was
    violated or a worker died.
    """
    if scheduler and engine == "dask":
        warn_ignored("with --scheduler: the sweep uses all of its workers", "--workers")
    sweeps, grid = module("sweeps.sweep"), grid_of(settings)
    warn_of_settings(scenario, grid)
    config = sweeps.SweepConfig(
        **range_of(seeds), grid=grid, worker_count=workers, twice_every=twice_every
    )
    tasks = sweeps.tasks_of(scenario, config)
    if only_estimate:
        emit_estimate(session, sweeps.estimate_of_tasks(tasks, workers))
        return
    rows = rows_file(folder, rows)
    running = sweeps.Sweep(tasks, rows)
    if not scheduler:  # remote workers check their own memory
        sweeps.require_runnable(running.waiting, workers)
        say_estimate(session, sweeps.estimate_of_tasks(running.waiting, workers))
    is_whole = True
    with bar(
        f"runs of {scenario}", len(running.waiting), line_interval_us=LINE_INTERVAL_US
    ) as advance:
        progress = sweeps.SweepProgress(advance)
        pool = sweeps.engine_of(engine, workers, scheduler, progress.progressed)
        try:
            running.run(pool, on_row=progress.finished)
        except KeyboardInterrupt:
            is_whole = False
    summary = running.summary
    missed = summary.unexercised(tasks[0].scenario) if is_whole else []
    lines = [
        sweeps.replay_line(row["source"], row["seed"], row["settings"]) for row in summary.findings
    ]
    data = {**summary.to_plain(), "is_whole": is_whole, "replay": lines, "never_exercised": missed}
    data["require_coverage"] = require_coverage
    broken = running.broken_case() if is_whole else None
    data["smallest"] = None if broken is None else shrink_finding(broken, shrink_s)
    text = [*_sweep_text(summary, data), *missed_text(missed, require_coverage)]
    if folder is not None and summary.row_count:
        data["report"] = write_report(module("sweeps.report.document").report(folder), folder)
        text.append(written_text(data["report"]))
    elif (
        summary.row_count and rows is not None and rows.suffix == ".jsonl" and rows.parent != Path()
    ):
        text.append(f"next: hive simulate report {shlex.quote(str(rows.parent))}")
    session.emit(data, "\n".join(text))
    if summary.findings or (missed and require_coverage) or not is_whole:
        click.get_current_context().exit(FAILED)


def _sweep_text(summary: Any, data: dict[str, Any]) -> list[str]:
    findings, groups = data["findings"], list(summary.by_setting.values())
    violations = [each["promise"] for row in findings for each in row.get("violations", ())]
    by_setting = module("sweeps.by_setting")
    head = [*groups[0].settings, *by_setting.COLUMNS]
    seed_count = sum(len(group.seeds) for group in groups)
    notes = [*by_setting.link_notes(groups), *by_setting.sample_notes(groups)]
    parts = [
        "\n".join([*by_setting.comparison(groups), *notes]),
        *map(table, by_setting.measurement_tables(groups, with_details=False)),
        table([head, *([*group.settings.values(), *group.cells()] for group in groups)]),
    ]
    text = [
        *(f"{part}\n" for part in parts if part),
        *guarantees_text(summary.checked, violations),
        *coverage_text(summary.sometimes, with_pairs=data["require_coverage"]),
        f"{sum(len(group.failed) for group in groups)} of {seed_count} runs failed; "
        f"{data['rows'] - seed_count} repeated to check determinism; "
        f"fault classes injected: {data['fault_classes']}",
    ]
    for name, bands in data["shapes"].items():
        counts = (f"{count} with {sizes}" for sizes, count in bands.items())
        text.append(f"runs by {name}: {', '.join(counts)}")
    if not data["is_whole"]:
        text.append("interrupted: completed runs are kept")
    for finding, line in list(zip(findings, data["replay"], strict=True))[:FINDINGS_SHOWN]:
        if "died" in finding:
            text.append(f"worker died: {finding['cause']}")
        else:
            first = finding["violations"][0]
            text.append(
                f"{first['promise']} violated: " + f"{first['node']} {first['text']}".strip()
            )
        text.append(f"  {line}")
    text += unshown_text(findings)
    if data["smallest"]:
        text.append(text_of(data["smallest"]))
    return text
