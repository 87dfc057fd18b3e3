"""`hive cut-off`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import click

from hive.client.previews import preview

from ..common.command import command, group
from ..common.flags import refuse_empty
from ..common.inputs import DELTA_ID
from ..common.output import counted, line, quoted, refusal_cause, table
from ..common.session import Session
from ..common.times import moment

TEXT_WIDTH: Final = 60
_PREFIX: Final = click.option(
    "-n", "--prefix", "--namespace", "prefix", help="Only this namespace and its children."
)
_AUTHOR: Final = click.option(
    "--author", help="Only those of this agent, or of this expelled organisation."
)


def _selection(function: Callable[..., None]) -> Callable[..., None]:
    for option in (
        click.option("--dry-run", is_flag=True, help="Show the entries and change nothing."),
        click.option("-a", "--agent", help="The agent that signs.  [default: the home's agent]"),
        click.option("--all", is_flag=True, help="All that your organisation wrote."),
        _AUTHOR,
        _PREFIX,
        click.argument("ids", type=DELTA_ID, nargs=-1),
    ):
        function = option(function)
    return function


@group("cut-off", example="hive cut-off list")
def cut_off() -> None:
    """List, restore or drop what a revocation, a fork or a new policy cut off.

    Such entries are hidden from every answer, as are the edits that a concurrent forget held for
    review. Each node that has them keeps them until somebody drops or forgets them. These commands
    see your organisation's. `list`, `restore` and `drop --local` also see those of expelled
    organisations.
    """


@command("list", example="hive cut-off list --author scribe")
@_PREFIX
@_AUTHOR
@click.option("--restored", is_flag=True, help="Include the entries that were restored.")
@click.option(
    "--count",
    type=click.IntRange(1, 1_000),
    default=100,
    show_default=True,
    help="Entries per page.",
)
@click.option("--cursor", help="Continue where an earlier command stopped.")
def list_(session: Session, **options: Any) -> None:
    """List the cut-off entries that this node keeps, oldest first."""
    found = session.call("cut_off_list", **_given(options))
    session.emit(found, _table(found["entries"]))
    if found["cursor"]:
        session.say(f"There are more: repeat with --cursor {found['cursor']}")
    elif not found["entries"]:
        session.say(
            "This node has no cut-off entries of its organisation left to restore. Nodes that "
            "are out of contact may have some."
        )


@command("restore", example="hive cut-off restore --author scribe --agent librarian")
@_selection
@click.option("--durability", metavar="CLASS", help="Wait for this class, such as quorum:2.")
def restore(session: Session, **options: Any) -> None:
    """Write cut-off entries again under a valid agent's key.

    Give IDS or filters. The re-issues keep their content, creation time, versions and links, and
    the old ids lead to them. An entry is never restored twice. After a compromise, read the entries
    first: a thief may have written them.
    """
    done = session.call("cut_off_restore", **_given(options))
    session.emit(done, _table(done["entries"]))
    for each in done["skipped"]:
        session.say(f"Skipped {each['id'][:12]}: {refusal_cause(each['reason'])}.")
    _conclude(session, done, f"Restored {counted(done['restored_count'], 'entry', 'entries')}.")


@command("drop", example="hive cut-off drop --author scribe --dry-run")
@_selection
@click.option("--local", is_flag=True, help="Only on this node; this needs no agent.")
@click.option("-y", "--yes", is_flag=True, help="Drop by filter without asking.")
def drop(session: Session, yes: bool, **options: Any) -> None:
    """Erase cut-off entries on every node.

    Give IDS or filters. Other versions and re-issues stay; `hive forget` erases those too.
    The bytes leave each node's files with its next erasure pass.
    """
    wanted = _given(options)
    must_ask = not (yes or options["ids"] or options["dry_run"])
    if must_ask:
        done, _ = preview(session.call, "cut_off_drop", **wanted)
    else:
        done = session.call("cut_off_drop", **wanted)
    if must_ask and done["entries"]:
        session.confirm(f"Permanently erase {len(done['entries'])} cut-off entries?")
        signing = {name: wanted[name] for name in ("agent", "local") if name in wanted}
        confirmed = [each["id"] for each in done["entries"]]
        done = session.call("cut_off_drop", ids=confirmed, **signing) | {"more": done["more"]}
    session.emit(done, _table(done["entries"]))
    _conclude(session, done, f"Dropped {len(done['entries'])} entries.")


def _given(options: Mapping[str, Any]) -> dict[str, Any]:
    refuse_empty(options)
    given = {name: value for name, value in options.items() if value}
    return given | ({"ids": list(given["ids"])} if "ids" in given else {})


def _conclude(session: Session, done: Mapping[str, Any], summary: str) -> None:
    session.say("Nothing was changed." if done["dry_run"] else summary)
    if done["more"]:
        session.say("More entries match than one command takes; repeat it for the rest.")


def _table(entries: Sequence[Mapping[str, Any]]) -> str:
    rows = [
        (
            each["id"][:12],
            each["kind"],
            each["namespace"],
            _author(each),
            each["cause"],
            moment(each["kept_until_ms"]) if each["kept_until_ms"] else "-",
            (each["restored_as"] or "-")[:12],
            line(each["text"] or _targets(each["body"]), TEXT_WIDTH),
        )
        for each in entries
    ]
    heading = ("id", "kind", "namespace", "author", "cause", "kept until", "restored as", "text")
    return table([heading, *rows]) if rows else ""


def _author(entry: Mapping[str, Any]) -> str:
    org = entry.get("expelled_org")
    return quoted(entry["author_name"]) + (f" of {quoted(org)} (expelled)" if org else "")


def _targets(body: Mapping[str, Any]) -> str:
    """What a forget, which has no text, would erase."""
    return " ".join(id[:12] for id in body.get("targets", ()))


for _subcommand in (list_, restore, drop):
    cut_off.add_command(_subcommand)
