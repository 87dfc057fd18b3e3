"""`hive simulate kernel`: compiled equivalents of the state machines, for very large runs."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, TypeVar

import click

from ..common.command import command, group
from ..common.flags import warn_ignored
from ..common.output import FAILED
from ..common.session import Session
from .options import (
    at_most,
    cell_option,
    expect_rows,
    module,
    rows_option,
    say_estimate,
    seed_option,
    workers_option,
)

MILLION: Final = 1_000_000

Handler = TypeVar("Handler", bound=Callable[..., Any])

_LOSS: Final = click.option(
    "--loss",
    type=click.FloatRange(0, 1),
    default=0.0,
    show_default=True,
    help="Message loss probability.",
)
_BESIDE_REAL: Final = click.option(
    "--beside-real", is_flag=True, help="Also run the production state machines and compare."
)


def _one_in(name: str, usual: int, what: str) -> Callable[[Handler], Handler]:
    """An option that gives a fault to one member in N."""
    kind = click.IntRange(min=0)
    return click.option(name, type=kind, default=usual, show_default=True, metavar="N", help=what)


@group("kernel", example="hive simulate kernel membership --peers 1000000")
def kernel() -> None:
    """Run a compiled kernel that reproduces a production state machine's history exactly.

    This needs the `[kernels]` extra, and the first run compiles for a minute or two. The exit code
    is 1 if the histories differ or the run exceeds the kernel's limits.
    """


def _end(session: Session, report: Any, rows: Path | None) -> None:
    """Prints the result and appends it to `rows`."""
    row = report.as_row()
    if rows is not None:
        module("engine.runs.rows").keep_row(rows, row)
    session.emit(row, report.text())
    if not report.is_equal:
        click.get_current_context().exit(FAILED)


@command("membership", example="hive simulate kernel membership --peers 1000000", has_home=False)
@click.option(
    "--peers",
    type=click.IntRange(min=2),
    default=10_000,
    show_default=True,
    help="Number of peers.",
)
@click.option(
    "--seconds",
    type=click.IntRange(1, 1_800),
    default=60,
    show_default=True,
    help="Virtual time to simulate.",
)
@cell_option
@_LOSS
@_one_in("--crash-every", 125, "Crash one member in N in each cell; 0 disables this.")
@_one_in("--slow-every", 0, "Pause one member in N intermittently; 0 disables this.")
@_one_in(
    "--half-connected-every", 0, "Drop half the packets sent by one member in N; 0 disables this."
)
@_one_in(
    "--liar-every", 0, "Make one member in N falsely accuse live members in turn; 0 disables this."
)
@seed_option
@workers_option
@_BESIDE_REAL
@rows_option
def membership(
    session: Session,
    peers: int,
    seconds: int,
    cell: int,
    loss: float,
    crash_every: int,
    slow_every: int,
    half_connected_every: int,
    liar_every: int,
    seed: int,
    workers: int,
    beside_real: bool,
    rows: Path | None,
) -> None:
    """Run the membership kernel under packet loss, crashes, pauses and false accusations.

    Cells start converged and are isolated from each other.
    """
    cell = at_most(session, "--cell", cell, "--peers", peers)
    for flag, every in (
        ("--crash-every", crash_every),
        ("--slow-every", slow_every),
        ("--half-connected-every", half_connected_every),
        ("--liar-every", liar_every),
    ):
        if every > cell:
            warn_ignored(f"above the cell size of {cell}, because it counts within a cell", flag)
    expect_rows(rows)
    config = module("peers.components.membership_trace").SettledConfig(
        peer_count=peers,
        cell_size=cell,
        loss_ppm=round(loss * MILLION),
        crash_every=crash_every,
        slow_every=slow_every,
        half_connected_every=half_connected_every,
        liar_every=liar_every,
    )
    runs = module("sweeps.experiments.membership_kernel")
    estimate_of = module("sweeps.estimates").estimate_of_kernel
    say_estimate(session, estimate_of(peers * seconds, workers, is_beside_real=beside_real))
    _end(session, runs.run_twin(config, seed, seconds, workers, is_beside_real=beside_real), rows)


@command(
    "dissemination", example="hive simulate kernel dissemination --peers 100000", has_home=False
)
@click.option(
    "--peers",
    type=click.IntRange(min=10),
    default=1_000,
    show_default=True,
    help="Number of peers.",
)
@click.option(
    "--deltas",
    type=click.IntRange(1, 246),
    default=40,
    show_default=True,
    help="Number of deltas to write.",
)
@click.option(
    "--authors",
    type=click.IntRange(min=1),
    default=20,
    show_default=True,
    help="Number of authors.",
)
@click.option(
    "--at-once",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Number of deltas per burst.",
)
@click.option(
    "--every-ms",
    type=click.IntRange(min=1),
    default=300,
    show_default=True,
    help="Interval between bursts.",
)
@_LOSS
@seed_option
@_BESIDE_REAL
@rows_option
def dissemination(
    session: Session,
    peers: int,
    deltas: int,
    authors: int,
    at_once: int,
    every_ms: int,
    loss: float,
    seed: int,
    beside_real: bool,
    rows: Path | None,
) -> None:
    """Run the dissemination kernel on one cell and compare the results with their goals.

    The cell's views are static. Ten warm-up deltas from the first author build the tree and are not
    counted. `--loss` drops frames, as a full outbox would.
    """
    at_most(session, "--authors", authors, "--deltas", deltas)
    at_most(session, "--at-once", at_once, "--deltas", deltas)
    expect_rows(rows)
    config = module("peers.components.overlay").OverlayConfig(
        peer_count=peers,
        delta_count=deltas,
        author_count=authors,
        at_once=at_once,
        interval_us=1_000 * every_ms,
        loss_ppm=round(loss * MILLION),
    )
    runs = module("sweeps.experiments.dissemination_kernel")
    estimate_of = module("sweeps.estimates").estimate_of_trees
    say_estimate(session, estimate_of(peers, deltas, is_beside_real=beside_real))
    _end(session, runs.run_trees_twin(config, seed, is_beside_real=beside_real), rows)


for _each in (membership, dissemination):
    kernel.add_command(_each)
