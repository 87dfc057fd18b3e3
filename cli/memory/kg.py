"""`hive kg`: write to and query the knowledge graph."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, TypeVar

import click

from hive.errors import ConfigError, NotFound, StateError

from ..common.command import command, group
from ..common.files import write_once
from ..common.flags import typed_flags, warn_ignored
from ..common.inputs import DELTA_ID, NAMESPACE, NEW_FILE, read_file_bounded
from ..common.output import quoted, table, whose
from ..common.partial_writes import reporting_progress
from ..common.session import Session
from .options import given, marks
from .reach import check_reach, reach_options, say_reach

F = TypeVar("F", bound=Callable[..., Any])

_PAGE_COUNTS: Final = {"links": 1_000, "paths": 100, "contradictions": 100}
_JSONL: Final = (".jsonl", ".ndjson")
_WORK_LIMIT: Final = "the query reached its work limit"
_INCOMING: Final = " `--direction both` includes incoming links."
_NARROW: Final = "narrow it with --relation, --valid-at or --prefix"


def _options(*options: Callable[[Any], Any]) -> Callable[[F], F]:
    def decorate(function: F) -> F:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


_agent = click.option("-a", "--agent", help="Act as this agent instead of the default one.")
_prefix = click.option(
    "-p",
    "--prefix",
    "-n",
    "--namespace",
    "prefix",
    default="",
    help="Only namespaces at or below this one.",
)
_as_of = click.option("--as-of", metavar="TIME", help="Use only what had been written by then.")
_invalidated = click.option("--include-invalidated", is_flag=True, help="Keep invalidated links.")
_follow = click.option(
    "--follow",
    is_flag=True,
    help="Also follow other spellings of a name, and other organisations' aliases.",
)
_writing = _options(
    click.option("-n", "--namespace", type=NAMESPACE, help="Write here instead of the default."),
    _agent,
)
_filters = _options(
    click.option("-r", "--relation", help="Only links with this relation."),
    click.option("--valid-at", metavar="TIME", help="Only links that were true then, or `now`."),
    _as_of,
    _prefix,
    _agent,
)


def _depth(default: int) -> Callable[[F], F]:
    text = "The most links to follow in a row (1 to 10)."
    return click.option("-d", "--depth", default=default, show_default=True, help=text)


def _direction(default: str) -> Callable[[F], F]:
    return click.option(
        "--direction",
        type=click.Choice(["out", "in", "both"]),
        default=default,
        show_default=True,
        help="Follow links from subject to object, backwards, or both ways.",
    )


def _paging(default: int) -> Callable[[F], F]:
    count = click.option(
        "-c",
        "--count",
        type=click.IntRange(1),
        default=default,
        show_default=True,
        help="The most results to print.",
    )
    return _options(count, click.option("--cursor", help="Continue a query that was truncated."))


@group("kg", example="hive kg link Alice works_at Acme && hive kg query Alice")
def kg() -> None:
    """Write to and query the temporal knowledge graph.

    Times are ISO 8601, in UTC unless they have an offset. Names are case-sensitive, and
    queries suggest other spellings.
    """


@command("link", example="hive kg link Alice works_at Acme --valid-from 2024-03-01")
@click.argument("subject")
@click.argument("relation")
@click.argument("object")
@click.option("--valid-from", metavar="TIME", help="When it became true (inclusive).")
@click.option("--valid-until", metavar="TIME", help="When it stopped being true (exclusive).")
@click.option("--observed-by", default="", help="Who or what observed it.  [default: the agent]")
@click.option("--parent", "parents", type=DELTA_ID, multiple=True, help="What informed it.")
@_writing
def link(session: Session, **arguments: Any) -> None:
    """Add a signed link between two entities or memories, and print its id.

    Name a memory by at least 8 digits of its id. Anything else is an entity's name.
    """
    _write(session, "link", arguments)


@command("invalidate", example="hive kg invalidate 3f9a1c2b --valid-until 2025-06-30")
@click.argument("target", nargs=-1, required=True, metavar="ID | SUBJECT RELATION OBJECT")
@click.option("--valid-until", metavar="TIME", help="When it stopped being true.  [default: now]")
@click.option("--reason", default="", help="Why; it is stored with the invalidation.")
@_agent
def invalidate(session: Session, target: Sequence[str], **arguments: Any) -> None:
    """Record that a link or memory is no longer true.

    Nothing is erased: the timeline, --valid-at and --as-of still show it. Recall and list mark an
    invalidated memory, and leave it out with `--valid-at now`.
    """
    if len(target) == 1:
        id = DELTA_ID.convert(target[0], None, None)
    elif len(target) == 3:
        id = _link_id(session, target, arguments["valid_until"] or "now", arguments["agent"])
    else:
        raise click.UsageError("give an id, or a link's subject, relation and object")
    _write(session, "kg_invalidate", {"id": id, **arguments})


def _link_id(session: Session, names: Sequence[str], valid_at: str, agent: str | None) -> str:
    """The id of the only link with these names that is true at a time."""
    subject, relation, object = names
    found = session.call(
        "find_paths",
        source=subject,
        target=object,
        relation=relation,
        depth=1,
        direction="out",
        valid_at=valid_at,
        agent=agent,
    )
    ids: list[str] = [path["links"][0]["id"] for path in found["paths"]]
    hint = "give the link's id; `hive kg timeline SUBJECT` lists them"
    if not ids:
        raise NotFound(f"found no such link that is true at {found['valid_at']}", hint=hint)
    if len(ids) > 1:
        raise ConfigError(f"several links match: {', '.join(id[:12] for id in ids)}", hint=hint)
    return ids[0]


@command("entity", example='hive kg entity Acme --alias "Acme Ltd"')
@click.argument("name")
@click.option("--alias", "aliases", multiple=True, help="Another name for it; repeatable.")
@_writing
def entity(session: Session, **arguments: Any) -> None:
    """Register an entity, or add aliases to it."""
    _write(session, "entity_register", arguments)


@command("merge", example="hive kg merge ACME Acme")
@click.argument("name")
@click.argument("into")
@_writing
def merge(session: Session, **arguments: Any) -> None:
    """Merge the entity NAME into INTO, for your organisation's links only."""
    _write(session, "entity_merge", arguments)


@command("split", example="hive kg split ACME")
@click.argument("name")
@_writing
def split(session: Session, **arguments: Any) -> None:
    """Make an alias or merged name a separate entity again."""
    _write(session, "entity_split", arguments)


def _write(session: Session, operation: str, arguments: Mapping[str, Any]) -> None:
    written = session.call(operation, **arguments)
    session.warn(written)
    session.emit(written, written["id"])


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
@_writing
def import_(
    session: Session,
    file: Path,
    encoding: str | None,
    dry_run: bool,
    all_or_nothing: bool = False,
    inclusive_end: bool = False,
    **where: Any,
) -> None:
    """Import links from a JSONL, JSON, CSV or TSV file.

    The fields are subject, relation and object, and optionally valid_from, valid_until and
    observed_by. The whole file is checked first; invalid links are reported and the rest are
    imported. Links that the agent already wrote in the namespace are skipped, so an import can be
    repeated. FILE `-` reads stdin.
    An ai-memory or MCP memory export is imported with its memories, as by `hive import`.
    """
    from hive.importers.links import BATCH_COUNT, FILE_BYTES_MAX, LinkFile, MemoryExport
    from hive.importers.patience import with_patience
    from hive.importers.writing import require_admissible, screen

    from ..common.progress import bar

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
        count, written = source.check(), 0
    except MemoryExport:
        if file.suffix.lower() not in (".json", *_JSONL):
            raise
        _import_export(session, file, encoding, dry_run, where)
        return
    ignored = sorted(source.ignored_fields)
    if ignored:
        session.say(f"Ignoring these fields: {', '.join(map(repr, ignored))}")
    for fault in source.faults:
        session.say(f"Left out: {fault}")
    for hint in dict.fromkeys(fault.hint for fault in source.faults):
        session.say(f"Hint: {hint}")
    if not dry_run:
        with (
            session.client() as client,
            bar("Importing links", count) as advance,
            reporting_progress(lambda: f"{written:,} links were imported" if written else ""),
        ):
            caller = with_patience(client, session.say)
            links = (each.values() for batch in source.batches() for each in batch)
            placed = ((f"link {at}", each) for at, each in enumerate(links, 1))
            session.warn({"warnings": screen(client.call("destination", **where), placed)})
            if count > BATCH_COUNT:
                require_admissible(caller, where, source)
            for batch in source.batches():
                written += caller.call("link_many", links=batch, **where)["written"]
                advance(len(batch))
    _report_import(session, count, written, dry_run, ignored, source.fault_count)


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


@command("resolve", example='hive kg resolve "Acme Ltd"')
@click.argument("alias")
@_options(_as_of, _prefix, _agent, _follow)
def resolve(session: Session, **arguments: Any) -> None:
    """Show the entity that a name refers to, for each organisation that defines it."""
    found = session.call("entity_get_by_alias", **given(arguments))
    rows = [
        (
            quoted(each["name"]) + _via(each),
            quoted(each["org_name"]),
            ", ".join(map(quoted, each["aliases"])),
        )
        for each in found["entities"]
    ]
    session.emit(found, table([("ENTITY", "DEFINED BY", "ALIASES"), *rows] if rows else []))
    if not rows and not session.is_json:
        session.say("No entity is registered under this name.")
    _suggest(session, found, arguments)


def _suggest(session: Session, found: Mapping[str, Any], arguments: Mapping[str, Any]) -> None:
    names = [
        f"{quoted(each['name'])} ({each['via']} used by {quoted(each['org_name'])})"
        for each in found.get("suggestions", ())
    ]
    if names and not (session.is_json or arguments["follow"]):
        session.say(f"Similar names: {', '.join(names)}. Add --follow to include them.")


def _via(item: Mapping[str, Any]) -> str:
    return f" (via {item['via']})" if "via" in item else ""


@command("query", example="hive kg query Alice --depth 2 --valid-at 2025-01-01")
@click.argument("entity")
@_options(
    _depth(1), _direction("out"), _invalidated, _filters, _follow, reach_options, _paging(100)
)
def query(session: Session, **arguments: Any) -> None:
    """List the links around an entity or memory, nearest first.

    Without --valid-at, links of every interval are listed, except invalidated ones.
    """
    _check_invalidated(arguments)
    _ask(session, "kg_query", "links", arguments, link_table)


@command("timeline", example="hive kg timeline Alice")
@click.argument("entity")
@_options(_direction("both"), _filters, _follow, reach_options, _paging(100))
def timeline(session: Session, **arguments: Any) -> None:
    """List an entity's links in the order in which they became true, invalidated ones included."""
    _ask(session, "kg_timeline", "links", arguments, link_table)


@command("paths", example="hive kg paths Alice Rotterdam")
@click.argument("source")
@click.argument("target")
@_options(_depth(5), _direction("both"), _filters, _follow, reach_options, _paging(10))
def paths(session: Session, **arguments: Any) -> None:
    """Find the paths between two entities or memories, shortest first."""
    _ask(session, "find_paths", "paths", arguments, _group_tables)


@command("contradictions", example="hive kg contradictions --relation works_at")
@click.argument("entity", required=False)
@click.option("--between-orgs", is_flag=True, help="Only where several organisations are involved.")
@_options(_filters, _follow, reach_options, _paging(20))
def contradictions(session: Session, **arguments: Any) -> None:
    """Find links that give one subject and relation different objects at the same time.

    Links with the relation `contradicts` are listed too. Hive does not know which relations allow
    several objects: use --relation to check one that does not.
    """
    _ask(session, "kg_contradictions", "contradictions", arguments, _group_tables)


@command("export", example="hive kg export -o graph.graphml")
@click.argument("entity", required=False)
@click.option("-o", "--output", type=NEW_FILE, default="-", help="The file.  [default: stdout]")
@click.option(
    "--format",
    type=click.Choice(["graphml", "jsonl"]),
    help="The format.  [default: jsonl for a .jsonl file, else graphml]",
)
@_options(_depth(1), _direction("both"), _invalidated, _filters)
def export(session: Session, output: Path, format: str | None, **arguments: Any) -> None:
    """Export the whole graph, or the part around ENTITY, as GraphML or JSONL."""
    from hive.graph.graphml import graphml_lines

    if not format and output.suffix.lower() in (".csv", ".tsv", ".json", ".dot", ".gexf"):
        raise click.UsageError(f"cannot write {output.suffix}: name a .graphml or .jsonl file")
    _check_invalidated(arguments)
    if arguments["entity"] is None:
        warn_ignored("without ENTITY", "--depth", "--direction")
        del arguments["entity"], arguments["depth"], arguments["direction"]
    operation = "kg_query" if "entity" in arguments else "kg_links"
    summary: dict[str, Any] = {"file": str(output), "count": 0}

    def links() -> Iterator[Mapping[str, Any]]:
        for page in _pages(session, operation, "links", count=sys.maxsize, **arguments):
            if page["truncated"] and not page["cursor"]:
                raise StateError(_WORK_LIMIT, hint=f"export the whole graph, or {_NARROW}")
            summary.update(count=summary["count"] + len(page["links"]), digest=page["digest"])
            yield from page["links"]

    is_jsonl = format == "jsonl" if format else output.suffix.lower() in _JSONL
    lines = map(json.dumps, links()) if is_jsonl else graphml_lines(links())
    write_once(output, b"".join(f"{line}\n".encode() for line in lines))
    session.emit(summary, f"Links exported: {summary['count']:,}")


def _check_invalidated(arguments: Mapping[str, Any]) -> None:
    if arguments["valid_at"]:
        warn_ignored("with --valid-at, which lists all that was true then", "--include-invalidated")


def _pages(
    session: Session, operation: str, key: str, count: int, **arguments: Any
) -> Iterator[dict[str, Any]]:
    with session.client() as client:
        while count > 0:
            page = client.call(operation, count=min(count, _PAGE_COUNTS[key]), **arguments)
            session.warn(page)
            yield page
            count = count - len(page[key]) if page["cursor"] else 0
            # Reuse the times that the node resolved, so that `now` is the same on every page.
            arguments |= {name: page[name] for name in ("cursor", "as_of", "valid_at")}


def _ask(
    session: Session,
    operation: str,
    key: str,
    arguments: Mapping[str, Any],
    render: Callable[[Sequence[Mapping[str, Any]]], str],
) -> None:
    check_reach(arguments)
    with session.explained("Indexing new deltas or reading a large part of the graph..."):
        pages = list(_pages(session, operation, key, **given(arguments)))
    found = [item for page in pages for item in page[key]]
    answer = pages[-1] | {key: found}
    if "reach" in answer:
        answer["reach"] = min((page["reach"] for page in pages), key=lambda each: each["complete"])
    session.emit(answer, f"{render(found)}\ndigest {answer['digest']}" if found else "")
    if session.is_json:
        return
    if answer["final"]:
        session.say("Final: nothing will be added at or before that time.")
    say_reach(session, answer)
    if answer["cursor"]:
        names = [name for name in ("as_of", "valid_at") if arguments[name] == "now"]
        flags = " ".join(
            f"--{name.replace('_', '-')} {answer[name]}" for name in (*names, "cursor")
        )
        session.say(f"Truncated: raise --count, or continue with {flags}")
    elif answer["truncated"]:
        session.say(f"Truncated: {_WORK_LIMIT}; {_NARROW}.")
    elif not found:
        session.say(f"No {key} found.{_INCOMING if arguments.get('direction') == 'out' else ''}")
    _suggest(session, answer, arguments)


def _group_tables(groups: Sequence[Mapping[str, Any]]) -> str:
    return "\n\n".join(map(_group_table, groups))


def _group_table(group: Mapping[str, Any]) -> str:
    text, shown = link_table(group["links"]), len(group["links"])
    if group.get("truncated"):
        text += f"\nTruncated: the newest {shown} of {group['link_count']:,} links."
    return text


def link_table(links: Sequence[Mapping[str, Any]]) -> str:
    rows = [
        (
            link["id"][:12],
            *(quoted(link[field]) for field in ("subject", "relation", "object")),
            _day_or_time(link["valid_from"]),
            _day_or_time(link["valid_until"])
            + (" (invalidated)" if link["invalidated_by"] else ""),
            whose(link["author_name"], link["org_name"]) + _via(link),
        )
        for link in links
    ]
    headings = ("ID", "SUBJECT", "RELATION", "OBJECT", "FROM", "UNTIL", "AUTHOR")
    heading, *lines = table([headings, *rows]).split("\n")
    marked = ("\n  ".join([line, *marks(link)]) for line, link in zip(lines, links, strict=True))
    return "\n".join([heading, *marked])


def _day_or_time(time: str | None) -> str:
    return time.removesuffix("T00:00:00Z") if time else "-"


for _command in (link, invalidate, entity, merge, split, import_):
    kg.add_command(_command)
for _command in (resolve, query, timeline, paths, contradictions, export):
    kg.add_command(_command)
