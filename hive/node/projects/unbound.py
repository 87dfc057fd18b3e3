"""Finds the relocated memories of projects whose binding a restore has lost.

A backup from before a project was shared has the originals, but not the binding. Partners then send
the copies and their forgets, and only the reissues' headers connect the two.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import trio

from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held
from hive.memory.reissue import is_relocated
from hive.node.presentation import views
from hive.protocol.ports import Row, StoreReader
from hive.wire.clock import hlc_wall_ms

_PAGE_COUNT: Final = 128


async def possibly_changed(store: StoreReader, after: Row | None, restored_ms: int) -> list[bytes]:
    """The entries that may end or replace a copy: among the rows after one, or else among all."""
    ids: list[bytes] = []
    if after is None:
        pairs = store.restored_pairs(_PAGE_COUNT)
        while pairs:
            reissues = filter(None, (store.delta(reissue) for _, reissue in pairs))
            ids += [held.delta.id for held in reissues if is_relocated(held.delta.header)]
            await trio.lowlevel.checkpoint()
            pairs = store.restored_pairs(_PAGE_COUNT, pairs[-1])
        return ids
    last = store.last_row()
    while after < last and (page := store.rows_after(after, _PAGE_COUNT)):
        for held in page:
            header = held.delta.header
            is_update = header.kind == Kind.SUPERSEDE
            is_due = is_update and (expires_at_ms(header) or hlc_wall_ms(header.hlc) < restored_ms)
            if header.kind == Kind.FORGET or is_due or is_relocated(header):
                ids += concerned_ids(held)
        after = Row(page[-1].row)
        await trio.lowlevel.checkpoint()
    return ids


def concerned_ids(held: Held) -> Sequence[bytes]:
    """A forget's targets, or else the entry itself."""
    body = views.body_of(held.delta) if held.delta.header.kind == Kind.FORGET else None
    return body.targets if isinstance(body, ForgetBody) else [held.delta.id]
