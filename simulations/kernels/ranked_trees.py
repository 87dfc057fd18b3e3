"""Chooses the eager links; mirrors `hive.protocol.dissemination.ranked_trees` for one cell.

A node's rank is its number.
"""

from __future__ import annotations

from typing import Any

from hive.protocol.dissemination.ranked_trees import LIFE_FACTOR, LIFE_MAX_US

from . import tree_tables as t
from .compiled import compiled
from .edges import is_eager, prune
from .tree_frames import GRAFT, send

Tables = t.Tables


@compiled
def attach(c: Tables, i: Any) -> None:
    """Grafts a parent if the node has none, and releases the edges that have expired."""
    if not c.m[i, t.PARENT]:
        c.m[i, t.PARENT] = _choose_parent(c, i) + 1
    parent = c.m[i, t.PARENT] - 1
    if parent >= 0:
        if not c.links[i, parent, t.HELD]:
            send(c, i, parent, GRAFT, 0, 0)
            for d in range(c.s[t.S_DELTAS]):
                if c.due[i, d] and t.holds(c.runs[i, d, t.ANNOUNCERS], parent):
                    ask_sooner(c, i, parent, d, c.g[t.G_NOW])
        hold(c, i, parent)
    expired = _first_expired(c, i)
    while expired >= 0:
        c.m[i, t.REPAIR_LIFE] = min(LIFE_FACTOR * c.m[i, t.REPAIR_LIFE], LIFE_MAX_US)
        _release(c, i, expired)
        expired = _first_expired(c, i)


@compiled
def ask_sooner(c: Tables, i: Any, k: Any, d: Any, due_at: Any) -> None:
    """Before the first graft for a missing delta, an earlier due time takes precedence."""
    runs = c.runs[i, d]
    if not runs[t.ASKED] and due_at < c.due[i, d]:
        c.due[i, d] = due_at
        runs[t.ANNOUNCERS] = t.without(runs[t.ANNOUNCERS], k) << 4 | (k + 1)


@compiled
def _choose_parent(c: Tables, i: Any) -> Any:
    """The slot of the best neighbour of higher rank, or -1."""
    links = c.links[i]
    best = -1
    for k in range(c.m[i, t.LINK_COUNT]):
        if links[k, t.PEER] > i and (best < 0 or _preference(links[k]) > _preference(links[best])):
            best = k
    return best


@compiled
def _preference(link: Any) -> Any:
    return -link[t.REFUSED_AT], link[t.PEER]


@compiled
def _first_expired(c: Tables, i: Any) -> Any:
    """The slot of the expired edge that was grafted first, or -1."""
    links = c.links[i]
    first = -1
    for k in range(c.m[i, t.LINK_COUNT]):
        is_earlier = first < 0 or links[k, t.HELD] < links[first, t.HELD]
        if is_earlier and _is_unneeded(c, i, k, c.m[i, t.REPAIR_LIFE]):
            first = k
    return first


@compiled
def _is_unneeded(c: Tables, i: Any, k: Any, for_us: Any) -> Any:
    return c.links[i, k, t.HELD] > 0 and c.g[t.G_NOW] - c.links[i, k, t.NEEDED_AT] > for_us


@compiled
def hold(c: Tables, i: Any, k: Any) -> None:
    """Records that the node needs the edge. The caller sends the graft."""
    link = c.links[i, k]
    if not link[t.HELD]:
        c.m[i, t.HOLD_COUNT] += 1
        link[t.HELD] = c.m[i, t.HOLD_COUNT]
        link[t.GRAFTING_UNTIL] = c.g[t.G_NOW] + c.s[t.S_GRAFT_NEXT]
    link[t.NEEDED_AT] = c.g[t.G_NOW]


@compiled
def _release(c: Tables, i: Any, k: Any) -> None:
    c.links[i, k, t.HELD] = 0
    prune(c, i, k)


@compiled
def on_duplicate(c: Tables, i: Any, k: Any, d: Any) -> None:
    """Prunes a repair edge that delivered one of two copies, or an edge that should be lazy."""
    c.g[t.G_DUPLICATES] += 1
    first = c.held[i, d, t.SOURCE] - 1
    if first == k:
        return
    attach(c, i)
    pruned_at = c.links[i, k, t.PRUNED_AT]
    if _is_unneeded(c, i, k, c.s[t.S_REPAIR]):
        _release(c, i, k)
    elif first >= 0 and _is_unneeded(c, i, first, c.s[t.S_REPAIR]):
        _release(c, i, first)
    elif not is_eager(c, i, k) and not _is_recent(c, pruned_at):
        c.links[i, k, t.PRUNED_AT] = c.g[t.G_NOW]
        prune(c, i, k)


@compiled
def _is_recent(c: Tables, at_us: Any) -> Any:
    return at_us > 0 and c.g[t.G_NOW] < at_us + c.s[t.S_REPLY]


@compiled
def on_graft(c: Tables, i: Any, k: Any) -> None:
    """Adds a child, and prunes one if there are then too many."""
    c.links[i, k, t.IS_CHILD] = 1
    count = 0
    surplus = k
    for slot in range(c.m[i, t.LINK_COUNT]):
        if c.links[i, slot, t.IS_CHILD]:
            count += 1
            if _eviction_order(c, i, slot) < _eviction_order(c, i, surplus):
                surplus = slot
    if count > c.s[t.S_CHILDREN]:
        c.links[i, surplus, t.IS_CHILD] = 0
        prune(c, i, surplus)


@compiled
def _eviction_order(c: Tables, i: Any, k: Any) -> Any:
    """The lowest child of the organisation with the most children comes first."""
    peer = c.links[i, k, t.PEER]
    org_count = 0
    for slot in range(c.m[i, t.LINK_COUNT]):
        if (c.links[i, slot, t.PEER] - peer) % c.s[t.S_ORGS] == 0:
            org_count += c.links[i, slot, t.IS_CHILD]
    return -org_count, peer


@compiled
def on_prune(c: Tables, i: Any, k: Any) -> None:
    """A prune from a child releases its edge. One from another peer refuses this node."""
    link = c.links[i, k]
    if link[t.IS_CHILD]:
        link[t.IS_CHILD] = 0
    elif link[t.HELD]:
        is_repeated = _is_recent(c, link[t.REFUSED_AT])
        link[t.HELD] = 0
        link[t.REFUSED_AT] = c.g[t.G_NOW]
        if c.m[i, t.PARENT] == k + 1:
            c.m[i, t.PARENT] = 0
        if not is_repeated:
            attach(c, i)
