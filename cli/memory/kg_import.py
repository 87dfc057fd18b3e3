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
from ..common.output import counted
from ..common.session import Session
from .import_job import Job, Outcome, shared_options, with_updates
from .options import acting_agent

if TYPE_CHECKING:
    from hive.graph.model import Fact
    from hive.importers.edges.exports import Call, ExportedState
    from hive.importers.links import LinkFile
    from hive.importers.model import Document

_JSON = (".json", ".jsonl", ".ndjson")
_SUFFIXES = (".csv", ".tsv", ".graphml", *_JSON)


@command("import", example="hive kg import links.csv")
@click.argument("file", type=click.Path(path_type=Path, allow_dash=True))
@click.argument("places", nargs=-1, metavar="[FILE:LINE]...")
@click.option("--encoding", help="For a file without a byte order mark.  [default: UTF-8]")
@click.option(
    "--inclusive-end",
    is_flag=True,
    help="A link lasts through the year, month or day in valid_until.",
)
@click.option(
    "-n",
    "--namespace",
    type=NAMESPACE,
    help="The namespace to write to.  [default: where the file was imported before, or "
    "its repository's project, or the home's namespace]",
)
@acting_agent
@shared_options
def import_(
    session: Session,
    file: Path,
    encoding: str | None,
    dry_run: bool,
    inclusive_end: bool = False,
    **flags: Any,
) -> None:
    """Import links from an edge table (CSV or TSV), JSON, JSONL or GraphML.

    The fields are subject, relation and object, and optionally valid_from, valid_until and
    observed_by. The files of Neo4j, Gephi and networkx work too, as do triples without a header.
    The whole file is checked first; an invalid link fails it, unless you pass `--skip-invalid`.
    Links
    that the agent already wrote in the namespace are skipped, so an import can be repeated.
    Erased links stay out; `--again FILE:LINE` at the end admits one.
    With `--sync`, links that the file no longer has end.
    FILE can be a folder, and `-` reads stdin.
    An ai-memory or MCP memory export is imported with its memories, as by `hive import`.
    """
    from hive.importers.edges.json_graphs import MemoryExport
    from hive.importers.links import FILE_BYTES_MAX, LinkFile

    job = Job(session, file, dry_run=dry_run, **flags)
    present = sorted(path for paths in _files(job) for path in paths)
    readers = []
    documents = []
    for path in present:
        if path != file and path.suffix.lower() not in _SUFFIXES:
            session.say(f"Skipped {path}: in a folder, only {', '.join(_SUFFIXES)} are read")
            continue
        content = read_file_bounded(path, FILE_BYTES_MAX)
        reader = LinkFile(
            str(path),
            content,
            encoding,
            reading=job.reading,
            inclusive_end=inclusive_end,
        )
        try:
            documents.append(reader.document(path, job.name_of(path)))
        except MemoryExport:
            if path != file or file.suffix.lower() not in _JSON:
                raise
            _import_export(session, job, encoding)
            return
        readers.append(reader)
        _say_findings(session, reader)
    headers = job.say_headers(documents)
    outcome = _run(job, documents, present, readers)
    ignored = sorted({field for reader in readers for field in reader.ignored_fields})
    count = sum(len(document.links) for document in documents)
    _report(
        session,
        outcome,
        count,
        ignored,
        [fault for reader in readers for fault in reader.left_out],
        headers,
    )


def _files(job: Job) -> tuple[list[Path], list[Path]]:
    """The node is asked only about ignored files, because the writer of a pipe may need it."""
    if not (job.listing.ignored and job.has_node):
        return job.files(None)
    with job.connected() as (client, marks):
        return job.files(job.destinations(client, marks, graphs=()))


def _say_findings(session: Session, reader: LinkFile) -> None:
    if ignored := sorted(reader.ignored_fields):
        session.say(f"Ignoring these fields: {', '.join(map(repr, ignored))}")
    for note in sorted(reader.notes):
        session.say(note)
    for fault in reader.faults:
        session.say(f"Left out: {fault}")
    for hint in dict.fromkeys(fault.hint for fault in reader.faults):
        session.say(f"Hint: {hint}")


def _run(
    job: Job,
    documents: Sequence[Document],
    present: Sequence[Path],
    readers: Sequence[LinkFile] | None,
) -> Outcome:
    """`readers` is None for an export that also has memories."""
    from hive.importers.model import Report
    from hive.importers.patience import with_patience

    if job.dry_run and not (job.has_node or typed_flags("--namespace", "--agent", "--home")):
        for error in filter(None, (x.doubt or x.date_error for x in documents)):
            raise error
        return Outcome(Report(links=sum(len(document.links) for document in documents)), {}, {})
    with job.connected() as (client, marks):
        destinations = job.destinations(client, marks, None if readers is None else documents)
        outcome = job.run(client, marks, destinations, documents, present)
        call = with_patience(client, job.session.say).call
        for importer in outcome.importers.values():
            for reader, document in zip(readers or (), documents, strict=False):
                ids = {fact: id for fact in document.links if (id := importer.id_of(fact))}
                where = {"namespace": importer.namespace, "agent": job.agent}
                _restore(job.session, call, where, reader.exported, ids)
    return outcome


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
        count, warnings = exported.restore_aliases(call, where, ids)
        if count:
            session.say(f"Aliases restored: {count:,}")
    except NotPermitted as error:
        warnings = [f"left out the file's aliases: {error}"]
    session.warn({"warnings": warnings})


def _import_export(session: Session, job: Job, encoding: str | None) -> None:
    from hive.importers.files import read

    document = read(job.path, job.name_of(job.path), encoding, job.reading)
    outcome = _run(job, [document], [job.path], None)
    _report(session, outcome, len(document.links) + len(document.memory_links))
    report = outcome.report
    session.say(
        f"Memories: {report.imported:,} {'to import' if job.dry_run else 'imported'}, "
        f"{report.known:,} already known, {report.updated + report.removed:,} superseded"
    )


def _report(
    session: Session,
    outcome: Outcome,
    count: int,
    ignored: Sequence[str] = (),
    faults: Sequence[str] = (),
    headers: Sequence[Mapping[str, Any]] = (),
) -> None:
    report = outcome.report
    is_dry_run = outcome.examples is not None
    refused = sum(importer.refused_link_count for importer in outcome.importers.values())
    count -= refused
    data = {
        "count": count,
        "written": 0 if is_dry_run else report.links,
        "skipped": 0 if is_dry_run else count - report.links,
        "invalid": len(faults) + refused,
        "faults": faults,
        "ignored_fields": ignored,
        "headers": headers,
        "added": max(0, report.links - report.links_updated),
        "updated": report.links_updated,
        "ended": report.links_ended,
        "forgotten": report.links_forgotten,
        "outdated": report.outdated,
        "changed_in_hive": report.links_changed_in_hive,
        "withheld": report.withheld,
        "withheld_reasons": report.withheld_reasons,
        "missing_sources": report.missing_sources,
    }
    what = with_updates(counted(report.links, "link"), report.links_updated)
    kept_out = report.links_forgotten + report.links_changed_in_hive
    rest = {
        "already known": max(0, count - report.links - kept_out),
        "changed in hive": report.links_changed_in_hive,
        "withheld": report.links_forgotten,
        "ended": report.links_ended,
        "invalid": len(faults) + refused,
    }
    session.warn({"warnings": report.warnings})
    for reason, times in report.left_out.items():
        session.say(f"Left out: {reason} ({times:,})")
    outcome.emit(session, data, what, rest)
    if outcome.blocked:
        raise outcome.blocked
