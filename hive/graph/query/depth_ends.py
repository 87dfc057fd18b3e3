"""Finds out whether a walk that has ended at its depth could go on."""

from __future__ import annotations

from typing import Final

from hive.batches import batched
from hive.graph.model import Direction
from hive.graph.query.view import PAUSE_STEP_COUNT
from hive.graph.query.walks import NEAR_ENDS, Graph, Trail
from hive.graph.words import ID

PATH_STEP_COUNT: Final = 2_000
"""The steps that may be spent on finding out that no longer path exists."""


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


def has_longer_path(
    graph: Graph, source: str, target: str, depth: int, direction: Direction
) -> bool:
    """False if no path has more than `depth` links. True if one has, or if many links go on."""
    links = graph.island(source, target, direction, PATH_STEP_COUNT // 2)
    if links is None:
        return True
    with graph.view.trying(PATH_STEP_COUNT):
        paths = graph.hop_paths(source, target, len(links), direction, depth + 1, links)
        return any(paths)
    return True
