"""Handles incoming payloads; mirrors `hive.protocol.dissemination.plumtree` for one namespace."""

from __future__ import annotations

from typing import Any

from . import tree_tables as t
from .compiled import Overflow, compiled
from .edges import spread
from .ranked_trees import attach, on_duplicate
from .tree_frames import trace_delivery

Tables = t.Tables


@compiled
def pushed(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Records which link pushed each delta, and handles duplicates of stored deltas."""
    for at in range(count):
        d = c.lists[t.OF_EVENT, at]
        if c.held[i, d, t.HOPS]:
            on_duplicate(c, i, k, d)
        else:
            c.runs[i, d, t.WAYS] = t.appended(c.runs[i, d, t.WAYS], k)


@compiled
def stored(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Stores and forwards `count` new deltas from link `k` (negative for a local write)."""
    ids, hops, now = c.lists[t.OF_EVENT], c.lists[t.EVENT_HOPS], c.g[t.G_NOW]
    if hops[0] > t.HOPS_MAX:
        raise Overflow("a delta's hop count is too large for the kernel's table")
    for at in range(count):
        trace_delivery(c, i, ids[at], k, hops[at])
    c.m[i, t.STORED_AT] = now
    for at in range(count):
        held = c.held[i, ids[at]]
        held[t.HOPS], held[t.SOURCE] = hops[at] + 1, k + 1
        held[t.KEPT_AT], held[t.CAME_HOPS] = now, hops[at]
        if k >= 0:
            _on_new_payload(c, i, k, ids[at])
    attach(c, i)
    spread(c, i, k, 0, count)


@compiled
def _on_new_payload(c: Tables, i: Any, k: Any, d: Any) -> None:
    """Announcers count as having the delta, and other links that pushed it sent duplicates."""
    held, runs = c.held[i, d], c.runs[i, d]
    ways = runs[t.WAYS]
    if c.due[i, d]:
        c.due[i, d] = 0
        c.m[i, t.LACK_COUNT] -= 1
        for announcers in (runs[t.ANNOUNCERS], runs[t.ASKED]):
            while announcers:
                announcer = (announcers & 15) - 1
                runs[t.WAYS] = t.appended(runs[t.WAYS], announcer)
                announcers >>= 4
        if not t.holds(runs[t.ASKED], k):
            _came_late(c, i, c.g[t.G_NOW] - held[t.ANNOUNCED_AT])
    c.links[i, k, t.UNANSWERED] = 0
    while ways:
        other = ways & 15
        ways >>= 4
        if other != k + 1:
            on_duplicate(c, i, other - 1, d)


@compiled
def _came_late(c: Tables, i: Any, late_us: Any) -> None:
    patience = c.m[i, t.PATIENCE]
    if 2 * late_us > patience:
        c.m[i, t.PATIENCE] = min(2 * late_us, c.s[t.S_GRAFT_LONGEST])
    else:
        c.m[i, t.PATIENCE] = patience - patience // 16
