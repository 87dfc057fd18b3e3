"""`hive governance`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import click

from ..common.command import command, group
from ..common.flags import warn_ignored
from ..common.inputs import NEW_FILE, OLD_FILE
from ..common.output import counted, facts, table, unbroken
from ..common.session import Session
from ..common.times import moment
from .found import FOUNDER, OUTPUT

_DISABLED = "Governance is not enabled. See `hive governance enable --help`."
_ACTIONS = {
    "aggregate-charge": "charged a privacy budget",
    "anchor": "recorded its new writes",
    "anchor-root": "recorded its new writes",
    "charter": "applied a charter",
    "close": "made the past final",
    "close-roots": "made the past final",
    "members": "updated the list of nodes",
    "policy-activate": "activated a policy",
    "policy-complete": "completed an approved action",
    "policy-confirm": "confirmed a policy",
    "policy-confirm-heads": "confirmed a policy",
    "policy-propose": "proposed an action",
    "policy-vote": "voted on an action",
    "policy-withdraw": "withdrew an action",
    "upgrade": "upgraded the formats",
    "voter-key": "registered its voting key",
}
"""What the sender of each usual kind of log command did."""
_YES = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
_CHARTER_OPTIONS = (
    click.option(
        "--voter",
        "voters",
        metavar="NODE",
        multiple=True,
        help="A voter, as NAME, ORG/NAME or id (repeatable). List all of them.",
    ),
    click.option(
        "--faults",
        type=click.IntRange(0, 15),
        help="How many lying voters to tolerate; N of them need at least 3N + 1 voters.",
    ),
    click.option(
        "--issuer",
        "issuers",
        metavar="ORG",
        multiple=True,
        help="Take freshness statements from this organisation, not the founders (repeatable).",
    ),
    click.option(
        "--dir",
        "directories",
        type=click.Path(path_type=Path, file_okay=False, exists=True),
        multiple=True,
        help="Sign with the root key in this founder's keyring (repeatable).",
    ),
    click.option(
        "-o", "--output", type=NEW_FILE, help="Write the charter to a file instead of applying it."
    ),
)


def _charter_options(function: Callable[..., None]) -> Callable[..., None]:
    for option in reversed(_CHARTER_OPTIONS):
        function = option(function)
    return function


@group("governance", example="hive governance status")
def governance() -> None:
    """Run the consensus log that orders policies and makes the past final.

    `enable`, `voters` and `reset` draft a charter that the root's holders must sign. On a laptop,
    or with enough `--dir` keyrings, it takes effect at once. Otherwise write it to a file, have
    each holder `sign` it, and `apply` the signed files.
    """


@command("enable", example="hive governance enable")
@_charter_options
def enable(session: Session, **options: Any) -> None:
    """Start the governance log.

    Without --voter, this node is the only voter.
    """
    from .charters import draft

    is_bare = options["faults"] is None and not any(options.values())
    if is_bare and (found := session.call("governance_status"))["enabled"]:
        position = {"generation": found["generation"], "index": found["index"]}
        session.emit(position | {"changed": False}, "Governance is already enabled.")
    else:
        draft(session, "enable", **options)


@command("voters", example="hive governance voters")
@_charter_options
def voters(session: Session, **options: Any) -> None:
    """List the voters, or change them.

    New voters first catch up as learners. The change needs a quorum of the old and the new voters.
    """
    if options["faults"] is None and not any(options.values()):
        found = session.call("governance_status")
        session.emit({"voters": found["voters"]}, _voters(found) if found["enabled"] else _DISABLED)
        return
    from .charters import draft

    draft(session, "voters", is_confirmed=not session.can_ask, **options)


@command("reset", example="hive governance reset --voter anna -o reset.charter")
@_charter_options
@_YES
def reset(session: Session, yes: bool, **options: Any) -> None:
    """Restart the log with new voters after the quorum is lost for good.

    The log continues from this node's last entry, so run it on the node with the highest index.
    Later entries on other nodes are discarded. Without --voter, this node is the only voter.
    """
    from .charters import draft

    if not yes and options["output"] is None:
        session.confirm("Replace all voters, and discard any entries that this node lacks?")
    draft(session, "reset", is_confirmed=yes, **options)


@command(
    "sign",
    example="hive governance sign enable.charter --dir acme-founder -o acme.charter",
    has_home=False,
)
@click.argument("charter", type=OLD_FILE)
@FOUNDER
@OUTPUT
@_YES
def sign(session: Session, charter: Path, directory: Path, output: Path, yes: bool) -> None:
    """Review a charter and add the signature of the root key in DIR.

    Needs no node.
    """
    from .charters import sign_file

    sign_file(session, charter, directory, output, is_agreed=yes)


@command("apply", example="hive governance apply acme.charter bell.charter")
@click.argument("charters", type=OLD_FILE, nargs=-1, required=True)
def apply(session: Session, charters: tuple[Path, ...]) -> None:
    """Combine the signed copies of a charter and put it into effect."""
    from .charters import apply_files

    apply_files(session, charters)


@command("transfer", example="hive governance transfer bert")
@click.argument("voter")
def transfer(session: Session, voter: str) -> None:
    """Hand leadership to another voter.

    Run it on the leader.
    """
    leader = session.call("governance_transfer", voter=voter)
    session.emit(leader, f"{unbroken(leader['name'])} is the leader.")


@command("probe", example="hive governance probe")
def probe(session: Session) -> None:
    """Commit an entry without effect.

    The exit code is 4 if no quorum answers.
    """
    position = session.call("governance_probe")
    session.emit(position, f"Entry {position['index']} is certified.")


@command("status", example="hive governance status")
def status(session: Session) -> None:
    """Show the voters, the log's position and whether a quorum answers."""
    found = session.call("governance_status")
    answer = "answers" if found["available"] else "does NOT answer"
    verdict = f"A quorum of {counted(found['quorum'], 'voter')} {answer}."
    summary = [
        ("This node", found["role"]),
        ("Tolerates", counted(found["faults"], "lying voter")),
        ("Last entry", f"{found['index']} ({found['head'][:12]})"),
        ("Resets", max(found["generation"] - 1, 0) or None),
        ("History", "kept" if found["archive"] else f"from entry {found['first']}"),
        ("Nodes", found["nodes"]),
        ("Final up to", moment(found["frontier_ms"])),
    ]
    notes = ["A voter change is in progress."] if found["changing"] else []
    for prefix, (orderer, *backups) in found["orderers"].items():
        notes.append(f"{orderer} orders {prefix}; backups: {', '.join(backups) or 'none'}")
    notes += [f"warning: {unbroken(each)}" for each in found["warnings"]]
    text = "\n".join([verdict, "", facts(summary), "", _voters(found), *notes])
    session.emit(found, text if found["enabled"] else _DISABLED)


def _voters(found: Mapping[str, Any]) -> str:
    columns = ("name", "org", "region", "role")
    rows = [
        (each["peer"][:12], *(each[name] for name in columns), "yes" if each["connected"] else "no")
        for each in ({**one, "name": one.get("label", one["name"])} for one in found["voters"])
    ]
    return table([("id", *columns, "connected"), *rows])


@command("log", example="hive governance log --count 5")
@click.option(
    "-n",
    "--count",
    type=click.IntRange(1, 1_000),
    default=20,
    show_default=True,
    help="How many entries to list.",
)
@click.option("--before", type=click.IntRange(1, 2**62), help="List entries below this index.")
@click.option("-o", "--output", type=NEW_FILE, help="Export the whole log for `verify` instead.")
@click.option("--first", type=click.IntRange(1, 2**62), help="Export a segment from this entry.")
@click.option("--last", type=click.IntRange(1, 2**62), help="Export a segment up to this entry.")
def log(
    session: Session,
    count: int,
    before: int | None,
    output: Path | None,
    first: int | None = None,
    last: int | None = None,
) -> None:
    """List the newest entries, or export the log or a segment with its certificates."""
    if output is not None:
        from .charters import export_log

        warn_ignored("with --output, which exports every entry", "--count", "--before")
        export_log(session, output, first or 1, last or 0)
        return
    warn_ignored("without --output", "--first", "--last")
    page = session.call("governance_log", count=count, before=before or 0)
    session.warn(page)
    rows = [
        (each["index"], moment(each["at_ms"]), each["signatures"], _content(each))
        for each in page["entries"]
    ]
    session.emit(page, table([("entry", "time", "signatures", "content"), *rows]))


def _content(entry: Mapping[str, Any]) -> str:
    commands = (
        f"{each['org']}/{each['node']} {_ACTIONS.get(each['kind'], 'sent ' + each['kind'])}"
        for each in entry["commands"]
    )
    return ", ".join(commands) or str(entry["kind"])


@command("verify", example="hive governance verify governance.log --federation federation.root")
@click.argument("file", type=OLD_FILE, required=False)
@click.option("--federation", type=OLD_FILE, help="The federation file that you trust.")
@click.option("--after", type=OLD_FILE, help="The preceding segment, which this one must continue.")
def verify(
    session: Session, file: Path | None, federation: Path | None, after: Path | None = None
) -> None:
    """Check the hash chain and every certificate, from the root keys on.

    With FILE this needs no node. Without it, this node's own log is checked. The exit code is 1 if
    anything fails. A file cannot show that newer entries exist: compare its head with a node's.
    """
    from .charters import verify_export

    if file is not None:
        warn_ignored("when a FILE is verified", "--home", "--passphrase-fd")
    verify_export(session, file, federation, after)


for _each in (enable, status, probe, log, verify, voters, transfer, reset, sign, apply):
    governance.add_command(_each)
