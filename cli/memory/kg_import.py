"""`hive kg import`: reads links from a graph file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hive.errors import NotPermitted

from ..common.command import command
from ..common.flags import typed_flags
from ..common.inputs import NAMESPACE, read_file_bounded
from ..common.partial_writes import reporting_progress
from ..common.session import Session

if TYPE_CHECKING:
    from hive.graph.model import Fact
    from hive.importers.edges.exports import Call, ExportedState
    from hive.importers.links import LinkFile


@command("import", example="hive kg import links.csv")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False, allow_dash=True))
@click.option("--encoding", help="The file's encoding, if it is not UTF-8 or UTF-16.")
@click.option("--dry-run", is_flag=True, help="Check the file and write nothing.")
@click.option("--all-or-nothing", is_flag=True, help="Write nothing if any link is invalid.")
@click.option(
    "--inclusive-end",
    is_flag=True,
    help="A link lasts through the year, month or day in valid_until.",
)
@click.option("-n", "--namespace", type=NAMESPACE, help="Write here instead of the default.")
@click.option("-a", "--agent", help="Act as this agent instead of the default one.")
def import_(
    session: Session,
    file: Path,
    encoding: str | None,
    dry_run: bool,
    all_or_nothing: bool = False,
    inclusive_end: bool = False,
    **where: Any,
) -> None:
    """Import links from an edge table (CSV or TSV), JSON, JSONL or GraphML.

    The fields are subject, relation and object, and optionally valid_from, valid_until and
    observed_by. The files of Neo4j, Gephi and networkx work too, as do triples without a header.
    The whole file is checked first; invalid links are reported and the rest are imported. Links
    that the agent already wrote in the namespace are skipped, so an import can be repeated.
    FILE `-` reads stdin.
    An ai-memory or MCP memory export is imported with its memories, as by `hive import`.
    """
    from hive.importers.links import FILE_BYTES_MAX, LinkFile, MemoryExport

    if dry_run and typed_flags("--namespace", "--agent", "--home"):
        session.call("destination", **where)
    source = LinkFile(
        str(file),
        read_file_bounded(file, FILE_BYTES_MAX),
        encoding,
        counts_faults=not all_or_nothing,
        inclusive_end=inclusive_end,
    )
    try:
        count = source.check()
    except MemoryExport:
        if file.suffix.lower() not in (".json", ".jsonl", ".ndjson"):
            raise
        _import_export(session, file, encoding, dry_run, where)
        return
    ignored = sorted(source.ignored_fields)
    if ignored:
        session.say(f"Ignoring these fields: {', '.join(map(repr, ignored))}")
    for note in sorted(source.notes):
        session.say(note)
    for fault in source.faults:
        session.say(f"Left out: {fault}")
    for hint in dict.fromkeys(fault.hint for fault in source.faults):
        session.say(f"Hint: {hint}")
    written = 0 if dry_run else _write_links(session, source, count, where)
    _report_import(session, count, written, dry_run, ignored, source.fault_count)


def _write_links(session: Session, source: LinkFile, count: int, where: Mapping[str, Any]) -> int:
    from hive.importers.links import BATCH_COUNT, link_argument
    from hive.importers.patience import with_patience
    from hive.importers.writing import require_admissible, screen

    from ..common.progress import bar

    written = 0
    invalidated_ids = {}
    with (
        session.client() as client,
        bar("Importing links", count) as advance,
        reporting_progress(lambda: f"{written:,} links were imported" if written else ""),
    ):
        caller = with_patience(client, session.say)
        placed = ((f"link {number}", fact) for number, fact in enumerate(source, 1))
        session.warn({"warnings": screen(client.call("destination", **where), placed)})
        if count > BATCH_COUNT:
            require_admissible(caller, where, source)
        for facts in source.fact_batches():
            done = caller.call("link_many", links=list(map(link_argument, facts)), **where)
            written += done["written"]
            for fact, id in zip(facts, done["ids"], strict=True):
                if fact in source.exported.invalidated:
                    invalidated_ids[fact] = id
            advance(len(facts))
        _restore(session, caller.call, where, source.exported, invalidated_ids)
    return written


def _restore(
    session: Session,
    call: Call,
    where: Mapping[str, Any],
    exported: ExportedState,
    ids: Mapping[Fact, str],
) -> None:
    """An agent that may only write links still imports those."""
    try:
        if count := exported.restore_invalidations(call, where, ids):
            session.say(f"Invalidations restored: {count:,}")
    except NotPermitted as error:
        session.warn({"warnings": [f"invalidated links only keep their end: {error}"]})
    try:
        count, warnings = exported.restore_aliases(call, where)
        if count:
            session.say(f"Aliases restored: {count:,}")
    except NotPermitted as error:
        warnings = [f"left out the file's aliases: {error}"]
    session.warn({"warnings": warnings})


def _import_export(
    session: Session, file: Path, encoding: str | None, dry_run: bool, where: Mapping[str, Any]
) -> None:
    from hive.importers.files import read
    from hive.importers.marks import Marks, marks_file
    from hive.importers.patience import with_patience
    from hive.importers.writing import Importer

    document = read(file, file.name, encoding)
    count = len(document.links) + len(document.memory_links)
    if dry_run:
        _report_import(session, count, 0, dry_run)
        return
    with session.client() as client, Marks(marks_file(session.home)) as marks:
        importer = Importer(with_patience(client, session.say), marks, [document], **where)
        with reporting_progress(importer.progress):
            report = importer.run()
    session.warn({"warnings": report.warnings})
    session.say(
        f"Memories: {report.imported:,} imported, {report.known:,} already known, "
        f"{report.updated + report.removed:,} superseded"
    )
    for reason, times in report.left_out.items():
        session.say(f"Left out: {reason} ({times:,})")
    _report_import(session, count, report.links, dry_run)


def _report_import(
    session: Session,
    count: int,
    written: int,
    dry_run: bool,
    ignored: Sequence[str] = (),
    invalid: int = 0,
) -> None:
    skipped = 0 if dry_run else count - written
    session.emit(
        {
            "count": count,
            "written": written,
            "skipped": skipped,
            "invalid": invalid,
            "ignored_fields": ignored,
        },
        f"Links: {count:,} read, {written:,} written, {skipped:,} skipped"
        + (f"; {invalid:,} more are invalid" if invalid else ""),
    )
