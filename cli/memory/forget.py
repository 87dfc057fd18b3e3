"""`hive forget`."""

from __future__ import annotations

from typing import Any

import click

from hive.api.calls.results import EDITED_SINCE
from hive.errors import StateError

from ..common.command import command
from ..common.flags import refuse_empty
from ..common.inputs import DELTA_ID, SOURCE_BYTES_MAX, checked_label
from ..common.output import quoted, table
from ..common.retired_nodes import how_it_left
from ..common.session import Session
from ..common.times import moment
from .forget_calls import ForgetCalls
from .forget_report import other_warnings, report
from .forget_sources import report_near_sources
from .options import (
    acting_agent,
    check_locally_option,
    filter_options,
    given,
    queue_option,
    with_source_paths,
)

CONTENT_FILTERS = ("contains", "tags", "kinds", "where")
UNCONFIRMED = {
    "pending": "forgotten, but still in its files",
    "not_forgotten": "has not received the forget",
    "not_stored": "says that it does not store the memory",
    "old_store": "keeps data from before a restore or a move; see `hive doctor` there",
    "no_answer": "did not answer",
    "not_asked": "could not be asked",
    "revoked": "is revoked",
    "invalid_receipt": "sent an invalid receipt",
}


@command("forget", example='hive forget 3f9a1c77 --reason "asked by its subject" --dry-run')
@click.argument("ids", type=DELTA_ID, nargs=-1)
@acting_agent
@click.option("-r", "--reason", default="", help="The reason, stored permanently with the proof.")
@click.option(
    "--dry-run", is_flag=True, help="Show what would be forgotten without changing anything."
)
@click.option("-k", "--key", help="Forget the memory that has this key in --namespace.")
@click.option("--if-version", type=DELTA_ID, help="Fail unless this is the key's current version.")
@check_locally_option
@filter_options
@click.option("--contains", help="Only memories with this in their text or title, in any case.")
@click.option(
    "--links/--no-links",
    default=None,
    help="Whether to forget the links and entities of this namespace, source, author or time too. "
    "If --namespace has any, you must choose.",
)
@click.option("-y", "--yes", is_flag=True, help="Forget by filter without asking.")
@click.option("--status", is_flag=True, help="List which holders have erased one forgotten id.")
@queue_option
def forget(
    session: Session,
    ids: tuple[str, ...],
    agent: str | None,
    reason: str,
    dry_run: bool,
    yes: bool,
    status: bool = False,
    check_locally: bool = False,
    links: bool | None = None,
    queue: bool | None = None,
    **filters: Any,
) -> None:
    """Permanently forget memories on every node.

    Give IDS, --key or filters. Every version of each memory is forgotten. --scope-id without
    another filter also takes that scope's links and entities. Other filters take them with --links.
    With --yes, a forget by filter runs until nothing matches. Other memories with the same text
    are named, with a command that erases them.

    This cannot be undone, even by importing an old copy. Nodes stop returning the text and keep
    only the proof that it was forgotten. Its bytes leave each node's files within
    `erase_within_s` (24 hours by default), or at once with `hive compact`. Earlier
    backups and exports still contain it.
    """
    if status:
        if len(ids) != 1 or given(filters) or agent or reason or dry_run or yes or links:
            raise click.UsageError("--status takes one id and no other forget option")
        _show_status(session, ids[0])
        return
    label = checked_label(reason, "the reason", SOURCE_BYTES_MAX)
    call = ForgetCalls(session, {"agent": agent, "reason": label, **given({"queue": queue})})
    filters = given(filters) | ({} if links is None else {"links": links})
    if filters.keys() == {"links"}:
        raise click.UsageError("--links needs a filter such as --source or --since, and no ids")
    if bool(ids) == bool(filters):
        raise click.UsageError("give either ids or filters such as --tag")
    key, version = filters.pop("key", None), filters.pop("if_version", None)
    if version and key is None:
        raise click.UsageError("--if-version needs --key")
    refuse_empty(filters)
    if key is not None:
        namespace, scope_id = filters.pop("prefix", None), filters.pop("scope_id", None)
        if filters:
            raise click.UsageError("--key takes no filter but --namespace and --scope-id")
        place = given({"namespace": namespace, "scope_id": scope_id})
        condition = given({"if_version": version, "check_locally": check_locally})
        done = call("forget", key=key, dry_run=dry_run, **condition, **place)
    elif ids:
        done = call("forget", ids=list(ids), dry_run=dry_run)
    else:
        done = _forget_matching(call, filters, dry_run=dry_run or not yes)
        while yes and not dry_run and done["more"]:
            rest = _forget_matching(call, {"links": False} | filters)  # the first call has checked
            done = _joined(done, rest)
            if not _ids_in(rest):
                break
        if _ids_in(done) and not (dry_run or yes):
            session.drop_warnings("forget_matching")
            session.warn({"warnings": other_warnings(done)})
            session.confirm(f"Permanently forget {_described(done)}?")
            done = _forget_confirmed(call, done, filters)
    report(call, done)
    is_empty = not (_ids_in(done) or any(map(done.get, ("skipped", "left", "withdrawn"))))
    if is_empty:
        session.say_nothing_found()
    if is_empty and "source" in filters:
        report_near_sources(session, filters["source"], agent, dry_run=dry_run)
    if dry_run and call.blocked:
        raise call.blocked
    if done.get("more") and yes and not dry_run:
        raise StateError(
            "more memories match, but this command could not erase them",
            hint="see the warnings, then repeat the command",
        )


def _forget_matching(
    call: ForgetCalls, filters: dict[str, Any], *, dry_run: bool = False
) -> dict[str, Any]:
    return call("forget_matching", dry_run=dry_run, **with_source_paths(filters))


def _joined(earlier: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    """The results of two calls, as if a single call had done both."""
    joined = earlier | later
    for name in (
        "targets",
        "forgets",
        "pending_writes",
        "durability",
        "copies_denied",
        "own_copies",
    ):
        if name in joined:
            joined[name] = [*earlier.get(name, ()), *later.get(name, ())]
    if "withdrawn" in joined:
        joined["withdrawn"] = earlier.get("withdrawn", 0) + later.get("withdrawn", 0)
    erased = set(_ids_in(joined))
    for name in ("left", "copies"):
        by_id = {entry["id"]: entry for done in (earlier, later) for entry in done.get(name, ())}
        if name in joined:
            joined[name] = [entry for id, entry in by_id.items() if id not in erased]
    if warnings := [*other_warnings(earlier), *later.get("warnings", ())]:
        joined["warnings"] = list(dict.fromkeys(warnings))
    return joined


def _forget_confirmed(
    call: ForgetCalls, plan: dict[str, Any], filters: dict[str, Any]
) -> dict[str, Any]:
    """Forgets what was confirmed, and not what matches by the time of the answer."""
    if "withdrawn" not in plan:
        leftovers = {name: plan[name] for name in ("left", "warnings") if name in plan}
        hold = given({"hold_edits": not filters.keys().isdisjoint(CONTENT_FILTERS)})
        done = call("forget", ids=_ids_in(plan), **hold)
        if edited := [text for text in done.get("warnings", ()) if text.startswith(EDITED_SINCE)]:
            leftovers["warnings"] = [*edited, *plan.get("warnings", ())]
        return plan | done | leftovers
    # A forget by id would also erase the copies in other namespaces.
    now = _forget_matching(call, filters, dry_run=True)
    if (_ids_in(now), now.get("withdrawn")) != (_ids_in(plan), plan["withdrawn"]):
        raise StateError("the matches have changed; nothing was erased", hint="repeat the command")
    return _forget_matching(call, filters)


def _ids_in(plan: dict[str, Any]) -> list[str]:
    return [*(target["id"] for target in plan["targets"]), *plan.get("pending_writes", ())]


def _described(plan: dict[str, Any]) -> str:
    versions = sum(each["kind"] in ("memory", "supersede") for each in plan["targets"])
    counts = {
        "memories and versions": versions,
        "links, entities and invalidations": len(plan["targets"]) - versions,
        "pending writes": len(plan.get("pending_writes", ())),
    }
    return "; ".join(f"{count} {name}" for name, count in counts.items() if count)


def _show_status(session: Session, id: str) -> None:
    with session.explained("Waiting for holders to answer..."):
        found = session.call("forget_status", id=id)
    holders = [*found["confirmed"], *found["unconfirmed"]]
    rows = [
        (quoted(each.get("label", each["name"])), quoted(each["org_name"]), _outcome(each))
        for each in (*holders, *found.get("retired", ()))
    ]
    rows += [
        ("?", quoted(org), "not confirmed: none of its nodes is known here")
        for org in found["orgs_without_known_nodes"]
    ]
    session.emit(found, table([("NODE", "ORG", "ERASURE"), *rows]))
    session.say(f"{len(found['confirmed'])} of {len(holders)} known holders have confirmed.")
    is_waiting = found["unconfirmed"] or found["orgs_without_known_nodes"]
    if is_waiting and not session.is_node_running():
        session.say("Run `hive up` so that other nodes can be asked.")


def _outcome(holder: dict[str, Any]) -> str:
    if "receipt" in holder:
        return f"confirmed, signed {moment(holder['receipt']['at_ms'])}"
    if holder["state"] == "retired":
        return f"not covered: {how_it_left(holder)}"
    return f"not confirmed: {UNCONFIRMED[holder['state']]}"
