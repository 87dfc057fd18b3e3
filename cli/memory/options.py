"""Options and output that the memory commands share."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, TypeVar

import click

from ..common.inputs import MOMENT, SOURCE_BYTES_MAX, TIME, Duration, Seconds
from ..common.output import line, plain, quoted, unbroken, whose
from ..common.times import moment

F = TypeVar("F", bound=Callable[..., Any])

NAMED_COUNT_MAX: Final = 5
REASON_WIDTH: Final = 300
_FLAWS: Final = {
    **{each: f"which was {each}" for each in ("invalidated", "forgotten", "removed")},
    "disputed": "which is disputed",
    "revoked": "whose author's key was revoked",
    "cut_off": "which was cut off",
}


def combined(*options: Callable[[Any], Any]) -> Callable[[F], F]:
    """One decorator that adds all of these options, in this order."""

    def decorate(function: F) -> F:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


def json_object(ctx: click.Context, param: click.Parameter, text: str | None) -> object:
    if text is None:
        return None
    try:
        found = json.loads(text)
    except ValueError, RecursionError:
        found = None
    if not isinstance(found, dict):
        from hive.api.values import object_example

        example = object_example(text)
        raise click.BadParameter(f"expected a JSON object, such as {param.opts[-1]} '{example}'")
    return found


acting_agent = click.option(
    "-a", "--agent", help="The agent to act as.  [default: the home's agent]"
)
viewing_agent = click.option("-a", "--agent", help="Show only what this agent may read.")
prefix_option = click.option(
    "-p", "--prefix", "-n", "--namespace", "prefix", help="Only this namespace and its children."
)
scope_option = click.option(
    "--scope-id",
    multiple=True,
    metavar="ID",
    help="Any user or session id; it selects a child of the namespace (repeat to nest).",
)
offset_option = click.option("--offset", type=click.IntRange(min=0), help="Results to skip.")
key_options = combined(
    click.option("-k", "--key", help="The memory's key, instead of an id."),
    click.option("-n", "--namespace", help="The key's namespace.  [default: the home's namespace]"),
    scope_option,
    click.option("--org", help="The key's organisation.  [default: this node's]"),
)
cursor_option = click.option("--cursor", help="Continue where an earlier command stopped.")
must_see_option = click.option(
    "--must-see",
    multiple=True,
    metavar="ID",
    help="First wait up to 5 s until this node has this write (repeatable).",
)
where_options = combined(
    click.option(
        "--where",
        metavar="JSON",
        callback=json_object,
        help='Only with this metadata, such as {"row": {"$gte": 3}}.',
    ),
    click.option("--key-prefix", help="Only memories whose key starts with this."),
)
filter_options = combined(
    prefix_option,
    scope_option,
    click.option("--org", help="Only memories of this organisation."),
    click.option("--author", help="Only memories of agents with this name or hex inception."),
    click.option("-t", "--tag", "tags", multiple=True, help="Require this tag (repeatable)."),
    click.option("--kind", "kinds", multiple=True, help="Only this kind (repeat for any of them)."),
    click.option("--source", help="Only from this source, or an import's name or path."),
    where_options,
    click.option("--since", type=TIME, help="Created from this time: ISO 8601, yesterday or 2h."),
    click.option("--until", type=TIME, help="Created at or before this time."),
    click.option("--on", metavar="DATE", help="Created on this day, month or year (UTC)."),
    click.option("--valid-at", type=TIME, help="True at this time."),
)
history_options = combined(
    click.option("--as-of", type=TIME, help="As hive knew it at this time."),
    click.option("--include-superseded", is_flag=True, help="Include replaced versions."),
    must_see_option,
)
field_options = combined(
    click.option("-s", "--source", help="Where the text comes from."),
    click.option("-t", "--tag", "tags", multiple=True, help="A tag (repeatable)."),
    click.option("--title", help="A short title."),
    click.option("--kind", help="A category of your choice, such as fact or decision."),
    click.option("--priority", type=click.IntRange(0, 10), help="1 (lowest) to 10; 0 for none."),
    click.option("--confidence", type=click.FloatRange(0, 1), help="How sure the author is."),
    click.option("--metadata", metavar="JSON", callback=json_object, help="Any JSON object."),
    click.option("--valid-from", "valid_from_ms", type=MOMENT, help="When the fact became true."),
    click.option(
        "--valid-until", "valid_until_ms", type=MOMENT, help="When it stopped being true."
    ),
    click.option("--created-at", "created_at_ms", type=MOMENT, help="Its original date."),
    click.option("--expires-at", "expires_at_ms", type=MOMENT, help="Erase it at this time."),
    click.option(
        "--ttl",
        "ttl_s",
        type=Duration(Seconds(min=0.001)),
        help="Erase it after this time: seconds, or such as 12h or 30d.",
    ),
)


def count_option(default: int) -> Callable[[F], F]:
    """`--count`, the size of one page."""
    return click.option(
        "-c",
        "--count",
        type=click.IntRange(1, 1_000),
        default=default,
        show_default=True,
        help="Maximum number of results.",
    )


check_locally_option = click.option(
    "--check-locally",
    is_flag=True,
    help="Check the condition on this node only, although other nodes may accept it too.",
)
queue_option = click.option(
    "--queue/--no-queue",
    default=None,
    help="Keep the write in the outbox if the node is offline.  [default: the setting `outbox`]",
)


def given(options: Mapping[str, Any]) -> dict[str, Any]:
    """Drops unset options, so that the operation's defaults apply."""
    return {
        name: value
        for name, value in options.items()
        if value is not None and (value is not False or name == "queue") and value != ()
    }


def with_source_paths(filters: dict[str, Any]) -> dict[str, Any]:
    """Only this process knows the working folder, so it adds the paths that `--source` can mean."""
    paths = paths_of(filters["source"]) if filters.get("source") else []
    return filters | {"source_paths": paths} if paths else filters


def paths_of(source: str) -> list[str]:
    """The absolute paths that a source may stand for: with its links kept, and resolved."""
    from hive.importers.model import typed_path

    try:
        typed = typed_path(Path(os.path.expanduser(source)))
    except OSError:  # the working folder was deleted
        return []
    paths = dict.fromkeys((typed, os.path.realpath(typed)))
    return [x for x in paths if x != source and x.isprintable() and len(x) <= SOURCE_BYTES_MAX]


def shown(hit: Mapping[str, Any]) -> str:
    """A line of provenance, then the indented memory."""
    who = whose(hit["author_name"] or hit["author"][:12], hit["org_name"])
    writer_org = hit.get("writer_org_name", hit["org_name"])
    is_foreign = writer_org != hit["org_name"]
    name = hit.get("writer_label", hit["writer_name"])
    writer = whose(name, writer_org) if is_foreign else quoted(name)
    where = f"through {writer}, {hit['region']}"
    head = (
        f"{hit['id'][:12]}  {hit['namespace']}  {moment(hit['hlc_ms'])}  {who}, {where}{_span(hit)}"
    )
    source = f"\n    from {line(hit['source'], 100)}" if hit.get("source") else ""
    title = f"\n    # {line(hit['title'], 100)}" if hit.get("title") else ""
    body = "\n".join(f"    {each}" for each in plain(hit["text"]).splitlines())
    # Marks are indented less than the text, so that no text can pass for a mark.
    return f"{unbroken(head)}{source}{title}\n{body}" + "".join(f"\n  {x}" for x in marks(hit))


def marks(hit: Mapping[str, Any]) -> Iterator[str]:
    """What others say about a memory: `!` warns, `+` supports and `>` quotes."""
    if hit.get("state", "current") != "current":
        yield f"! {hit['state']}{_because(hit.get('state_reason'))}"
    if hit.get("author_revoked"):
        yield f"! its author's key was revoked{_because(hit['author_revoked'])}"
    for each in hit.get("rests_on", ()):
        yield f"! rests on {each['id'][:12]}, {_FLAWS[each['state']]}{_because(each['reason'])}"
    for each in hit.get("disputed_by", ()):
        yield f"! {_stance(each, 'disputed', 'contradicts')}"
    for each in hit.get("confirmed_by", ()):
        yield f"+ {_stance(each, 'confirmed', 'agrees with')}"
    if duplicates := hit.get("also_stated_by"):
        names = list(dict.fromkeys(whose(x["author_name"], x["org_name"]) for x in duplicates))
        listed = ", ".join(names[:NAMED_COUNT_MAX]) + " and others" * (len(names) > NAMED_COUNT_MAX)
        counts = f"duplicates: {hit['copy_count']}, organisations: {hit['corroboration']}"
        latest = f", last on {moment(hit['last_stated_ms'])}" if "last_stated_ms" in hit else ""
        yield f"+ also stated by {listed} ({counts}){latest}"
    for each in hit.get("cited_by", ()):
        verb, who = "corrected" if each["is_correction"] else "cited", _author(each)
        yield f"> {verb} in {each['id'][:12]} by {who}{_because(each['text'])}"
    if hit.get("evidence_truncated"):
        yield "… more: see `hive lineage` and `hive kg query ID --direction in`"
    if hit.get("match") == "weak":
        yield "? weak match"


def _stance(stance: Mapping[str, Any], verb: str, relation: str) -> str:
    reason = f"{relation} {stance['memory'][:12]}" if "memory" in stance else stance["reason"]
    earlier = " (an earlier version)" * stance.get("earlier_version", False)
    return f"{verb}{earlier} by {_author(stance)}{_because(reason)}"


def _author(statement: Mapping[str, Any]) -> str:
    return whose(statement["author_name"], statement["org_name"])


def _because(reason: str | None) -> str:
    return f": {line(reason, REASON_WIDTH)}" if reason else ""


def _span(hit: Mapping[str, Any]) -> str:
    ends = {"from": hit.get("valid_from_ms"), "until": hit.get("valid_until_ms")}
    told = "".join(f" {word} {moment(at_ms)}" for word, at_ms in ends.items() if at_ms)
    ended_ms = hit.get("invalidated_from_ms")
    told = told and f"; true{told}"
    told += f"; expires {moment(hit['expires_at_ms'])}" if "expires_at_ms" in hit else ""
    return told + (f"; invalidated from {moment(ended_ms)}" if ended_ms else "")
