"""Tracks deltas that were announced but not received, and requests them with grafts.

Mirrors `missing`, `grafts` and the handling of digests in `hive.protocol.dissemination`.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from . import tree_tables as t
from .compiled import Overflow, compiled
from .edges import flush, is_eager, unqueue
from .pacing import dequeue, is_kept, next_batch_at, send_due_batches, send_now
from .ranked_trees import ask_sooner, attach, hold, on_graft
from .tree_frames import GRAFT, send

Tables = t.Tables


@compiled
def deadline(c: Tables, i: Any) -> Any:
    """The time of the node's next batch, digest or graft, or 0 if there is none."""
    due, batch_at = c.m[i, t.DIGESTS_AT], next_batch_at(c, i)
    if batch_at and (not due or batch_at < due):
        due = batch_at
    if c.m[i, t.LACK_COUNT]:
        for d in range(c.s[t.S_DELTAS]):
            at_us = c.due[i, d]
            if at_us and (not due or at_us < due):
                due = at_us
    return due


@compiled
def ticked(c: Tables, i: Any) -> None:
    """Sends the batches, digests and grafts that are due."""
    send_due_batches(c, i)
    m = c.m[i]
    if m[t.DIGESTS_AT] and c.g[t.G_NOW] >= m[t.DIGESTS_AT]:
        m[t.DIGESTS_AT] = 0
        now = c.g[t.G_NOW]
        paced_from = min(max(m[t.PACED_UNTIL], now), now + m[t.DIGEST_BURST])
        for k in range(m[t.LINK_COUNT]):
            if c.links[i, k, t.HAS_DIGEST]:
                m[t.PACED_UNTIL] = paced_from + c.s[t.S_DIGEST_SPACING]
                flush(c, i, k)
    _graft_due(c, i)


@compiled
def announced(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Handles a digest: schedules a graft for each announced delta that the node lacks."""
    ids = c.lists[t.OF_EVENT]
    is_lacking = False
    for at in range(count):
        unqueue(c, i, k, ids[at])
        if is_kept(c, i, ids[at]):
            dequeue(c, i, k, ids[at])
        is_lacking = is_lacking or c.held[i, ids[at], t.HOPS] == 0
    if not is_lacking:
        return
    attach(c, i)
    wait = max(c.m[i, t.PATIENCE], c.s[t.S_GRAFT_FIRST])
    if c.g[t.G_NOW] < c.links[i, k, t.GRAFTING_UNTIL] and is_eager(c, i, k):
        wait = 0
    for at in range(count):
        if not c.held[i, ids[at], t.HOPS]:
            _miss(c, i, k, ids[at], c.g[t.G_NOW] + wait)


@compiled
def _miss(c: Tables, i: Any, k: Any, d: Any, due_at: Any) -> None:
    """Records an announcer of a missing delta. The earliest graft deadline applies."""
    held, runs = c.held[i, d], c.runs[i, d]
    if not c.due[i, d]:
        c.due[i, d], held[t.ANNOUNCED_AT] = due_at, c.g[t.G_NOW]
        runs[t.ANNOUNCERS] = runs[t.ASKED] = 0
        c.m[i, t.LACK_COUNT] += 1
    ask_sooner(c, i, k, d, due_at)
    if not t.holds(runs[t.ASKED], k):
        runs[t.ANNOUNCERS] = t.appended(runs[t.ANNOUNCERS], k)


@compiled
def _next_due(c: Tables, i: Any) -> Any:
    """The missing delta whose graft is most overdue, or -1 if none is due."""
    first, first_at = -1, c.g[t.G_NOW] + 1
    for d in range(c.s[t.S_DELTAS]):
        if c.due[i, d] and c.due[i, d] < first_at:
            first, first_at = d, np.int64(c.due[i, d])
    return first


@compiled
def _ask_next(c: Tables, i: Any, d: Any) -> Any:
    """The link on which to request a missing delta next, or -1 if every announcer was asked."""
    runs = c.runs[i, d]
    if not runs[t.ANNOUNCERS]:
        c.due[i, d] = 0
        c.m[i, t.LACK_COUNT] -= 1
        return -1
    k = (runs[t.ANNOUNCERS] & 15) - 1
    runs[t.ANNOUNCERS] >>= 4
    wait_us = max(c.s[t.S_GRAFT_NEXT], c.m[i, t.PATIENCE])
    longest_us, asked = max(wait_us, c.s[t.S_GRAFT_FAR]), np.int64(runs[t.ASKED])
    while asked:  # the wait doubles for each announcer that was asked before
        wait_us, asked = min(2 * wait_us, longest_us), asked >> 4
    runs[t.ASKED] = t.appended(runs[t.ASKED], k)
    c.due[i, d] = c.g[t.G_NOW] + wait_us
    return k


@compiled
def _silent(c: Tables, i: Any, d: Any) -> Any:
    """A bit mask of the link that was last asked for a delta and has not sent it; otherwise 0."""
    asked = np.int64(c.runs[i, d, t.ASKED])
    if not asked or c.runs[i, d, t.WAYS]:
        return np.int64(0)
    while asked >> 4:
        asked >>= 4
    return np.int64(1) << (asked - 1)


@compiled
def _note_silent(c: Tables, i: Any, slots: Any) -> None:
    """Counts one unanswered graft for each of the links, however many deltas the graft named."""
    for k in range(c.m[i, t.LINK_COUNT]):
        if slots >> k & 1:
            c.links[i, k, t.UNANSWERED] += 1
            if c.links[i, k, t.UNANSWERED] >= c.s[t.S_FAILURES]:
                raise Overflow("the kernel does not support evicting a neighbour")


@compiled
def _graft_due(c: Tables, i: Any) -> None:
    """Sends one graft to each announcer that is due, omitting deltas already in ingress."""
    if not c.m[i, t.LACK_COUNT]:
        return
    asks, slots, count = c.lists[t.ASKS], c.lists[t.ASKED_SLOTS], 0
    d, silent = _next_due(c, i), np.int64(0)
    while d >= 0:
        silent |= _silent(c, i, d)
        k = _ask_next(c, i, d)
        if k >= 0 and not c.runs[i, d, t.WAYS]:
            asks[count], slots[count] = d, k
            count += 1
        d = _next_due(c, i)
    _note_silent(c, i, silent)
    for first in range(count):
        k, together = slots[first], 0
        if k < 0:
            continue
        for at in range(first, count):
            if slots[at] == k:
                c.lists[t.OF_MESSAGE, together], slots[at] = asks[at], -1
                together += 1
        hold(c, i, k)
        c.g[t.G_GRAFTS] += together
        send(c, i, k, GRAFT, 0, together)


@compiled
def grafted(c: Tables, i: Any, k: Any, count: Any) -> None:
    """Handles a graft: makes the edge eager and sends the payloads, grouped by hop count."""
    ids, wanted = c.lists[t.OF_EVENT], c.lists[t.OF_MESSAGE]
    if not is_eager(c, i, k):
        flush(c, i, k)
    on_graft(c, i, k)
    c.m[i, t.PACED_UNTIL] = 0
    c.m[i, t.STORED_AT] = c.g[t.G_NOW]
    for first in range(count):
        hops, together = np.int64(0), 0
        for at in range(first, count):
            if ids[at] >= 0 and is_kept(c, i, ids[at]):
                hops = hops or np.int64(c.held[i, ids[at], t.HOPS])
                if c.held[i, ids[at], t.HOPS] == hops:
                    wanted[together], ids[at] = ids[at], -1
                    together += 1
        if together:
            send_now(c, i, k, together)
