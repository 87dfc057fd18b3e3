"""`hive audit`."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import click

from hive.errors import DeltaTooLarge

from ..common.command import command, group
from ..common.files import write_once
from ..common.flags import refuse_flags
from ..common.inputs import DELTA_ID, MOMENT, NAMESPACE, NEW_FILE, next_page_options
from ..common.output import quoted, table, whose
from ..common.session import Session
from ..common.times import moment
from ..memory.options import given

IDS_SHOWN: Final = 3

_count = click.option(
    "-c",
    "--count",
    type=click.IntRange(1, 10_000),
    help="Maximum number of entries.  [default: 100]",
)
_cursor = click.option("--cursor", help="Continue where an earlier command stopped.")


@group("audit", example="hive audit log acme/patients")
def audit() -> None:
    """Show who read a namespace, who was denied, and who can read it.

    Reads are recorded where a policy sets `audit_reads = true`.
    """


@command("reads", example="hive audit reads 3fa9c1d2")
@click.argument("id", type=DELTA_ID)
@_count
@_cursor
def reads(session: Session, **options: Any) -> None:
    """List who read any version of a memory, or was denied it.

    Backups and exports of its whole namespace are listed too.
    """
    _emit(session, session.call("audit_reads", **given(options)))


@command("log", example="hive audit log acme/patients --org bell --since 2026-05-01")
@click.argument("prefix", metavar="[NAMESPACE]", type=NAMESPACE, required=False)
@click.option("--reader", help="Only this agent (NAME, ORG/NAME or hex id), or `operator`.")
@click.option("--org", help="Only readers of this organisation.")
@click.option("--outcome", type=click.Choice(["read", "denied"]), help="Only reads, or denials.")
@click.option("--since", type=MOMENT, help="Only entries from this time on.")
@click.option("--until", type=MOMENT, help="Only entries before this time.")
@_count
@_cursor
@click.option("-o", "--output", type=NEW_FILE, help="Export the signed records to this file.")
def log(session: Session, output: Path | None, **options: Any) -> None:
    """List the reads and denials in a namespace and below it, newest first.

    With --output, export every signed record for `hive verify` instead. An export cannot be
    filtered, because that would leave gaps. A long one is split into numbered files.
    """
    if output is None:
        _emit(session, session.call("audit_log", **given(options)))
        return
    filters = ("--reader", "--org", "--outcome", "--since", "--until", "--count", "--cursor")
    refuse_flags("with --output", *filters)
    _export(session, options["prefix"] or "", output)


@command("access", example="hive audit access acme/patients")
@click.argument("namespace", type=NAMESPACE)
def access(session: Session, namespace: str) -> None:
    """List the organisations, nodes and agents that can read a namespace."""
    found = session.call("audit_access", namespace=namespace)
    orgs = [(x["org_name"], ", ".join(x["roles"]), x["namespace"]) for x in found["orgs"]]
    nodes = [
        (whose(node["node_name"], node["org_name"]), node["region"], node["state"])
        for node in (*found["nodes"], *found["former_nodes"])
    ]
    agents = [
        (
            whose(x["agent_name"], x["org_name"]),
            " ".join(x["namespaces"]),
            " ".join(x["assertions"]),
        )
        for x in found["agents"]
    ]
    sections = (
        f"Reads of {namespace} are {'recorded' if found['audited'] else 'not recorded'}.",
        table([("organisation", "role", "namespace"), *orgs]),
        table([("node (its operator can read)", "region", "state"), *nodes]),
        table([("agent", "can read", "assertions"), *agents]),
    )
    session.emit(found, "\n\n".join(sections))
    if found["truncated"]:
        session.say(f"Only the first {len(agents):,} agents are listed: name a smaller namespace.")


def _emit(session: Session, found: Mapping[str, Any]) -> None:
    head = ("time", "outcome", "reader", "node", "operation", "namespace", "ids")
    session.emit(found, table([head, *map(_row, found["reads"])]))
    if found["cursor"]:
        session.say(f"There are more. Continue with {next_page_options(found['cursor'])}")


def _row(read: Mapping[str, Any]) -> tuple[str, ...]:
    name = read["agent_name"] or read["agent"][:12] or "unidentified agent"
    reader = whose(name, read["org_name"])
    if read["operator"]:
        reader = whose("operator", read["org_name"]) + f", as {quoted(name)}" * bool(read["agent"])
    elif name == "operator":
        reader = f"agent {reader}"
    ids = [id[:12] for id in read["ids"][:IDS_SHOWN]]
    if more := len(read["ids"][IDS_SHOWN:]):
        ids.append(f"and {more} more")
    return (
        moment(read["at_ms"]),
        read["outcome"] + " (cut off)" * read["cut_off"],
        reader,
        read["node_name"],
        read["operation"],
        read["namespace"],
        "all" if read["whole"] else " ".join(ids),
    )


def _export(session: Session, prefix: str, output: Path) -> None:
    files: list[dict[str, Any]] = []
    residency: dict[str, list[str]] = {}
    place = ""
    with session.client() as client:
        while place or not files:
            part = client.call("audit_export", prefix=prefix, place=place)
            path = output
            if files or part["next"]:
                if str(output) == "-":
                    raise DeltaTooLarge("the export needs several files", hint="use `-o FILE`")
                path = output.with_stem(f"{output.stem}-{len(files) + 1}")
            write_once(path, base64.b64decode(part["file"]))
            files.append({"file": str(path), "record_count": part["record_count"]})
            residency |= part["residency"]
            place = part["next"]
    if str(output) != "-":
        lines = (f"{each['file']}: {each['record_count']} signed records" for each in files)
        session.emit({"files": files, "residency": residency}, "\n".join(lines))
    for name, regions in residency.items():
        session.say(f"The read log of {name} may be stored only in {' and '.join(regions)}.")


for _each in (reads, log, access):
    audit.add_command(_each)
