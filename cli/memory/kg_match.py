"""`hive kg match`: answer a pattern query as a table."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import click

from ..common.command import command
from ..common.inputs import TIME
from ..common.output import counted, quoted, table, whose
from ..common.session import Session
from .kg_options import as_of_option, graph_prefix_option, paging_options, signer_options
from .kg_output import continuation, link_table, pages
from .kg_summary import relations_to_try
from .options import acting_agent, combined, given, json_object


def _patterns(
    context: click.Context, parameter: click.Parameter, texts: Sequence[str]
) -> list[Any]:
    """A pattern with options of its own, or a list of patterns, is written as JSON."""
    found = []
    for text in texts:
        is_json = text.lstrip().startswith(("{", "[")) and text.rstrip().endswith(("}", "]"))
        try:
            found.append(json.loads(text) if is_json else text)
        except ValueError, RecursionError:
            raise click.BadParameter(
                f"{text[:60]!r} is not valid JSON; put a name with brackets in double quotes"
            ) from None
    return found


@command("match", example="hive kg match '?who works_at ?firm' '?firm part_of+ Acme' --proof")
@click.argument("match", nargs=-1, required=True, metavar="PATTERN...", callback=_patterns)
@click.option(
    "--optional",
    multiple=True,
    metavar="PATTERN",
    callback=_patterns,
    help="Add its variables to the rows for which it holds; repeatable.",
)
@click.option(
    "--without",
    multiple=True,
    metavar="PATTERN",
    callback=_patterns,
    help="Leave out the rows for which it holds; repeatable.",
)
@click.option(
    "--where", metavar="JSON", callback=json_object, help='Such as {"?score": {"$gte": 7.5}}.'
)
@click.option("--select", multiple=True, metavar="?VAR", help="A column.  [default: all]")
@click.option("--count-of", metavar="?VAR", help="Count its values for each row, as ?count.")
@click.option("--order", multiple=True, metavar="?VAR", help="Sort by it; -?VAR is descending.")
@click.option("--proof", is_flag=True, help="Show the signed links that prove each row.")
@signer_options
@click.option("--valid-at", type=TIME, help="Only links that were true then, or `now`.")
@combined(as_of_option, graph_prefix_option, acting_agent, paging_options(100))
def match(session: Session, **arguments: Any) -> None:
    """Find every way in which patterns of links hold together.

    A PATTERN is a subject, a relation and an object. An end is a ?variable, a word or a name in
    double quotes. `a|b` is either relation, and `+`, `*` or `{1,3}` repeats it. A JSON object
    gives a pattern its own options, and a JSON list joins several in --optional or --without.
    """
    with session.explained("Indexing new writes or reading a large part of the graph..."):
        answer = _joined(list(pages(session, "kg_match", "rows", **given(arguments))))
    parts = [_rows(answer), *_proofs(answer)] if answer["rows"] else []
    if parts and arguments["as_of"]:
        parts[-1] += f"\ndigest {answer['digest']}"
    session.emit(answer, "\n\n".join(filter(None, parts)))
    if session.is_json:
        return
    if not answer["rows"]:
        session.say_nothing_found("No rows found.")
    for note in _notes(answer, arguments):
        session.say(note)


def _joined(found: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """One answer from its pages. Only the first has suggestions."""
    answer = found[0] | found[-1] | {"suggestions": found[0]["suggestions"]}
    for key in ("rows", "proofs"):
        if key in answer:
            answer[key] = [item for page in found for item in page[key]]
    if "links" in answer:
        answer["links"] = list({x["id"]: x for page in found for x in page["links"]}.values())
    aliases: dict[str, Any] = {}
    for alias in (alias for page in found for alias in page.get("aliases", ())):
        known = aliases.setdefault(alias["id"], alias)
        known["aliases"] = list(dict.fromkeys([*known["aliases"], *alias["aliases"]]))
    answer["complete"] = all(page["complete"] for page in found)
    if causes := [cause for page in found for cause in page.get("incomplete_because", ())]:
        answer["incomplete_because"] = list(dict.fromkeys(causes))
    return answer | ({"aliases": list(aliases.values())} if aliases else {})


def _rows(answer: Mapping[str, Any]) -> str:
    if not answer["columns"]:
        return "The patterns hold."
    return table([answer["columns"], *([*map(_cell, row)] for row in answer["rows"])])


def _cell(value: str | int | None) -> str:
    if isinstance(value, str):
        return '"-"' if value == "-" else quoted(value)
    return "-" if value is None else str(value)


def _proofs(answer: Mapping[str, Any]) -> Iterator[str]:
    links = {link["id"]: link for link in answer.get("links", ())}
    for number, ids in enumerate(answer.get("proofs", ()), 1):
        if ids:
            yield f"Proof of row {number}:\n{link_table([links[id] for id in ids])}"
    rows = [
        (
            alias["id"][:12],
            quoted(alias["entity"]),
            ", ".join(map(quoted, alias["aliases"])),
            whose(alias["author_name"], alias["org_name"]),
        )
        for alias in answer.get("aliases", ())
    ]
    if rows:
        yield f"Aliases in the proofs:\n{table([('ID', 'ENTITY', 'ALIASES', 'AUTHOR'), *rows])}"


def _notes(answer: Mapping[str, Any], arguments: Mapping[str, Any]) -> Iterator[str]:
    if unmatched := answer.get("unmatched"):
        pattern = f" ({unmatched['pattern']})" if unmatched["pattern"] else ""
        yield f"{unmatched['place']}{pattern}: {unmatched['cause']}."
    if not answer["complete"]:
        causes = [x for x in answer["incomplete_because"] if x not in answer.get("warnings", ())]
        yield " ".join(["Incomplete: this node lacks some of the links.", *causes])
    if answer["final"]:
        yield "Final: nothing will be added at or before that time."
    if answer["cursor"]:
        total = counted(answer["row_count"], "row")
        flags = continuation(answer, arguments)
        yield f"There are {total}: raise --count, or continue with {flags}"
    if others := answer.get("other_relations"):
        yield relations_to_try(others)
    if names := [quoted(entry["name"]) for entry in answer["suggestions"]]:
        yield f"Other names to try: {', '.join(names)}."
