"""Options shared by the `hive simulate` commands, and lazy loading of the simulator."""

from __future__ import annotations

import json
from collections.abc import Sequence
from importlib import import_module
from itertools import product
from pathlib import Path
from typing import Any, Final

import click

from hive.decoding import decode_text
from hive.errors import ConfigError

from ..common.flags import typed_flags, warn
from ..common.progress import duration_text
from ..common.session import Session

SEED_END: Final = 1 << 64
"""Simulation seeds have 64 bits."""
_ROOT: Final = (__package__ or "").removesuffix("cli.simulation")


def module(name: str) -> Any:
    """A module of the simulations, which only these commands load."""
    return import_module(f"{_ROOT}simulations.{name}")


def rows_file(folder: Path | None, rows: Path | None) -> Path | None:
    """The file for `--to` or `--rows`. Fails before a long run if it could not save its result."""
    if folder is not None:
        if rows is not None:
            raise click.UsageError("--to saves the rows as DIR/sweep.jsonl, so leave out --rows")
        rows = folder / "sweep.jsonl"
        module("sweeps.report.document").require_readable(folder)
    if rows is not None:
        module("engine.runs.rows").drop_torn_line(rows)
    return rows


def read_case(case_file: Path) -> Any:
    try:
        text = decode_text(case_file.read_bytes())
    except OSError, UnicodeDecodeError:
        hint = "`hive simulate run --case FILE` writes one"
        raise ConfigError(f"{case_file}, line 1: not a case file", hint=hint) from None
    return module("sweeps.trial").parse_case(text)


def expect_case(path: Path) -> None:
    """Raises `ConfigError` if saving a case would overwrite a file that is not a case."""
    content = path.read_bytes() if path.is_file() else b""
    if not content.strip():
        return
    try:
        held = json.loads(content)
    except ValueError:
        held = None
    if not isinstance(held, dict) or not held.keys() >= {"version", "scenario", "faults"}:
        raise ConfigError(f"{path} exists and is not a case file", hint="choose another name")


def at_most(session: Session, flag: str, value: int, limit_flag: str, limit: int) -> int:
    """The smaller of two options' values, with a note if that overrides what the user typed."""
    if value > limit and typed_flags(flag):
        session.say(f"Note: {flag} {value} exceeds {limit_flag}, so it acts as {flag} {limit}.")
    return min(value, limit)


def say_estimate(session: Session, estimate: Any) -> None:
    """Prints an `Estimate` of `sweeps.estimates`, if the simulation will be long."""
    if (elapsed_s := estimate.elapsed_s()) is not None:
        session.say(_estimate_text(estimate, elapsed_s))


def emit_estimate(session: Session, estimate: Any) -> None:
    """Prints an `Estimate` as the command's result."""
    elapsed_s, room = estimate.seconds_here(), module("sweeps.capacity").memory_bytes()
    data = {
        "elapsed_s": round(elapsed_s, 1),
        "memory_bytes": estimate.memory_bytes,
        "worker_count": estimate.worker_count,
        "machine_memory_bytes": room,
    }
    text = _estimate_text(estimate, elapsed_s)
    if estimate.memory_bytes > room:
        text += f" This machine has only {room / 1e9:,.1f} GB."
    session.emit(data, text)


def _estimate_text(estimate: Any, elapsed_s: float) -> str:
    gigabytes = max(estimate.memory_bytes / 1e9, 0.1)
    cores = f" on {estimate.worker_count} free cores" * (estimate.worker_count > 1)
    time = duration_text(float(f"{elapsed_s:.2g}"))
    return f"Estimate: about {time}{cores}, and {gigabytes:,.1f} GB of memory."


def warn_of_settings(scenario: str, grid: Sequence[tuple[str, tuple[str, ...]]]) -> None:
    """Warns of settings that have no effect, or that make the figures misleading."""
    parser, keys = module("sweeps.scenario"), [key for key, _ in grid]
    base, cells = parser.load(scenario), product(*(values for _, values in grid))
    chosen = [parser.with_settings(base, dict(zip(keys, cell, strict=True))) for cell in cells]
    try:
        parser.require_effect(keys, chosen)
    except ConfigError as error:
        warn(f"{error}; {error.hint}")
    warnings_of = module("sweeps.plausibility").warnings_of
    for warning in dict.fromkeys(text for each in chosen for text in warnings_of(each)):
        warn(warning)


seed_option: Final = click.option(
    "--seed",
    type=click.IntRange(0, SEED_END - 1),
    default=0,
    show_default=True,
    help="Random seed.",
)
estimate_option: Final = click.option(
    "--estimate",
    "only_estimate",
    is_flag=True,
    help="Print only the estimated time and memory, and run nothing.",
)
workers_option: Final = click.option(
    "--workers",
    type=click.IntRange(min=1),
    default=2,
    show_default=True,
    help="Number of worker processes.",
)
folder_option: Final = click.option(
    "--to",
    "folder",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Save the results here, and write their report with CSV files and plots.",
)
set_option: Final = click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE[,VALUE…]",
    help="Override a scenario setting, such as loss=0.01 or faults.crash=1.",
)
require_coverage_option: Final = click.option(
    "--require-coverage",
    is_flag=True,
    help="Also exit 1 if something that the scenario is meant to exercise was never exercised.",
)
