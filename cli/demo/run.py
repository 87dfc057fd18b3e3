"""Runs the demo's steps in order and cleans up."""

from __future__ import annotations

import shlex
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import click

from hive.errors import HiveError, StateError
from hive.testbed.federation import Federation

from ..common.interrupts import interruptible
from ..common.output import as_json, plain
from . import (
    attacking,
    boundaries,
    crashing,
    evidence,
    forgetting,
    joining,
    policy,
    recalling,
    spreading,
    tasks,
)
from .corpus import texts
from .stage import Stage
from .summary import as_data, as_text

TEXT_COUNT: Final = 3_000
NEXT_STEPS: Final = """
Next, with `hive` on your PATH (after the README's installation: source .venv/bin/activate):
  hive init                                         # a memory of your own
  hive remember "Pump seven was replaced in May"
  hive recall "when was pump seven replaced?"
  hive demo --keep federation                       # this federation, left running"""


def run(keep: Path | None, json: bool) -> int:
    """Runs the demo. Returns 0 if every check passed, and 1 otherwise.

    A missed performance goal is reported but is not a failure, because the machine may be busy.
    """
    stage = Stage()
    failure = ""
    with _folder(keep) as folder:
        federation = Federation(folder)
        is_kept = False
        try:
            with interruptible():
                _play(stage, federation)
            is_kept = keep is not None
        except HiveError as error:
            failure = plain(str(error))
            stage.console.print(f"\n   [bold red]✗[/] {stage.act_name}: ", end="")
            stage.console.print(failure, markup=False, soft_wrap=True)
            if error.hint:
                stage.say(error.hint)
        finally:
            if is_kept:
                for member in federation:
                    member.release()
            else:
                federation.stop()
    click.echo(as_json(as_data(stage, failure)) if json else as_text(stage, failure))
    if not failure:
        stage.console.print("\nThe demo showed:")
        for title in stage.titles:
            stage.console.print(f"  - {title}", markup=False, soft_wrap=True)
    if is_kept:
        _print_usage(stage, federation)
    elif not failure:
        stage.console.print(NEXT_STEPS, markup=False, soft_wrap=True)
    return 1 if failure else 0


def _play(stage: Stage, federation: Federation) -> None:
    with stage.busy("reading the docstrings of the standard library"):
        corpus = texts(TEXT_COUNT)
    joining.play(stage, federation)
    written = spreading.play(stage, federation, corpus)
    recalling.play(stage, federation, written)
    attacking.play(stage, federation)
    own = [memory for memory in written if memory.org == "acme"]
    crashing.play(stage, federation, own[0].id)
    forgetting.play(stage, federation, own[1])
    boundaries.play(stage, federation)
    evidence.play(stage, federation)
    policy.play(stage, federation)
    tasks.play(stage, federation)


# The working directory.


@contextmanager
def _folder(keep: Path | None) -> Iterator[Path]:
    """Yields the `--keep` directory, or a temporary one."""
    if keep is None:
        with tempfile.TemporaryDirectory(prefix="hive-demo-") as name:
            yield Path(name)
        return
    if keep.exists() and any(keep.iterdir()):
        raise StateError(f"{keep} is not empty", hint="choose a new directory for the federation")
    keep.mkdir(mode=0o700, parents=True, exist_ok=True)
    yield keep.absolute()


def _print_usage(stage: Stage, federation: Federation) -> None:
    homes = {member.name: shlex.quote(str(member.home)) for member in federation}
    pumps = "--namespace commons/pumps"
    stage.console.print("\nThe federation is still running. Try:")
    for line in (
        f"hive status --home {homes['bell-1']}",
        f"hive peers --home {homes['bell-1']}",
        f'hive remember "Pump seven was replaced in May" {pumps} --home {homes["acme-1"]}',
        f'hive recall "when was pump seven replaced?" {pumps} --home {homes["corp-1"]}',
    ):
        stage.console.print(f"  {line}", markup=False, soft_wrap=True)
    stage.console.print("Stop it:")
    line = f'  for home in {" ".join(homes.values())}; do hive down --home "$home"; done'
    stage.console.print(line, markup=False, soft_wrap=True)
