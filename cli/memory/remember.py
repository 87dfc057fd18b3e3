"""`hive remember`, `hive update` and `hive wait`."""

from __future__ import annotations

from typing import Any, Final

import click

from ..common.command import command
from ..common.flags import warn
from ..common.inputs import (
    DELTA_ID,
    NAMESPACE,
    SOURCE_BYTES_MAX,
    Seconds,
    checked_label,
    checked_tags,
    read_text,
)
from ..common.output import counted, facts
from ..common.session import Session
from .options import (
    acting_agent,
    check_locally_option,
    field_options,
    given,
    queue_option,
    scope_option,
)

_CLEARED: Final[dict[str, dict[str, Any]]] = {
    "tags": {"tags": []},
    "expiry": {"expires_at_ms": 0},
    "confidence": {"confidence": None},
    "validity": {"valid_from_ms": 0, "valid_until_ms": 0},
}
"""The fields that no option value can empty."""

_durability = click.option(
    "--durability",
    metavar="CLASS",
    help="Meet this class as well as the policy's: local, quorum:W, regions:R or audit.",
)
_timeout = click.option(
    "--timeout",
    "timeout_s",
    type=Seconds(1, 240),
    metavar="SECONDS",
    help="How long to wait for durability (10 unless given).",
)


@command("remember", example='hive remember "The pump was replaced in May" --tag maintenance')
@click.argument("text")
@click.option(
    "-n",
    "--namespace",
    type=NAMESPACE,
    help="The namespace to write to.  [default: the home's namespace]",
)
@scope_option
@acting_agent
@click.option("-k", "--key", help="Any string. The memory replaces the one that has this key.")
@click.option("--if-absent", is_flag=True, help="Fail if the key already has a memory.")
@click.option("--if-version", type=DELTA_ID, help="Fail unless this is the key's current version.")
@check_locally_option
@click.option("--unindexed", is_flag=True, help="Keep it out of recall and search.")
@click.option("--verbatim", is_flag=True, help="Keep the text exactly, even if it is empty.")
@field_options
@click.option(
    "--parent",
    "parents",
    type=DELTA_ID,
    multiple=True,
    help="The id of a memory that this one is derived from.",
)
@click.option(
    "--once",
    is_flag=True,
    help="Make retries idempotent: return the existing id if this agent recently wrote the same "
    "memory.",
)
@_durability
@_timeout
@queue_option
def remember(session: Session, text: str, **options: Any) -> None:
    """Store a signed memory and print its id.

    The memory is on disk when the command returns. TEXT is limited to 64 KiB; use `-` to read it
    from stdin.
    """
    hidden = {"indexed": False} if options.pop("unindexed", False) else {}
    text = read_text(text, verbatim=options.get("verbatim", False))
    done = session.call("remember", **_checked(options), **hidden, text=text)
    _emit_written(session, done)


@command("update", example='hive update 3f9a1c77 "The pump was replaced in June" --priority 8')
@click.argument("id", type=DELTA_ID)
@click.argument("text", required=False)
@acting_agent
@field_options
@click.option(
    "--clear", "cleared", type=click.Choice(list(_CLEARED)), multiple=True, help="Remove a field."
)
@click.option("--if-current", is_flag=True, help="Fail if ID is no longer the current version.")
@check_locally_option
@queue_option
def update(session: Session, text: str | None, cleared: tuple[str, ...], **options: Any) -> None:
    """Write a new version of a memory and print its id.

    Fields that you leave out keep their values; `--tag` replaces all tags. TEXT `-` reads stdin.
    Earlier versions remain visible in `hive history`.
    """
    changes = {name: value for each in cleared for name, value in _CLEARED[each].items()}
    typed = _checked(options)
    for each in cleared:
        if _CLEARED[each].keys() <= typed.keys():
            warn(f"--clear {each} has no effect when a new value is given")
    changes |= typed | ({} if text is None else {"text": read_text(text)})
    done = session.call("update", **changes)
    _emit_written(session, done)
    if done["supersedes"] is None and not session.is_json:
        session.say("Nothing was changed: the memory already has these values.")


@command("wait", example="hive wait 3f9a1c77 --timeout 60 --json")
@click.argument("ids", type=DELTA_ID, nargs=-1, required=True)
@acting_agent
@_durability
@_timeout
def wait(session: Session, ids: tuple[str, ...], **options: Any) -> None:
    """Wait until stored writes meet their durability class.

    With --json the output carries signed storage receipts, which `hive verify` checks offline. The
    exit code is 7 if the time runs out.
    """
    done = session.call("wait_durable", ids=list(ids), **given(options))
    from .verify_report import copy_rows

    verdict = f"Confirmed {counted(len(done['ids']), 'write')} as durable."
    session.emit(done, f"{verdict}\n{facts(copy_rows(done['durability']))}".rstrip())


def _emit_written(session: Session, done: dict[str, Any]) -> None:
    session.emit(done, done["id"])
    session.say_expiry(done)


def _checked(options: dict[str, Any]) -> dict[str, Any]:
    """Validates the options given, to report common mistakes before the store is opened."""
    start, end = options["valid_from_ms"], options["valid_until_ms"]
    if isinstance(start, int) and isinstance(end, int) and 0 < end <= start:
        raise click.BadParameter("it expires before it becomes valid", param_hint="--valid-until")
    checked_label(options["source"] or "", "the source", SOURCE_BYTES_MAX)
    checked_tags(options["tags"])
    return given(options)
