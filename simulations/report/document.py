"""Assembles the report for a folder of results."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ..runs.rows import Results, origins, read, seeds
from . import components, kernels, scaling, worlds
from .pages import Section, html_page, markdown_page

TITLE: Final = "Simulation results"
SECTIONS: Final = (
    worlds.promises,
    worlds.mutants,
    components.dissemination,
    components.detection,
    components.false_positives,
    components.heat,
    scaling.scaling,
    kernels.membership_kernel,
    kernels.dissemination_kernel,
    components.lookups,
    worlds.partition,
    worlds.churn,
    worlds.traffic,
    worlds.engine,
)


@dataclass(frozen=True, slots=True)
class Report:
    """Both pages, and which sections have no data."""

    html: str
    markdown: str
    row_count: int
    empty: tuple[Section, ...]

    def write(self, folder: Path) -> tuple[Path, Path]:
        """Writes `report.html` and `report.md`."""
        folder.mkdir(parents=True, exist_ok=True)
        paths = folder / "report.html", folder / "report.md"
        for path, text in zip(paths, (self.html, self.markdown), strict=True):
            path.write_text(text, encoding="utf-8")
        return paths


def report_of(results: Results) -> Report:
    """Every section, in one order whatever there is."""
    sections = [make(results) for make in SECTIONS]
    about = [
        f"{len(results.rows)} runs of {len(results.experiments())} experiments, seeds "
        f"{seeds(results.rows)}. Every result is determined by its seed. Times are virtual, "
        "except CPU times. Intervals are computed over independent seeds; single-seed results are "
        "marked and have none.",
        *(f"Measured on: {line}" for line in origins(results.rows)),
    ]
    return Report(
        html_page(TITLE, about, sections),
        markdown_page(TITLE, about, sections),
        len(results.rows),
        tuple(section for section in sections if section.is_empty),
    )


def report(folder: Path) -> Report:
    """The report of every row below a folder."""
    return report_of(read(folder))
