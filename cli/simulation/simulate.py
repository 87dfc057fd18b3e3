"""`hive simulate`."""

from __future__ import annotations

from pathlib import Path

import click

from ..common.command import command, group
from ..common.output import FAILED
from ..common.session import Session
from .failures import shrink_to, text_of
from .options import expect_case, read_case
from .reports import compare, measure, report
from .running import fleet, replay, run
from .scenarios import scenarios, template
from .sweep import sweep


@group("simulate", example="hive simulate run two-orgs --seed 7")
def simulate() -> None:
    """Simulate the production peer code under seeded faults and check its guarantees.

    Start with `scenarios` or `template`, then `run` one seed or `sweep` many.
    """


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
    smallest = shrink_to(target, read_case(case_file), seconds)
    session.emit(smallest, text_of(smallest))
    if not smallest["is_whole"]:
        click.get_current_context().exit(FAILED)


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
):
    simulate.add_command(_each)
