"""Cuts the pages of a recall from one order, also if the ranking depends on its length.

An inexact ranking takes more candidates for more hits, and those can change its beginning. A node
keeps nothing between two pages. So a later page repeats the rankings before it, and the order is:

    the ranking of `count` hits, which is the first page
    what the ranking of 2 * `count` hits adds to those
    what the ranking of 4 * `count` hits adds to those, and so on

That order depends on `count`. One for every page size would make a long first page rank repeatedly.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import trio

from hive.api.memories.selection import Rank, Remote
from hive.memory.queries.ranking import cut
from hive.protocol.commands import Hit, Recall, Recalled

RECALL_COUNT_MAX: Final = 1_000


async def later_page(rank: Rank, asked: Recall, offset: int) -> tuple[Recalled, Remote | None]:
    """The hits from `offset` to before `asked.count`.

    If other holders use up the timeout, the page is cut from a single ranking.
    """
    began_s = trio.current_time()
    answer, remote = await rank(asked)
    order = answer.hits
    if not answer.is_exact:
        with trio.move_on_at(began_s + remote[1] if remote else math.inf):
            order = await _in_stages(rank, asked, asked.count - offset, answer)
    return replace(answer, hits=cut(order, offset, asked.count), rivals=()), remote


async def _in_stages(rank: Rank, asked: Recall, size: int, answer: Recalled) -> tuple[Hit, ...]:
    """The order for pages of this size. `answer` is the ranking for `asked`."""
    order: tuple[Hit, ...] = ()
    count = size
    while True:
        stage = answer if count == asked.count else (await rank(replace(asked, count=count)))[0]
        order = cut(joined(order, stage.hits), 0, count)
        if count >= asked.count:
            return order
        count = min(2 * count, RECALL_COUNT_MAX)


def joined(first: Sequence[Hit], later: Sequence[Hit]) -> list[Hit]:
    """The first hits, and then those later ones that state something else."""
    ids = {held.delta.id for hit in first for held in (hit.held, *hit.copies)}
    start = max((hit.place + 1 for hit in first), default=0)
    new = (x for x in later if ids.isdisjoint(held.delta.id for held in (x.held, *x.copies)))
    return [*first, *(replace(hit, place=start + hit.place) for hit in new)]
