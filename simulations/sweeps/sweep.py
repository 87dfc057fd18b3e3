"""Runs many seeds of a scenario over a grid of settings.

Rows are appended to a JSONL file, from which a sweep can resume. Some seeds run twice and must give
the same digest (P14).
"""

from __future__ import annotations

import itertools
import json
import shlex
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from hashlib import sha256
from pathlib import Path
from typing import Any

from hive.errors import ConfigError

from ..engine.runs.dask_pool import DaskPool
from ..engine.runs.pool import Died, Pool
from ..engine.runs.provenance import build, origin
from ..engine.runs.rows import converged_us_of, drop_torn_line
from ..engine.runs.statistics import percentile
from ..nodes.features import FAULTS, LONG_SWEEP_RUN_COUNT, OTHER_FAULTS, missing_pairs
from ..nodes.script import SHARING_VERBS
from ..nodes.templates import shared_in
from ..peers.invariants.guarantees import PROMISES
from .by_setting import SettingSummary
from .capacity import require_room
from .estimates import ESTIMATED_COUNT_MAX, Estimate, estimate_of
from .scenario import Scenario, digest_of, load, with_settings
from .shapes import histograms, with_drawn_shape
from .trial import Case, Outcome, case_of, require_runnable_cells, run, standing

Settings = tuple[tuple[str, str], ...]
Row = dict[str, Any]
Key = tuple[str, int, int]


@dataclass(frozen=True, slots=True)
class Task:
    """One seed with one combination of settings. `turn` is 1 for the run that repeats it.

    `source` is the name or path from which the scenario was loaded. `world` is a hash of the
    scenario, the settings and the build; a saved row is reused only if its `world` matches.
    `version` is such a hash without the settings; only rows of one version share a plot.
    """

    scenario: Scenario
    settings: Settings
    seed: int
    turn: int = 0
    source: str = ""
    world: str = ""
    version: str = ""
    template_folder: Path | None = None
    """Where the workers share the federations of whole nodes that they have enrolled."""

    @property
    def key(self) -> Key:
        """The key that identifies the task's row in a results file."""
        return self.world, self.seed, self.turn

    @property
    def named(self) -> Row:
        """The first fields of the task's row, which are present even if its worker died."""
        return {
            "scenario": self.scenario.name,
            "settings": dict(self.settings),
            "seed": self.seed,
            "turn": self.turn,
            "source": self.source,
            "world": self.world,
            "version": self.version,
        }

    def row_of(self, outcome: Outcome) -> Row:
        return {**self.named, **outcome.to_plain(), "origin": origin()}


Engine = Pool[Task, Row] | DaskPool[Task, Row]


def _text_of(settings: Settings) -> str:
    return ",".join(f"{key}={value}" for key, value in settings)


@dataclass(frozen=True, slots=True, kw_only=True)
class SweepConfig:
    """Which seeds and settings are run, by how many workers."""

    first: int
    end: int
    """The seeds are `range(first, end)`."""
    grid: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """Settings of the scenario and their values; every combination is run."""
    worker_count: int = 2
    """The number of worker processes. More workers than cores bring no gain."""
    twice_every: int = 20
    """One seed in this many is run twice, to check determinism. 0 disables that."""

    def __post_init__(self) -> None:
        if not 0 <= self.first < self.end:
            raise ConfigError("seeds must be a range A:B with A less than B", hint="--seeds 0:100")
        if self.worker_count < 1 or self.twice_every < 0:
            raise ConfigError("a sweep needs a worker")


def tasks_of(name: str, config: SweepConfig) -> list[Task]:
    """Every task of a sweep. Raises `ConfigError` if the scenario is invalid."""
    scenario = load(name)
    keys = [key for key, _ in config.grid]
    version = sha256((digest_of(scenario) + build()).encode()).hexdigest()[:16]
    found = []
    for values in itertools.product(*(values for _, values in config.grid)):
        settings = tuple(zip(keys, values, strict=True))
        cell = with_settings(scenario, dict(settings)) if settings else scenario
        world = sha256((digest_of(cell) + _text_of(settings) + build()).encode()).hexdigest()[:16]
        for seed in range(config.first, config.end):
            found.append(Task(cell, settings, seed, 0, name, world, version))
            if config.twice_every and (seed - config.first) % config.twice_every == 0:
                found.append(Task(cell, settings, seed, 1, name, world, version))
    return found


def require_runnable(tasks: Sequence[Task], worker_count: int) -> None:
    """Raises `ConfigError` for an impossible fault, or if this machine lacks the memory."""
    for task in {task.world: task for task in tasks}.values():
        case = case_of(task.scenario, task.seed)
        require_room(case.scenario, min(worker_count, len(tasks)))


def estimate_of_tasks(tasks: Sequence[Task], worker_count: int) -> Estimate:
    """Each seed may draw another shape, so it estimates a sample and scales that up."""
    for task in {task.world: task for task in tasks}.values():
        require_runnable_cells(task.scenario, task.seed, ())
    step = len(tasks) // ESTIMATED_COUNT_MAX + 1
    sample = [with_drawn_shape(task.scenario, task.seed.to_bytes(8)) for task in tasks[::step]]
    estimate = estimate_of(sample, worker_count)
    return estimate._replace(cpu_s=estimate.cpu_s * step)


def work(task: Task, report: Callable[[float], None] = lambda _: None) -> Row:
    """Runs a task in a worker, and returns its row. `report` gets the share that is done."""
    case, steps = case_of(task.scenario, task.seed), itertools.count(1)
    phases = case.scenario.phases
    step_count = len(case.script) or phases.warm_s + phases.inject_s
    with shared_in(task.template_folder):
        return task.row_of(run(case, on_progress=lambda: report(next(steps) / step_count)))


@dataclass(slots=True)
class Summary:
    """What a sweep found so far."""

    row_count: int = 0
    event_count: int = 0
    cpu_s: float = 0.0
    checked: dict[str, int] = field(default_factory=lambda: dict.fromkeys(PROMISES, 0))
    sometimes: dict[str, int] = field(default_factory=dict)
    faults: dict[str, int] = field(default_factory=dict)
    findings: list[Row] = field(default_factory=list)
    converged_us: list[int] = field(default_factory=list)
    by_setting: dict[Settings, SettingSummary] = field(default_factory=dict)
    shapes: list[dict[str, int]] = field(default_factory=list)
    _digests: dict[tuple[str, str, int], str] = field(default_factory=dict)

    def of_setting(self, settings: Settings) -> SettingSummary:
        """The summary of one combination, which is created on first use."""
        return self.by_setting.setdefault(settings, SettingSummary(dict(settings)))

    def add(self, row: Row) -> None:
        """Counts a row. It is a finding if it violated a guarantee or its worker died."""
        self.row_count += 1
        self.of_setting(tuple(row["settings"].items())).add(row)
        if "died" in row:
            self.findings.append(row)
            return
        self.event_count += row["event_count"]
        self.cpu_s += row["cpu_s"]
        for mine, theirs in (
            (self.checked, row["checked"]),
            (self.sometimes, row["sometimes"]),
            (self.faults, row["faults"]),
        ):
            for name, count in theirs.items():
                mine[name] = mine.get(name, 0) + count
        if (converged_us := converged_us_of(row)) is not None:
            self.converged_us.append(converged_us)
        if row.get("shape") and not row["turn"]:
            self.shapes.append(row["shape"])
        if row["violations"]:
            self.findings.append(row)
        self._compare(row)

    def _compare(self, row: Row) -> None:
        settings = _text_of(tuple(row["settings"].items()))
        key = (row["scenario"], settings, row["seed"])
        other = self._digests.get(key)
        if other is None:
            self._digests[key] = row["digest"]
            return
        self.checked["P14"] += 1
        if other != row["digest"]:
            text = f"histories differ: {other[:16]} and {row['digest'][:16]}"
            broken = {"promise": "P14", "at_us": 0, "node": "", "text": text}
            self.findings.append({**row, "violations": [broken]})

    def unexercised(self, scenario: Scenario) -> list[str]:
        """What the sweep should have reached and did not.

        These are the entries of the scenario's `exercises` and `occurs` that no run reached. A long
        sweep also lists the required pairs, the faults and the steps of sharing that never ran.
        """
        missed = [promise for promise in scenario.exercises if not self.checked[promise]]
        wanted = list(scenario.occurs)
        if self.row_count >= LONG_SWEEP_RUN_COUNT and scenario.clients.has_every_feature:
            missed += missing_pairs(self.sometimes)
            wanted += [
                name for name in (*FAULTS, *OTHER_FAULTS, *SHARING_VERBS) if name not in wanted
            ]
        seen = {**self.faults, **self.sometimes}
        return missed + [situation for situation in wanted if not seen.get(situation)]

    def to_plain(self) -> dict[str, Any]:
        """For JSON."""
        return {
            "rows": self.row_count,
            "findings": self.findings,
            "by_setting": [each.to_plain() for each in self.by_setting.values()],
            "promises": {name: standing(name, self.checked[name]) for name in PROMISES},
            "faults": dict(sorted(self.faults.items())),
            "shapes": histograms(self.shapes),
            "fault_classes": len(self.faults),
            "sometimes": dict(sorted(self.sometimes.items())),
            "converged_s": {
                name: percentile(self.converged_us, share) / 1e6
                for name, share in (("p50", 50), ("p90", 90), ("max", 100))
                if self.converged_us
            },
            "events_per_cpu_s": round(self.event_count / max(self.cpu_s, 1e-9)),
            "cpu_s_per_seed": round(self.cpu_s / max(self.row_count, 1), 3),
        }


class Sweep:
    """One sweep. The file `rows` saves finished runs, so that an interrupted sweep can resume."""

    def __init__(self, tasks: Sequence[Task], rows: Path | None = None) -> None:
        self.summary = Summary()
        self._rows = rows
        self._tasks = {task.key: task for task in tasks}
        for task in tasks:  # in the grid's order, whichever run finishes first
            self.summary.of_setting(task.settings)
        done = {} if rows is None else self._read(rows)
        for row in done.values():
            self.summary.add(row)
        self.waiting = [task for task in tasks if task.key not in done]

    def _read(self, rows: Path) -> dict[Key, Row]:
        """Reads the rows that this sweep has already finished. Rows of other sweeps are ignored."""
        drop_torn_line(rows)
        done = {}
        lines = rows.read_text(encoding="utf-8").splitlines() if rows.exists() else []
        for number, line in enumerate(lines, 1):
            try:
                row = json.loads(line)
                key = _key_of(row)
            except ValueError, KeyError, TypeError, AttributeError:
                hint = "use a file written by `hive simulate sweep --rows`"
                raise ConfigError(f"{rows}, line {number}: not a sweep row", hint=hint) from None
            if key in self._tasks:
                done[key] = row
        return done

    def broken_case(self) -> Case | None:
        """The case of the first violation that a single run can reproduce, or None.

        A run whose links were too slow for its load is left out, because its cause is known.
        """
        for row in self.summary.findings:
            if row.get("measurements", {}).get("congestion", {}).get("is_too_slow"):
                continue
            if any(each["promise"] != "P14" for each in row.get("violations", ())):
                task = self._tasks[_key_of(row)]
                return case_of(task.scenario, task.seed)
        return None

    def run(self, pool: Engine, on_row: Callable[[Row], None] = lambda _: None) -> Summary:
        """Runs the remaining tasks. After an interrupt, finished rows stay in file and summary."""
        if self._rows is not None:
            self._rows.parent.mkdir(parents=True, exist_ok=True)
        try:
            for row in _results(self.waiting, pool):
                if self._rows is not None:
                    with self._rows.open("a", encoding="utf-8") as file:
                        file.write(json.dumps(row) + "\n")
                self.summary.add(row)
                on_row(row)
        finally:
            places = {key: place for place, key in enumerate(self._tasks)}
            self.summary.findings.sort(key=lambda row: places[_key_of(row)])
        return self.summary


def _key_of(row: Row) -> Key:
    return row.get("world", ""), row["seed"], row["turn"]


class SweepProgress:
    """Advances a progress bar by 1 for each run, in parts if its worker reports them."""

    _PARTS = 1_024
    """A power of two, so that the parts add up to exactly 1."""

    def __init__(self, advance: Callable[[float], None]) -> None:
        self._advance = advance
        self._counted: dict[Key, int] = {}

    def progressed(self, task: Task, share: float) -> None:
        """Counts a share of a run. The last part is kept for `finished`."""
        parts = min(int(share * self._PARTS), self._PARTS - 1)
        self._advance((parts - self._counted.get(task.key, 0)) / self._PARTS)
        self._counted[task.key] = parts

    def finished(self, row: Row) -> None:
        """Counts the rest of a run."""
        self._advance(1 - self._counted.pop(_key_of(row), 0) / self._PARTS)


def engine_of(
    name: str,
    worker_count: int,
    scheduler: str = "",
    on_progress: Callable[[Task, float], None] | None = None,
) -> Engine:
    """The executor called `name`: local processes for `pool`, or Dask for `dask`.

    Only local processes call `on_progress`.
    """
    if name == "dask":
        return DaskPool(work, worker_count, scheduler)
    if scheduler:
        raise ConfigError("a scheduler requires the dask engine", hint="--engine dask")
    return Pool(work, worker_count, on_progress)


def _results(tasks: Iterable[Task], pool: Engine) -> Iterator[Row]:
    with tempfile.TemporaryDirectory(prefix="hive-templates-") as folder, pool:
        if isinstance(pool, Pool):  # Dask's workers may be on other machines
            tasks = [replace(task, template_folder=Path(folder)) for task in tasks]
        for task, result in pool.run(tasks):
            yield _death(task, result) if isinstance(result, Died) else result


def _death(task: Task, died: Died[Task]) -> Row:
    return {**task.named, "died": died.exit_code, "cause": died.reason}


def replay_line(source: str, seed: int, settings: Mapping[str, str]) -> str:
    """The shell command that reruns one seed of a scenario."""
    words = ["hive", "simulate", "run", source, "--seed", str(seed)]
    for key, value in settings.items():
        words += ["--set", f"{key}={value}"]
    return shlex.join(words)
