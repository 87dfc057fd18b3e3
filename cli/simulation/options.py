"""Options shared by the `hive simulate` commands, and lazy loading of the simulator."""

from __future__ import annotations

import json
from collections.abc import Sequence
from importlib import import_module
from itertools import product
from pathlib import Path
from typing import Any, Final

import click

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


def expect_rows(path: Path | None) -> None:
    """Raises `ConfigError` before a long run if its result cannot be appended to this file."""
    if path is not None:
        module("engine.runs.rows").drop_torn_line(path)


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
        gigabytes = max(estimate.memory_bytes / 1e9, 0.1)
        cores = f" on {estimate.worker_count} free cores" * (estimate.worker_count > 1)
        time = duration_text(float(f"{elapsed_s:.2g}"))
        session.say(f"Estimate: about {time}{cores}, and {gigabytes:,.1f} GB of memory.")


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
cell_option: Final = click.option(
    "--cell", type=click.IntRange(2, 512), default=125, show_default=True, help="Peers per cell."
)
workers_option: Final = click.option(
    "--workers",
    type=click.IntRange(min=1),
    default=2,
    show_default=True,
    help="Number of worker processes.",
)
rows_option: Final = click.option(
    "--rows",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Append the run as a line of JSON, for `report`.",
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
