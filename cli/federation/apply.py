"""`hive apply`."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from hive.errors import ConfigError, TransportError

from ..common.command import command
from ..common.flags import refuse_flags, warn
from ..common.given_settings import SET, check_settings, parse_settings
from ..common.inputs import ADDRESS, NamedPath, Seconds
from ..common.new_node import ADVERTISE
from ..common.output import OK, REFUSED, WAITING, WORK_FOUND, Failure
from ..common.session import Session

if TYPE_CHECKING:
    from hive.apply.desired import Desired
    from hive.apply.runner import Outcome, Runner

PAUSE_S_MIN: Final = 0.5
PAUSE_S_MAX: Final = 5.0
_FOR_FILES: Final = ("--dry-run", "--accept", "--allow", "--secrets", "--wait", "--up", "--set")
_FOR_JOINING: Final = ("--listen", "--advertise", "--proxy")


@command("apply", example="hive apply federation.toml --dry-run")
@click.argument("files", type=NamedPath(path_type=Path, dir_okay=False), nargs=-1)
@click.option("--dry-run", is_flag=True, help="Show the plan and the digest, and change nothing.")
@click.option("--accept", metavar="DIGEST", help="Accept the files if they have this digest.")
@click.option(
    "--allow",
    "allowed",
    metavar="CODE",
    multiple=True,
    help="Allow a step that the plan marks as guarded, by the code that it shows (repeatable).",
)
@click.option(
    "--secrets",
    type=NamedPath(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write new node invites and tokens to this folder.",
)
@click.option(
    "--wait",
    "wait_s",
    type=Seconds(0, 7 * 86_400),
    default=0,
    metavar="DURATION",
    help="Keep applying until everything holds, for at most this long, such as 10m.",
)
@click.option("--up", "is_up", is_flag=True, help="Start the node in the background if it is down.")
@click.option("--print", "is_print", is_flag=True, help="Print the present state as a file.")
@click.option(
    "--listen",
    type=ADDRESS,
    help="When joining: the address to listen on.  [default: from the member's address]",
)
@ADVERTISE
@click.option("--proxy", default="", metavar="URL", help="When joining: an HTTP proxy.")
@SET
def apply(
    session: Session,
    files: tuple[Path, ...],
    dry_run: bool,
    accept: str | None,
    allowed: tuple[str, ...],
    secrets: Path | None,
    wait_s: float,
    is_up: bool,
    is_print: bool,
    listen: str | None,
    advertise: str,
    proxy: str,
    assignments: tuple[str, ...],
) -> None:
    """Bring this organisation to what a set-up file says.

    FILES are the federation's shared file and, optionally, a private one with your nodes and
    agents. Each organisation runs this on its first node, in any order and as often as it likes.

    It signs nothing until you confirm the plan, or pass --accept with the digest that --dry-run
    shows. It never expels or revokes, and leaves alone what the file does not list.

    The exit code is 0 if everything holds, 3 if it needs your decision, 8 if it waits for others,
    and 9 if a dry run found work.
    """
    if is_print:
        refuse_flags("with --print", *_FOR_FILES, *_FOR_JOINING)
        if files:
            raise click.UsageError("--print takes no file: redirect its output")
        _print_state(session)
        return
    if not files:
        raise click.UsageError("Missing argument 'FILES'.")
    if dry_run:
        refuse_flags("with --dry-run", "--wait")
    from hive.apply.joining import Addresses
    from hive.apply.reading import read_files
    from hive.apply.runner import Options, Runner
    from hive.apply.steps import Status, Step
    from hive.node.home import Home

    from .apply_machine import LocalMachine
    from .apply_text import report

    desired = read_files(files)
    _require_digest(desired, accept)
    settings = parse_settings(assignments, with_options=("name", "agent"))
    check_settings(session, settings, is_up=is_up)
    codes = [code.strip().lower() for code in allowed]
    options = Options(allowed=codes, secrets=secrets, starts_node=is_up)
    with LocalMachine(
        session, Addresses(listen or "", advertise, proxy), settings, is_up=is_up
    ) as machine:
        runner = Runner(
            Home(session.home),
            desired,
            machine,
            options,
            lambda outcome: accept is not None or _confirm(session, desired, outcome),
        )
        outcome = runner.preview() if dry_run else _run(session, runner, wait_s)
        if not dry_run and (outcome.is_accepted or outcome.is_complete) and machine.save_settings():
            outcome.done.append(Step("settings", Status.READY, "write them to config.toml"))
    for code in set(codes) - {step.code for step in (*outcome.steps, *outcome.done)}:
        warn(f"no step has the code {code}")
    report(session, desired, outcome, is_dry_run=dry_run)
    if outcome.errors:
        raise Failure(outcome.errors[0])
    if exit_code := _exit_code(outcome, is_dry_run=dry_run):
        raise click.exceptions.Exit(exit_code)


def _require_digest(desired: Desired, accept: str | None) -> None:
    from hive.errors import NotPermitted
    from hive.federation.requests import is_same_fingerprint

    if accept is not None and not is_same_fingerprint(desired.digest, accept):
        raise NotPermitted(
            "the files do not have the accepted digest; nothing was signed",
            hint="they or their policies have changed: review them, and see --dry-run",
        )


def _confirm(session: Session, desired: Desired, outcome: Outcome) -> bool:
    from .apply_text import describe_file, describe_plan

    if outcome.is_complete or not session.can_ask:
        return False
    session.say(f"{describe_file(desired)}\n\n{describe_plan(desired, outcome)}\n")
    question = "Have you compared the new ids over another channel, and do you accept this file?"
    return click.confirm(question, err=True)


def _run(session: Session, runner: Runner, wait_s: float) -> Outcome:
    """Repeats rounds until only the operator can help, or the time is up."""
    from hive.apply.steps import Status

    from .apply_text import describe_progress

    deadline = _now_s() + wait_s
    pause_s = PAUSE_S_MIN
    shown = ""
    while True:
        try:
            outcome = runner.run_round()
        except TransportError:  # the node stopped during the round
            if _now_s() >= deadline:
                raise
            time.sleep(PAUSE_S_MIN)
            continue
        is_stuck = outcome.has(Status.GUARDED, Status.MANUAL) and not outcome.waiting_for
        is_refused = any(isinstance(error, ConfigError) for error in outcome.errors)
        left_s = deadline - _now_s()
        if outcome.is_complete or not outcome.is_accepted or is_stuck or is_refused or left_s <= 0:
            return outcome
        if (progress := describe_progress(outcome)) != shown:
            session.say(shown := progress)
            pause_s = PAUSE_S_MIN
        time.sleep(min(pause_s, left_s))
        pause_s = min(pause_s * 1.5, PAUSE_S_MAX)


def _now_s() -> float:
    from hive.node import clocks

    return clocks.read().monotonic_us / 1e6


def _exit_code(outcome: Outcome, *, is_dry_run: bool) -> int:
    from hive.apply.steps import Status

    if outcome.is_complete:
        return OK
    if is_dry_run and outcome.has(Status.READY, Status.GUARDED):
        return WORK_FOUND
    if outcome.has(Status.GUARDED, Status.MANUAL) or not (is_dry_run or outcome.is_accepted):
        return REFUSED
    return WAITING


def _print_state(session: Session) -> None:
    from hive.apply import record
    from hive.apply.observed import observe
    from hive.apply.printing import as_file
    from hive.node.home import Home

    from .apply_machine import own_address

    settings = Home(session.home).settings()
    with session.client() as client:
        observed = observe(client.call, None, settings.agent)
    accepted = record.load(session.home, settings.federation).versions.get("shared")
    revision = accepted.revision + 1 if accepted else 1
    text = as_file(observed, revision, own_address(settings))
    session.emit({"revision": revision, "file": text}, text)
