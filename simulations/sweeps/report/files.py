"""Summarises the files of a results folder that hold no result rows.

Saved `--json` output of `run`, `sweep` and `hive bench` gets one line each. Every other
file is listed as not shown, with the reason.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from hive.errors import ConfigError

from ...engine.measurement_text import sample_text, text_rows
from ...engine.runs.rows import DAMAGE, DAMAGE_HINT, files_of, holds_rows, torn_line
from ...engine.runs.statistics import number
from .pages import counted

REPORT_NAMES: Final = ("report.html", "report.md")
CSV_NAMES: Final = ("report.csv", "report-runs.csv")
PLOTS_FOLDER: Final = "report-plots"

Document = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class SavedOutput:
    """One file. `failure` is empty if the command that wrote it succeeded."""

    name: str
    command: str
    result: str
    failure: str = ""


@dataclass(frozen=True, slots=True)
class OtherFiles:
    """What a folder holds besides rows."""

    saved: list[SavedOutput] = field(default_factory=list)
    not_shown: dict[str, str] = field(default_factory=dict)
    """The reason, by path."""


def other_files(folder: Path) -> OtherFiles:
    """Classifies every file below a folder. Raises `ConfigError` if a JSON file is damaged."""
    found = OtherFiles()
    for path in files_of(folder):
        name = path.relative_to(folder).as_posix()
        if path.parent.name == PLOTS_FOLDER and path.suffix == ".svg":
            continue
        if path.name in (*REPORT_NAMES, *CSV_NAMES):
            if path.parent != folder:
                found.not_shown[name] = "a generated report"
        elif path.suffix not in (".json", ".jsonl"):
            found.not_shown[name] = "not a .json or .jsonl file"
        elif holds_rows(path):
            if line := torn_line(path):
                found.not_shown[f"{name}, line {line}"] = "an incomplete last row"
        elif isinstance(summary := _summarise(name, path), SavedOutput):
            found.saved.append(summary)
        else:
            found.not_shown[name] = summary
    return found


def violations_text(violations: Iterable[Document]) -> str:
    """Counts by guarantee, such as "2 violations of P9"; empty if there are none."""
    counts = Counter(each["promise"] for each in violations)
    return ", ".join(f"{counted(n, 'violation')} of {name}" for name, n in counts.items())


def _summarise(name: str, path: Path) -> SavedOutput | str:
    """The file's summary, or the reason why it has none."""
    documents = _documents(path)
    if not documents:
        return "empty"
    keys = set(documents[0]) if isinstance(documents[0], dict) else set()
    if keys >= {"version", "scenario", "deeds"}:
        return "a saved case, for `hive simulate replay`"
    for required, command, describe in _KINDS:
        if keys >= required:
            try:
                return SavedOutput(name, command, *describe(documents))
            except DAMAGE as error:
                said = f"{path}: the output of `{command}` has a missing or invalid field: {error}"
                raise ConfigError(said, hint=DAMAGE_HINT) from error
    return "not a known result format"


def _documents(path: Path) -> list[Any]:
    content = path.read_bytes()
    documents = []
    for before, text in enumerate(content.splitlines() if path.suffix == ".jsonl" else [content]):
        try:
            documents += [json.loads(text)] if text.strip() else []
        except ValueError as error:
            line = before + getattr(error, "lineno", 1)
            raise ConfigError(f"{path}, line {line}: not valid JSON", hint=DAMAGE_HINT) from None
    return documents


def _run(documents: Sequence[Document]) -> tuple[str, str]:
    (run,) = documents
    checked = sum(bool(count) for count in run["checked"].values())
    result = (
        f"Scenario {run['scenario']}, seed {run['seed']}: {counted(checked, 'guarantee')} checked "
        f"in {run['virtual_us'] / 1e6:,.0f} virtual seconds."
    )
    if sample := sample_text(run.get("shape", {})):
        result += f" {sample}"
    for label, text in text_rows(run.get("measurements", {})):
        result += f" {label.strip().capitalize()}: {text}."
    return _with_coverage(run, result, [violations_text(run["violations"])])


def _runs(documents: Sequence[Document]) -> tuple[str, str]:
    """The outputs of several seeds, listed under `runs`."""
    (saved,) = documents
    results, failures = zip(*(_run([run]) for run in saved["runs"]), strict=True)
    return " ".join(results), "; ".join(filter(None, failures))


def _sweep(documents: Sequence[Document]) -> tuple[str, str]:
    (sweep,) = documents
    classes = counted(sweep["fault_classes"], "fault class", "fault classes")
    result = f"{counted(sweep['rows'], 'run')} with {classes}."
    if times := sweep["converged_s"]:
        result += (
            f" Converged after {number(times['p50'])} s (p50), {number(times['max'])} s (max)."
        )
    if not sweep["is_whole"]:
        result += " Interrupted."
    failures = [counted(len(sweep["findings"]), "failed run")] if sweep["findings"] else []
    return _with_coverage(sweep, result, failures)


def _with_coverage(saved: Document, result: str, failures: Sequence[str]) -> tuple[str, str]:
    """Adds what was never exercised, which is a failure only under `--require-coverage`."""
    if missed := ", ".join(saved.get("never_exercised", ())):
        if saved.get("require_coverage"):
            failures = [*failures, f"never exercised {missed}"]
        else:
            result += f" Never exercised: {missed}."
    return result, "; ".join(filter(None, failures))


def _levels(documents: Sequence[Document]) -> tuple[str, str]:
    (saved,) = documents
    medians = (
        f"{level} {number(saved[level]['delivery']['p50_ms'])} ms"
        for level in ("real", "peers", "fleet")
    )
    return f"Delivery to all holders (p50): {', '.join(medians)}.", ""


def _benchmark(documents: Sequence[Document]) -> tuple[str, str]:
    missed = sum(not each["goal_met"] for each in documents)
    runs = counted(len(documents), "run")
    result = f"{runs} of a benchmark. The figures are in the file."
    return result, f"goal missed in {missed} of {runs}" if missed else ""


def _failover(documents: Sequence[Document]) -> tuple[str, str]:
    pauses_s = [pause for run in documents for pause in (*run["killed_s"], *run["frozen_s"])]
    lost_count = sum(run["lost_count"] for run in documents)
    result = f"{counted(len(pauses_s), 'failover')}; writes resumed within {max(pauses_s):.1f} s."
    return result, f"{counted(lost_count, 'write')} lost" if lost_count else ""


def _watch_cost(documents: Sequence[Document]) -> tuple[str, str]:
    streams = counted(documents[0]["stream_count"], "stream")
    return f"The cost of {streams}. The figures are in the file.", ""


def _among_memories(documents: Sequence[Document]) -> tuple[str, str]:
    count = documents[0]["memory_count"]
    return f"A measurement among {count:,} memories. The figures are in the file.", ""


_KINDS: Final[tuple[tuple[set[str], str, Callable[[Sequence[Document]], tuple[str, str]]], ...]] = (
    ({"scenario", "seed", "violations"}, "hive simulate run", _run),
    ({"rows", "findings"}, "hive simulate sweep", _sweep),
    ({"real", "peers", "fleet"}, "pytest tests/network/test_levels.py", _levels),
    ({"goal_met"}, "hive bench", _benchmark),
    ({"stream_count", "topic_count"}, "python tests/measurements/watch_cost.py", _watch_cost),
    ({"stream_count", "missed_count"}, "python tests/measurements/resume_cost.py", _watch_cost),
    ({"memory_count", "share_cpu_s"}, "python tests/measurements/project_cost.py", _among_memories),
    (
        {"memory_count", "repository_count"},
        "python tests/measurements/real_prompts.py",
        _among_memories,
    ),
    (
        {"memory_count", "task_count"},
        "python tests/measurements/prompt_quality.py",
        _among_memories,
    ),
    ({"killed_s", "frozen_s"}, "python -m tests.measurements.pool_failover", _failover),
    ({"runs"}, "hive simulate run", _runs),
)
"""The keys that identify each command's output."""
