"""Reads the pages of a graph answer, and prints links."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from ..common.output import quoted, table, whose
from ..common.session import Session
from .options import marks

if TYPE_CHECKING:
    from hive.client.client import Client

_PAGE_COUNTS: Final = {"links": 1_000, "rows": 1_000, "paths": 100, "contradictions": 100}


def pages(
    session: Session, operation: str, key: str, count: int, **arguments: Any
) -> Iterator[dict[str, Any]]:
    with session.client() as client:
        yield from pages_from(session, client, operation, key, count, arguments)


def pages_from(
    session: Session,
    client: Client,
    operation: str,
    key: str,
    count: int,
    arguments: dict[str, Any],
) -> Iterator[dict[str, Any]]:
    while count > 0:
        page = client.call(operation, count=min(count, _PAGE_COUNTS[key]), **arguments)
        session.warn(page)
        yield page
        count = count - len(page[key]) if page["cursor"] else 0
        # Reuse the times that the node resolved, so that `now` is the same on every page.
        arguments |= {name: page[name] for name in ("cursor", "as_of", "valid_at")}


def continuation(answer: Mapping[str, Any], arguments: Mapping[str, Any]) -> str:
    """The options that ask for the next page."""
    names = [name for name in ("as_of", "valid_at") if arguments[name] == "now"]
    return " ".join(f"--{name.replace('_', '-')} {answer[name]}" for name in (*names, "cursor"))


def via_note(item: Mapping[str, Any]) -> str:
    return f" (via {item['via']})" if "via" in item else ""


def link_table(links: Sequence[Mapping[str, Any]]) -> str:
    rows = [
        (
            link["id"][:12],
            *(quoted(link[field]) for field in ("subject", "relation", "object")),
            _day_or_time(link["valid_from"]),
            _day_or_time(link["valid_until"])
            + (" (invalidated)" if link["invalidated_by"] else ""),
            whose(link["author_name"], link["org_name"]) + via_note(link),
        )
        for link in links
    ]
    headings = ("ID", "SUBJECT", "RELATION", "OBJECT", "FROM", "UNTIL", "AUTHOR")
    heading, *lines = table([headings, *rows]).split("\n")
    marked = ("\n  ".join([line, *marks(link)]) for line, link in zip(lines, links, strict=True))
    return "\n".join([heading, *marked])


def _day_or_time(time: str | None) -> str:
    return time.removesuffix("T00:00:00Z") if time else "-"
