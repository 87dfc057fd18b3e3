"""Assembles the report for a folder of results: a summary, the sections, and what is missing."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from hive.errors import ConfigError

from ...engine.runs.rows import DAMAGE, DAMAGE_HINT, NO_ROWS_HINT, Results, rows_below
from . import components, links, scaling, sweeps, timelines, worlds, years
from .files import CSV_NAMES, PLOTS_FOLDER, REPORT_NAMES, OtherFiles, other_files
from .pages import Section, Table, counted, html_page, markdown_page, seed_list
from .plots import title_of
from .sweep_csv import runs_csv, summary_csv
from .sweep_groups import groups_of

TITLE: Final = "Simulation results"
SECTIONS: Final = (
    sweeps.sweeps,
    timelines.timelines,
    links.links,
    worlds.promises,
    worlds.mutants,
    components.dissemination,
    components.detection,
    components.false_positives,
    components.heat,
    scaling.scaling,
    years.growth,
    components.lookups,
    worlds.partition,
    worlds.churn,
    worlds.traffic,
    components.other_experiments,
    worlds.engine,
)
PLOT_NAME_CHARACTERS: Final = 100
HOW_TO_READ: Final = f"Times are virtual, except CPU times. {components.SPREAD}"


@dataclass(frozen=True, slots=True)
class Report:
    """Both pages, their summary, and what they leave out."""

    html: str
    markdown: str
    row_count: int
    empty: tuple[Section, ...]
    summary: tuple[str, ...] = ()
    failures: tuple[str, ...] = ()
    not_shown: dict[str, str] = field(default_factory=dict)
    csv: dict[str, str] = field(default_factory=dict)
    plots: dict[str, str] = field(default_factory=dict)
    """The contents of the CSV and SVG files, by path within the report's folder."""

    def write(self, folder: Path) -> tuple[Path, Path]:
        """Writes the report, replacing any earlier one. Returns the paths of the two pages."""
        folder.mkdir(parents=True, exist_ok=True)
        html, markdown = (folder / name for name in REPORT_NAMES)
        html.write_text(self.html, encoding="utf-8")
        markdown.write_text(self.markdown, encoding="utf-8")
        for earlier in (folder / PLOTS_FOLDER).glob("*.svg"):
            earlier.unlink()
        for name, text in (self.csv | self.plots).items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(text, encoding="utf-8", newline="")
        return html, markdown


def report_of(results: Results, files: OtherFiles | None = None) -> Report:
    """Builds the report. Raises `ConfigError` if a row lacks a field that its section needs."""
    files = files or OtherFiles()
    made = [_section(make, results) for make in SECTIONS]
    empty = tuple(section for section in made if section.is_empty)
    shown = [section for section in made if not section.is_empty]
    shown += [_saved_output(files)] if files.saved else []
    failures = tuple(failure for section in shown for failure in section.failures)
    summary = (
        _contents(results, files),
        f"{counted(len(failures), 'problem')} recorded:" if failures else "No problem recorded.",
    )
    headlines = [[section.link, section.headline] for section in shown]
    opening = Section(
        title="Summary",
        about=" ".join(summary),
        failures=failures,
        tables=[Table(["section", "result"], headlines)] if shown else (),
        notes=[HOW_TO_READ] if results.rows else (),
    )
    sections = [opening, *shown, *_left_out(empty, files)]
    return Report(
        html_page(TITLE, (), sections),
        markdown_page(TITLE, (), sections),
        len(results.rows),
        empty,
        summary,
        failures,
        files.not_shown,
        _csv_files(results),
        _plot_files(shown),
    )


def _csv_files(results: Results) -> dict[str, str]:
    groups = groups_of(results)
    if not groups:
        return {}
    return dict(zip(CSV_NAMES, (summary_csv(groups), runs_csv(groups)), strict=True))


def _plot_files(sections: Sequence[Section]) -> dict[str, str]:
    """Names each plot after its title, and numbers those whose name is taken."""
    files: dict[str, str] = {}
    for svg in (svg for section in sections for svg in section.plots):
        words = re.findall(r"[a-z0-9][a-z0-9.]*", title_of(svg).lower())
        stem = f"{PLOTS_FOLDER}/{'-'.join(words)[:PLOT_NAME_CHARACTERS]}"
        name, count = f"{stem}.svg", 1
        while name in files:
            count += 1
            name = f"{stem}_{count}.svg"
        files[name] = svg
    return files


def report(folder: Path) -> Report:
    """Builds the report for a folder. Raises `ConfigError` for no results or a damaged file."""
    results, files = rows_below(folder), other_files(folder)
    if not results.rows and not files.saved:
        raise ConfigError(f"{folder} contains no rows or saved output", hint=NO_ROWS_HINT)
    return report_of(results, files)


def require_readable(folder: Path) -> None:
    """Raises `ConfigError` before a long run if a damaged file would prevent its report."""
    report_of(rows_below(folder), other_files(folder))


def _section(make: Callable[[Results], Section], results: Results) -> Section:
    """One section. If it fails, the first row on which it also fails alone is named as damaged."""
    try:
        return make(results)
    except DAMAGE:
        for row in results.rows:
            try:
                make(Results([row]))
            except DAMAGE as error:
                said = f"{row.place}: the row has a missing or invalid field: {error}"
                raise ConfigError(said, hint=DAMAGE_HINT) from error
        raise


def _contents(results: Results, files: OtherFiles) -> str:
    parts = []
    if results.rows:
        experiments = counted(len(results.experiments()), "experiment")
        details = seed_list(results.rows)
        if repeats := sum(row.is_repeat for row in results.rows):
            details += f"; including {counted(repeats, 'repeat')} to check determinism"
        parts.append(f"{counted(len(results.rows), 'run')} of {experiments} ({details})")
    if files.saved:
        parts.append(f"{counted(len(files.saved), 'file')} of saved output")
    return f"{' and '.join(parts) or 'No runs'}."


def _saved_output(files: OtherFiles) -> Section:
    failures = [f"{each.name}: {each.failure}" for each in files.saved if each.failure]
    rows = [
        [each.name, f"`{each.command}`", each.result, each.failure or "passed"]
        for each in files.saved
    ]
    return Section(
        title="Saved output",
        about="The --json output of single commands.",
        headline=f"{len(rows) - len(failures)} of {counted(len(rows), 'file')} passed. "
        "These runs are not counted in the other sections.",
        failures=failures,
        tables=[Table(["file", "command", "contents", "outcome"], rows)],
    )


def _left_out(empty: Sequence[Section], files: OtherFiles) -> list[Section]:
    sections = []
    if files.not_shown:
        table = Table(["file", "reason"], list(files.not_shown.items()))
        about = "These files are in the folder, but not in this report."
        sections.append(Section(title="Not shown", about=about, tables=[table]))
    if empty:
        table = Table(["section", "command"], [[s.title, f"`{s.command}`"] for s in empty])
        about = "The folder has no rows for these sections. Each command adds them to DIR."
        sections.append(Section(title="Not measured", about=about, tables=[table]))
    return sections
