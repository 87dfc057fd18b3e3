"""`hive recall`."""

from __future__ import annotations

from typing import Any, Final

import click

from ..command import command
from ..output import line, plain, quoted, unbroken, whose
from ..session import Session
from ..times import moment

CUT_OFF_MS: Final = 900_000
"""Beyond this age of what a node knows of revocations, who recalls is told of it."""
_INDEXING: Final = (
    "Indexing new memories before searching (about 50,000 per minute). It is safe to interrupt."
)


@command("recall", example='hive recall "which pump was replaced" --count 3')
@click.argument("text")
@click.option("-p", "--prefix", default="", help="Search only this namespace and its children.")
@click.option("-a", "--agent", help="The agent to search as.  [default: the home's agent]")
@click.option(
    "-c",
    "--count",
    type=click.IntRange(1, 1_000),
    default=10,
    show_default=True,
    help="Maximum number of results.",
)
@click.option(
    "--exact", is_flag=True, help="Use exhaustive search, which ranks the same on every node."
)
def recall(
    session: Session, text: str, prefix: str, agent: str | None, count: int, exact: bool
) -> None:
    """Search memories by keyword and meaning, and show their provenance.

    Only namespaces that the agent may recall from are searched.
    """
    from ..inputs import checked_prefix, checked_text

    text, prefix = checked_text(text, "the query"), checked_prefix(prefix)
    with session.explained(_INDEXING):
        found = session.call(
            "recall", agent=agent, text=text, prefix=prefix, count=count, exact=exact
        )
    hits = found["hits"]
    session.emit(found, "\n\n".join(shown(hit) for hit in hits))
    if not hits and not session.is_json:
        session.say("No memories found.")
    if (age_ms := found["freshness_age_ms"] or 0) > CUT_OFF_MS:
        session.say(cut_off(age_ms))


def cut_off(age_ms: int) -> str:
    """What an answer of a node that hears nobody is worth."""
    return (
        f"This node has been disconnected for {age_ms // 60_000} min and may be missing recent "
        "writes, forgets and revocations. See `hive doctor`."
    )


def shown(hit: dict[str, Any]) -> str:
    """Where it comes from, on one line, then the text behind a margin."""
    who = whose(hit["author_name"] or hit["author"][:12], hit["org_name"])
    writer_org = hit.get("writer_org_name", hit["org_name"])  # an older node does not say
    is_foreign = writer_org != hit["org_name"]
    writer = whose(hit["writer_name"], writer_org) if is_foreign else quoted(hit["writer_name"])
    where = f"through {writer}, {hit['region']}"
    head = (
        f"{hit['id'][:12]}  {hit['namespace']}  {moment(hit['hlc_ms'])}  {who}, {where}{_span(hit)}"
    )
    source = f"\n    from {line(hit['source'], 100)}" if hit.get("source") else ""
    body = "\n".join(f"    {each}" for each in plain(hit["text"]).splitlines())
    return f"{unbroken(head)}{source}\n{body}"


def _span(hit: dict[str, Any]) -> str:
    """When it was true, as far as its author said; an older node does not tell."""
    ends = {"from": hit.get("valid_from_ms"), "until": hit.get("valid_until_ms")}
    told = "".join(f" {word} {moment(at_ms)}" for word, at_ms in ends.items() if at_ms)
    return told and f"; true{told}"
