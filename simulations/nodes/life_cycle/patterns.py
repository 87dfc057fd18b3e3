"""Compares the answers of pattern queries with the model's links.

Every modelled link is `TEXT likes note`. So the rows of `?text likes note` are the texts of the
links that a node may show, and a proof must consist of such links.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from ..session import Session
from .reads import PAGE_COUNT, when_stable

_LIKED: Final = "?text likes note"


async def check_patterns(session: Session, node: str) -> None:
    ask = partial(session.call, node, "kg_match", count=PAGE_COUNT)
    expect = partial(session.expect, "L1", node)

    async def check() -> None:
        links = session.observer.model(node).seen_by(None).stored.links()
        listed = await session.call(node, "kg_links", relation="likes", count=PAGE_COUNT)
        expect("links before patterns", [x["id"] for x in listed["links"]], [x.id for x in links])
        oldest = {link["subject"]: link["id"] for link in reversed(listed["links"])}
        found = await ask(match=["?text likes+ note"], proof=True)
        expect("pattern rows", found["rows"], [[text] for text in sorted(oldest)])
        expect("pattern proofs", found["proofs"], [[oldest[text]] for text in sorted(oldest)])
        counted = await ask(match=[_LIKED, "?other likes note"], count_of="?other")
        expect("pattern counts", counted["rows"], [[x, len(oldest)] for x in sorted(oldest)])
        rest = await ask(match=[_LIKED], without=["?text likes+ ?other"])
        expect("negated pattern", rest["rows"], [])

    await when_stable(session, node, check)
