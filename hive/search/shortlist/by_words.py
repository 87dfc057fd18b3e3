"""An exact search by words alone, which scores only the rows that can affect its candidates.

Without a vector, a score is BM25 plus bonuses, less a bounded penalty for short turns. The postings
give BM25 up to rounding. So a row without a bonus cannot be a candidate if its BM25 is clearly
below that of enough statements of its organisation, and is not close to their best.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import numpy as np

from hive.memory.queries.ranking import CLOSE_PERCENT
from hive.search.ranking.retrieval import OTHERS_COUNT
from hive.search.ranking.scoring import LENGTH_PERCENT
from hive.search.shortlist.estimate import Estimate
from hive.search.shortlist.matches import Scores, summed
from hive.search.shortlist.picking import top_indexes
from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers, Mask

ROUNDING_SHARE: Final = 0.02
"""Of a term's weight. It is twice the most by which its integer BM25 differs from the estimate."""


def deciding_slots(
    sketch: RowSketch, estimate: Estimate, ended: Callable[[Integers, int], Mask]
) -> Integers:
    """Every slot that may be a candidate without the second hop, or may have the best BM25."""
    by_term = map(estimate.matches.scored, range(len(estimate.matches.by_term)))
    slots, scores = summed([part for parts in by_term for part in parts])
    margin = ROUNDING_SHARE * sum(estimate.matches.weights)
    best = float(scores.max(initial=0))
    if estimate.query.is_keyword:
        return np.concatenate((estimate.matches.rewarded, slots[scores >= best - margin]))
    margin += estimate.spreads * best * LENGTH_PERCENT / 100
    groups = 2 * sketch.orgs.take(slots).astype(np.int64)
    groups += ended(slots, estimate.question.at_ms)  # ended memories are ranked apart
    depth = max(estimate.query.count, OTHERS_COUNT)
    found = [estimate.matches.rewarded]
    for group in np.flatnonzero(np.bincount(groups)):
        members = np.flatnonzero(groups == group)
        own_slots = slots.take(members)
        own_scores = scores.take(members)
        close = float(own_scores.max()) * CLOSE_PERCENT / 100
        least = min(close, _nth_statement(sketch, own_slots, own_scores, depth))
        found.append(own_slots[own_scores >= least - margin])
    return np.concatenate(found)


def _nth_statement(sketch: RowSketch, slots: Integers, scores: Scores, count: int) -> float:
    """A score that at least `count` distinct statements reach; 0 if there are fewer."""
    depth = count
    while depth < len(slots):
        best = top_indexes(scores, depth)
        if len(set(sketch.fingerprints.take(slots.take(best)).tolist())) >= count:
            return float(scores.take(best).min())
        depth *= 2
    return 0
