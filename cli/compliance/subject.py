"""`hive subject`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import click

from ..common.command import command, group
from ..common.files import write_once
from ..common.flags import refuse_empty
from ..common.inputs import DELTA_ID, NEW_FILE, read_text
from ..common.output import (
    FAILED,
    as_json,
    counted,
    entries,
    facts,
    first_few,
    quoted,
    table,
    unbroken,
)
from ..common.retired_nodes import coverage_gaps
from ..common.session import Session
from ..common.times import moment
from ..memory.options import acting_agent, prefix_option

OUTCOMES: Final = {
    "forgotten": ("would be forgotten", "forgotten"),
    "awaiting_approval": ("would need approval", "waiting for approval"),
    "requested": ("would be requested of their organisation", "requested of their organisation"),
    "left_to_sender": ("of others, visible to the sender",) * 2,
    "permanent": ("in the reason of a forget, which cannot be erased",) * 2,
    "failed": ("could not be forgotten", "failed"),
}
"""The words for each outcome in a dry run, and in a real one."""
REMEDIES: Final = {
    "not forgotten": "see `hive policy pending` and `hive subject requests`; a version that "
    "was added later needs a forget of its own",
    "not searched": "a pending write's node was unreachable; repeat `hive subject erase`",
    "not stored": "this node does not have those entries; if a policy keeps them in another "
    "region, run the command on a standby there",
    "not_forgotten": "that holder has not received the forget yet",
    "pending": "that holder confirms after its next erasure pass, or after `hive compact` there",
    "no_answer": "that holder must be running and reachable. If it is lost or was replaced, run "
    "`hive retire NAME` on its issuer's node",
    "revoked": "that holder cannot confirm. Have its disk wiped, then run `hive retire NAME` "
    "on its issuer's node",
    "kept_by_former_member": "it keeps what it wrote; ask it to delete its home and its exports",
}
"""What to do about each state that keeps a certificate incomplete."""

_exclude = click.option(
    "--exclude",
    type=DELTA_ID,
    multiple=True,
    help="Leave out this entry and its versions (repeatable).",
)
_allow_broad = click.option(
    "--allow-broad",
    is_flag=True,
    help="Accept a term that is very short or matches most of a namespace.",
)


@group("subject", example='hive subject find "Anna Schmidt"')
def subject() -> None:
    """Find, export and erase everything about a person."""


@command("find", example='hive subject find "Anna Schmidt"')
@click.argument("term")
@prefix_option
def find(session: Session, term: str, prefix: str | None) -> None:
    """List every version, link and entity that contains TERM.

    It searches all text fields, including metadata, in any case and Unicode form, and lists other
    organisations' entries too. Use `-` as TERM to read stdin, which keeps the term out of the
    shell's history.
    """
    found = session.call("subject_find", term=read_text(term), prefix=prefix or "")
    session.emit(found, _entries(found))
    _explain(session, found)
    orgs = Counter(quoted(each["org_name"]) for each in found["entries"] if each["foreign"])
    others = "".join(f"; {count:,} of {org}" for org, count in orgs.items())
    session.say(f"Entries: {len(found['entries']) - orgs.total():,} of this organisation{others}.")


@command("export", example='hive subject export "Anna Schmidt" -o anna.json')
@click.argument("term")
@click.option("-o", "--output", type=NEW_FILE, required=True, help="The JSON file, or `-`.")
@prefix_option
@_exclude
@_allow_broad
def export(
    session: Session,
    term: str,
    output: Path,
    prefix: str | None,
    exclude: tuple[str, ...],
    allow_broad: bool,
) -> None:
    """Write what `find` lists, with its content, to a file that only you can read.

    Entries may mention other people, so review the file before you hand it over.
    """
    wanted = {"term": read_text(term), "prefix": prefix or "", "exclude": list(exclude)}
    found = session.call("subject_export", allow_broad=allow_broad, **wanted)
    document = {name: found[name] for name in ("term", "exported_at_ms", "aliases", "entries")}
    write_once(output, as_json(document) + b"\n", 0o600)
    _explain(session, found)
    result = {"file": str(output), "count": len(found["entries"])}
    session.emit(result, unbroken(f"Exported {entries(len(found['entries']))} to {output}."))


@command("erase", example='hive subject erase "Anna Schmidt" --dry-run')
@click.argument("term", required=False)
@click.option("--request", type=DELTA_ID, help="Carry out this incoming request, with its term.")
@prefix_option
@_exclude
@click.option("-r", "--reason", default="", help="Stored permanently; it may not contain TERM.")
@acting_agent
@click.option("--dry-run", is_flag=True, help="Show what would happen without changing anything.")
@click.option("-y", "--yes", is_flag=True, help="Erase without asking.")
@_allow_broad
def erase(
    session: Session,
    term: str | None,
    request: str | None,
    prefix: str | None,
    exclude: tuple[str, ...],
    reason: str,
    agent: str | None,
    dry_run: bool,
    yes: bool,
    allow_broad: bool,
) -> None:
    """Permanently erase what `find` lists, and ask other organisations to erase their entries.

    Every version of a matching memory is forgotten, even a current one without TERM. The command
    prints a case id for `hive subject certificate`, and is safe to repeat. The exit code is 1 if
    something could be neither forgotten, proposed for approval nor requested.
    """
    if (term is None) == (request is None):
        raise click.UsageError("give either TERM or --request")
    refuse_empty({"prefix": prefix})
    wanted: dict[str, Any] = {
        "term": term and read_text(term),
        "request": request,
        "prefix": prefix or "",
        "exclude": list(exclude),
        "reason": reason,
        "agent": agent or "",
    }
    done = session.call(
        "subject_erase", dry_run=dry_run or not yes, allow_broad=allow_broad, **wanted
    )
    if not (dry_run or yes):
        if done["entries"]:
            session.say(_entries(done))
            _explain(session, done)
            session.confirm(f"Permanently erase {len(done['entries']):,} entries?")
        done = session.call(
            "subject_erase", allow_broad=True, if_selection=done["selection"], **wanted
        )
    session.emit(done, _entries(done) + (f"\ncase: {done['case']}" if done["case"] else ""))
    _explain(session, done)
    _report(session, done)
    if done["problems"]:
        click.get_current_context().exit(FAILED)


def _report(session: Session, done: dict[str, Any]) -> None:
    counts = Counter(each["outcome"] for each in done["entries"])
    parts = [f"{count:,} {OUTCOMES[name][not done['dry_run']]}" for name, count in counts.items()]
    session.say(f"Entries: {'; '.join(parts)}." if parts else "Nothing matches.")
    for problem in done["problems"]:
        session.say(f"error: {problem}")
    for action in done["pending_actions"]:
        session.say(f"A forget needs approval: hive policy approve {action}")
    for each in done["requests"]:
        session.say(f"Request {each['id'][:12]} to {quoted(each['to_org'])}: {each['state']}.")
    if done["requests"] and not session.is_node_running():
        session.say("Run `hive up` so that the requests are delivered.")
    if done["case"]:
        session.say(f"Get the proof with: hive subject certificate {done['case'][:12]} -o FILE")
    if done["dry_run"]:
        session.say("Nothing was changed.")


def _entries(found: dict[str, Any]) -> str:
    rows = [
        (
            each["id"][:12],
            each["kind"],
            each["state"],
            each["namespace"],
            quoted(each["org_name"]),
            ", ".join(each["fields"]) or "(another version)",
        )
        for each in found["entries"]
    ]
    return table([("ID", "KIND", "STATE", "NAMESPACE", "ORG", "FOUND IN"), *rows]) if rows else ""


def _explain(session: Session, found: dict[str, Any]) -> None:
    session.warn(found)
    session.warn({"warnings": found["broad"]})
    if found["aliases"]:
        session.say(
            f"Links of these aliases are included: {', '.join(map(quoted, found['aliases']))}. "
            "To search texts for an alias, use it as the term."
        )


@command("requests", example="hive subject requests")
@click.argument("id", type=DELTA_ID, required=False)
def requests(session: Session, id: str | None) -> None:
    """List the erasure requests sent and received, or show one with its term."""
    found = session.call("subject_requests", id=id)
    if id:
        session.emit(found, _request(found["requests"][0]))
        return
    rows = [
        (
            each["id"][:12],
            moment(each["sent_at_ms"]),
            quoted(each["from_org"]),
            quoted(each["to_org"]),
            f"{each['erased_count']:,} of {each['entry_count']:,}",
            each["state"] + (f": {each['reason'][:200]}" if each["reason"] else ""),
        )
        for each in found["requests"]
    ]
    header = ("ID", "SENT", "FROM", "TO", "ERASED", "STATE")
    session.emit(found, table([header, *rows]) if rows else "There are no erasure requests.")
    if any(each["state"] == "departed" and not each["is_incoming"] for each in found["requests"]):
        session.say("A former member cannot answer. Erase its entries with `hive org forget`.")
    if any(each["is_incoming"] and each["state"] == "open" for each in found["requests"]):
        session.say("Answer with `hive subject erase --request ID` or `hive subject decline ID`.")


def _request(request: Mapping[str, Any]) -> str:
    route = f"by {quoted(request['from_org'])} to {quoted(request['to_org'])}"
    return facts(
        [
            ("Request", request["id"]),
            ("Sent", f"{moment(request['sent_at_ms'])}, {route}"),
            ("Term", request.get("term")),
            ("State", request["state"]),
            ("Reason", request["reason"]),
            ("Erased", f"{request['erased_count']:,} of {entries(request['entry_count'])}"),
            ("Entries here", first_few([id[:12] for id in request["ids"]])),
        ]
    )


@command("decline", example='hive subject decline 3f9a1c77 --reason "kept under tax law"')
@click.argument("id", type=DELTA_ID)
@click.option("-r", "--reason", required=True, help="Why. The other organisations can read it.")
@acting_agent
def decline(session: Session, id: str, reason: str, agent: str | None) -> None:
    """Decline an incoming erasure request. It can still be carried out later."""
    done = session.call("subject_decline", id=id, reason=reason, agent=agent or "")
    session.emit(done, f"Declined the request {done['id'][:12]} of {quoted(done['from_org'])}.")


@command("cases", example="hive subject cases")
def cases(session: Session) -> None:
    """List the cases that `erase` opened on this node."""
    found = session.call("subject_cases")
    rows = [
        (
            each["id"][:12],
            moment(each["opened_at_ms"]),
            f"{each['forgotten_count']:,} of {each['entry_count']:,}",
        )
        for each in found["cases"]
    ]
    session.emit(found, table([("CASE", "OPENED", "FORGOTTEN"), *rows]))


@command("certificate", example="hive subject certificate 3f9a1c77 -o certificate.json")
@click.argument("case", type=DELTA_ID)
@click.option("-o", "--output", type=NEW_FILE, required=True, help="The JSON file, or `-`.")
def certificate(session: Session, case: str, output: Path) -> None:
    """Write every holder's erasure receipts for a case to one file, for `hive verify`.

    The file does not contain the term. If some holders have not confirmed, it says so and the exit
    code is 1; repeat the command later.
    """
    with session.explained("Waiting for holders to answer..."):
        found = session.call("subject_certificate", case=case)
    session.warn(found)
    issued = found["certificate"]
    write_once(output, as_json(issued) + b"\n")
    result = {
        "file": str(output),
        "is_complete": issued["is_complete"],
        "entry_count": len(issued["entries"]),
        "holder_count": len(issued["nodes"]),
        "outstanding": found["outstanding"],
        "former_members": issued["former_members"],
        "retired_nodes": issued.get("retired_nodes", []),
    }
    state = "a complete" if issued["is_complete"] else "an incomplete"
    scope = f"{entries(len(issued['entries']))} on {counted(len(issued['nodes']), 'node')}"
    summary = unbroken(f"Wrote {state} certificate for {scope} to {output}.")
    session.emit(result, "\n".join([summary, *coverage_gaps(result)]))
    for kept in {node["headers_keep"] for node in issued["nodes"].values()}:
        session.say(kept)
    for org in issued["former_members"]:
        session.say(f"Not covered: {quoted(org)} is no longer a member, and signs no receipt.")
    if not issued["is_complete"]:
        if any(entry["state"].startswith("not_searched:") for entry in issued["entries"]):
            session.say("The certificate is incomplete: part of its scope was not searched.")
        else:
            session.say("The certificate is incomplete. Repeat the command later, with a new file.")
        for state, remedy in REMEDIES.items():
            if any(f"{state} (" in each for each in found["outstanding"]):
                session.say(f"`{state}`: {remedy}.")
        if not session.is_node_running():
            session.say("Run `hive up` so that other nodes can be asked.")
        click.get_current_context().exit(FAILED)


for _each in (find, export, erase, requests, decline, cases, certificate):
    subject.add_command(_each)
