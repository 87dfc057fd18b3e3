"""Finds out whether a walk that has ended at its depth could go on."""

from __future__ import annotations

from typing import Final

from hive.batches import batched
from hive.graph.model import Direction
from hive.graph.query.view import PAUSE_STEP_COUNT
from hive.graph.query.walks import NEAR_ENDS, Graph, Trail
from hive.graph.words import ID

ISLAND_STEP_COUNT: Final = 1_000
ISLAND_PATH_STEP_COUNT: Final = 2_000
CHAIN_STEP_COUNT: Final = 50_000
"""The steps for finding a small island, a longer path on it, and a longer chain elsewhere."""


def has_further_links(graph: Graph, trail: Trail, direction: Direction) -> bool:
    """Whether a traversal would find another link in one more level."""
    view = graph.view
    expanded = trail.expanded
    returned = trail.returned
    for hops in batched(trail.last_hops, PAUSE_STEP_COUNT):
        names = list(dict.fromkeys(hop.far for hop in hops))
        new = [name for name in names if name not in expanded]
        for end in NEAR_ENDS[direction]:
            if any(id not in returned for id in view.link_ids_at(end, new)):
                return True
        # Only the names with aliases, versions or other spellings need lookups of their own.
        special = view.with_namings(names) | view.with_variants(names)
        special.update(filter(ID.fullmatch, names))
        unusual = (hop for hop in hops if hop.far in special)
        reached = (name for hop in unusual for name in graph.entities.names(hop.org, hop.far))
        for lookup in graph.level(reached, expanded, direction):
            if any(hop.id not in returned for hop in view.hops_at(*lookup)):
                return True
    return False


def has_further_paths(
    graph: Graph, source: str, target: str, depth: int, direction: Direction
) -> bool | None:
    """Whether a search for paths would go on beyond its depth; None if its steps cannot tell.

    It does if a chain from the source has more than `depth` links. That chain need not lead to the
    target, because finding out costs as much as a search without a depth. But if one end is on a
    small island, this search is made.
    """
    view = graph.view
    if (links := graph.island(source, target, direction, ISLAND_STEP_COUNT)) is not None:
        with view.trying(ISLAND_PATH_STEP_COUNT):
            return any(graph.hop_paths(source, target, len(links), direction, depth + 1, links))
    with view.trying(CHAIN_STEP_COUNT):
        return graph.has_chain(source, target, depth + 1, direction)
    return None
