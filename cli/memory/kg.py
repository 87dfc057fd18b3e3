"""`hive kg`: write to and query the knowledge graph."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

import click

from hive.errors import ConfigError, NotFound, StateError

from ..common.command import command, group
from ..common.files import file_label, write_once
from ..common.flags import warn_ignored
from ..common.inputs import DELTA_ID, NAMESPACE, NEW_FILE, TIME
from ..common.output import counted, quoted, table
from ..common.session import Session
from .kg_import import import_
from .kg_match import match
from .kg_options import as_of_option, graph_prefix_option, paging_options, signer_options
from .kg_output import continuation, link_table, pages, pages_from, via_note
from .kg_summary import overview_tables, summary_notes
from .options import acting_agent, combined, given
from .reach import check_reach, reach_options, say_reach

if TYPE_CHECKING:
    from hive.client.client import Client

F = TypeVar("F", bound=Callable[..., Any])

_JSONL: Final = (".jsonl", ".ndjson")
_WORK_LIMIT: Final = "the query reached its work limit"
_INCOMING: Final = " `--direction both` includes incoming links."
_NARROW: Final = "narrow it with --relation, --valid-at or --prefix"

_invalidated = click.option("--include-invalidated", is_flag=True, help="Keep invalidated links.")
_follow = click.option(
    "--follow",
    is_flag=True,
    help="Also follow other spellings of a name, and other organisations' aliases.",
)
_writing = combined(
    click.option(
        "-n",
        "--namespace",
        type=NAMESPACE,
        help="The namespace to write to.  [default: the home's namespace]",
    ),
    acting_agent,
)
_filters = combined(
    click.option("-r", "--relation", help="Only links with this relation."),
    click.option("--valid-at", type=TIME, help="Only links that were true then, or `now`."),
    as_of_option,
    graph_prefix_option,
    acting_agent,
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


@group("kg", example="hive kg link Alice works_at Acme && hive kg query Alice")
def kg() -> None:
    """Write to and query the temporal knowledge graph.

    Times are in UTC unless they have an offset. Names are case-sensitive, and
    queries suggest other spellings.
    """


@command("link", example="hive kg link Alice works_at Acme --valid-from 2024-03-01")
@click.argument("subject")
@click.argument("relation")
@click.argument("object")
@click.option("--valid-from", type=TIME, help="When it became true (inclusive).")
@click.option("--valid-until", type=TIME, help="When it stopped being true (exclusive).")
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
@click.option("--valid-until", type=TIME, help="When it stopped being true.  [default: now]")
@click.option("--reason", default="", help="Why; it is stored with the invalidation.")
@acting_agent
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
    session.emit(written, written["id"])


@command("resolve", example='hive kg resolve "Acme Ltd"')
@click.argument("alias")
@combined(as_of_option, graph_prefix_option, acting_agent, _follow)
def resolve(session: Session, **arguments: Any) -> None:
    """Show the entity that a name refers to, for each organisation that defines it."""
    found = session.call("entity_get_by_alias", **given(arguments))
    rows = [
        (
            quoted(each["name"]) + via_note(each),
            quoted(each["org_name"]),
            ", ".join(map(quoted, each["aliases"])),
        )
        for each in found["entities"]
    ]
    session.emit(found, table([("ENTITY", "DEFINED BY", "ALIASES"), *rows] if rows else []))
    if not rows:
        session.say_nothing_found("No entity is registered under this name.")
    _suggest(session, found, arguments)


def _suggest(session: Session, found: Mapping[str, Any], arguments: Mapping[str, Any]) -> None:
    if session.is_json:
        return
    resolved = {entry["name"] for entry in found["entities"]} if "alias" in arguments else set()
    suggestions = [entry for entry in found.get("suggestions", ()) if entry["name"] not in resolved]
    names = [
        f"{quoted(entry['name'])} ({entry['via']} used by {quoted(entry['org_name'])})"
        for entry in suggestions
        if entry["via"] != "similar"
    ]
    if names and not arguments["follow"]:
        session.say(f"Similar names: {', '.join(names)}. Add --follow to include them.")
    if others := [quoted(entry["name"]) for entry in suggestions if entry["via"] == "similar"]:
        session.say(f"Other names to try: {', '.join(others)}.")


@command("query", example="hive kg query Alice --depth 2 --valid-at 2025-01-01")
@click.argument("entity", required=False)
@click.option(
    "--disagreements", is_flag=True, help="Only disputed links, and where organisations differ."
)
@combined(
    _depth(1),
    _direction("out"),
    _invalidated,
    _filters,
    signer_options,
    _follow,
    reach_options,
    paging_options(100),
)
def query(session: Session, **arguments: Any) -> None:
    """List the links around an entity or memory, nearest first.

    Without ENTITY, show the graph's relations and main entities, or the links of one --relation.
    Without --valid-at, links of every interval are listed, except invalidated ones.
    """
    _check_invalidated(arguments)
    if arguments["disagreements"]:
        warn_ignored("with --disagreements", "--depth", "--direction")
    elif arguments["entity"] is None:
        warn_ignored("without ENTITY", "--depth", "--direction", "--follow")
    _ask(session, "kg_query", "links", arguments, link_table)


@command("timeline", example="hive kg timeline Alice")
@click.argument("entity")
@combined(_direction("both"), _filters, signer_options, _follow, reach_options, paging_options(100))
def timeline(session: Session, **arguments: Any) -> None:
    """List an entity's links in the order in which they became true, invalidated ones included."""
    _ask(session, "kg_timeline", "links", arguments, link_table)


@command("paths", example="hive kg paths Alice Rotterdam")
@click.argument("source")
@click.argument("target")
@combined(
    _depth(5),
    _direction("both"),
    _filters,
    signer_options,
    _follow,
    reach_options,
    paging_options(10),
)
def paths(session: Session, **arguments: Any) -> None:
    """Find the paths between two entities or memories, shortest first."""
    _ask(session, "find_paths", "paths", arguments, _path_tables)


@command("contradictions", example="hive kg contradictions --relation works_at")
@click.argument("entity", required=False)
@click.option("--between-orgs", is_flag=True, help="Only where several organisations are involved.")
@combined(_filters, _follow, reach_options, paging_options(20))
def contradictions(session: Session, **arguments: Any) -> None:
    """Find links that give one subject and relation different objects at the same time.

    Links with the relation `contradicts` are listed too. Hive does not know which relations allow
    several objects: use --relation to check one that does not.
    """
    _ask(session, "kg_contradictions", "contradictions", arguments, _contradiction_tables)


@command("export", example="hive kg export -o graph.graphml")
@click.argument("entity", required=False)
@click.option("-o", "--output", type=NEW_FILE, default="-", help="The file.  [default: stdout]")
@click.option(
    "--format",
    type=click.Choice(["graphml", "jsonl"]),
    help="The format.  [default: jsonl for a .jsonl file, else graphml]",
)
@combined(_depth(1), _direction("both"), _invalidated, _filters)
def export(session: Session, output: Path, format: str | None, **arguments: Any) -> None:
    """Export the whole graph, or the part around ENTITY, as GraphML or JSONL."""
    from hive.graph.graphml import graphml_lines
    from hive.importers.exporting import Placements

    if not format and output.suffix.lower() in (".csv", ".tsv", ".json", ".dot", ".gexf"):
        raise click.UsageError(f"cannot write {output.suffix}: name a .graphml or .jsonl file")
    _check_invalidated(arguments)
    if arguments["entity"] is None:
        warn_ignored("without ENTITY", "--depth", "--direction")
        del arguments["entity"], arguments["depth"], arguments["direction"]
    operation = "kg_query" if "entity" in arguments else "kg_links"
    summary: dict[str, Any] = {"file": str(output), "count": 0}

    def links(client: Client) -> Iterator[Mapping[str, Any]]:
        placements = Placements(client)
        for page in pages_from(session, client, operation, "links", sys.maxsize, arguments):
            if page["truncated"] and not page["cursor"]:
                raise StateError(_WORK_LIMIT, hint=f"export the whole graph, or {_NARROW}")
            summary.update(count=summary["count"] + len(page["links"]), digest=page["digest"])
            if "beyond_depth" in page:
                summary["beyond_depth"] = page["beyond_depth"]
            yield from ({**link, **placements.of(link)} for link in page["links"])

    is_jsonl = format == "jsonl" if format else output.suffix.lower() in _JSONL
    with session.client() as client:
        lines = map(json.dumps, links(client)) if is_jsonl else graphml_lines(links(client))
        write_once(output, (f"{line}\n".encode() for line in lines))
    session.emit(summary, f"Exported {counted(summary['count'], 'link')} to {file_label(output)}.")
    if not session.is_json:
        _say_beyond_depth(session, summary, arguments)


def _say_beyond_depth(
    session: Session, answer: Mapping[str, Any], arguments: Mapping[str, Any]
) -> None:
    if answer.get("beyond_depth") is not False and "beyond_depth" in answer:
        verb = "go" if answer["beyond_depth"] else "may go"
        session.say(f"Links {verb} on beyond depth {arguments['depth']}.")


def _check_invalidated(arguments: Mapping[str, Any]) -> None:
    if arguments["valid_at"]:
        warn_ignored("with --valid-at, which lists all that was true then", "--include-invalidated")


def _ask(
    session: Session,
    operation: str,
    key: str,
    arguments: Mapping[str, Any],
    render: Callable[[Sequence[Mapping[str, Any]]], str],
) -> None:
    check_reach(arguments)
    with session.explained("Indexing new writes or reading a large part of the graph..."):
        received = list(pages(session, operation, key, **given(arguments)))
    found = [item for page in received for item in page[key]]
    answer = received[0] | received[-1] | {key: found}  # only the first page has counts
    if "crowded_out" in answer:
        orgs = {link["org"] for link in found}
        answer["crowded_out"] = [link for link in answer["crowded_out"] if link["org"] not in orgs]
    if "reach" in answer:
        answer["reach"] = min(
            (page["reach"] for page in received), key=lambda each: each["complete"]
        )
    parts = overview_tables(answer)
    if found:
        # Two nodes compare digests to check that they see the same past.
        digest = f"\ndigest {answer['digest']}" if arguments["as_of"] else ""
        parts.append(render(found) + digest)
    if answer.get("crowded_out"):
        parts.append(f"Also from other organisations:\n{link_table(answer['crowded_out'])}")
    session.emit(answer, "\n\n".join(parts))
    if session.is_json:
        return
    if answer["final"]:
        session.say("Final: nothing will be added at or before that time.")
    say_reach(session, answer)
    if answer["cursor"]:
        session.say(f"Truncated: raise --count, or continue with {continuation(answer, arguments)}")
    elif answer["truncated"]:
        session.say(f"Truncated: {_WORK_LIMIT}; {_NARROW}.")
    elif not parts:
        is_outgoing = arguments.get("direction") == "out" and not arguments.get("disagreements")
        is_overview = "entities" in answer
        session.say_nothing_found(
            f"No {key} found.{_INCOMING if is_outgoing and not is_overview else ''}"
        )
    _say_beyond_depth(session, answer, arguments)
    for note in summary_notes(answer):
        session.say(note)
    _suggest(session, answer, arguments)


def _path_tables(paths: Sequence[Mapping[str, Any]]) -> str:
    return "\n\n".join(
        f"A path of {counted(len(path['links']), 'link')}:\n{_group_table(path)}" for path in paths
    )


def _contradiction_tables(groups: Sequence[Mapping[str, Any]]) -> str:
    return "\n\n".join(f"A possible contradiction:\n{_group_table(group)}" for group in groups)


def _group_table(group: Mapping[str, Any]) -> str:
    text, shown = link_table(group["links"]), len(group["links"])
    if group.get("truncated"):
        text += f"\nTruncated: the newest {shown} of {group['link_count']:,} links."
    return text


for _command in (link, invalidate, entity, merge, split, import_):
    kg.add_command(_command)
for _command in (resolve, query, match, timeline, paths, contradictions, export):
    kg.add_command(_command)
