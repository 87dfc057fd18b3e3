"""Forgets the edits that a node made to an imported memory before it heard of the memory's forget.

The life cycle keeps a new text that is concurrent with a forget. But a nightly import on an offline
standby would then keep an erased person's row, only because one of its cells changed. So when an
erasure arrives, the node forgets such an edit if an import wrote it or it has all of the text.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

import trio

from hive.errors import HiveError
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.log import Held, State
from hive.memory.erasure.passages import RECORD, Passages
from hive.node.presentation import views
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.store.import_log import ImportLog

if TYPE_CHECKING:
    from hive.node.node import Node

REASON: Final = "edited while it was being forgotten"
FIRST_PAUSE_S: Final = 0.5
PAUSE_S_MAX: Final = 600
WAITING_COUNT_MAX: Final = 2**18


class LateEdits:
    def __init__(self, node: Node, call: Callable[[str, Mapping[str, Any]], Awaitable[object]]):
        self._node = node
        self._call = call
        self._waiting: list[tuple[str, bytes]] = []
        """Namespaces and id prefixes. An erasure can arrive before its forget is in force."""

    async def run(self) -> None:
        """Runs until it is cancelled."""
        erasures = self._node.kinds.erasures
        pause_s = FIRST_PAUSE_S
        while True:
            with trio.move_on_after(pause_s if self._waiting else float("inf")):
                self._waiting += await erasures.take_arrivals()
                pause_s = FIRST_PAUSE_S / 2
            pause_s = min(2 * pause_s, PAUSE_S_MAX)
            waiting = self._waiting[-WAITING_COUNT_MAX:]
            self._waiting = [erasure for erasure in waiting if not await self._finish(*erasure)]

    async def _finish(self, namespace: str, id_prefix: bytes) -> bool:
        """False if it must be tried again."""
        await trio.lowlevel.checkpoint()
        node = self._node
        try:
            erased = next(map(node.store.delta, node.store.ids_with_prefix(id_prefix, 1)), None)
            if erased is None or erased.state is not State.FORGOTTEN:
                return erased is None or not erased.delta.body  # no edit of it is stored here
            life = await node.lives.of(erased.delta.id, whole=True)
            for held in filter(None, map(node.store.delta, life.stored_ids)):
                content = views.content_in(held.delta)
                is_edit = content and content.supersedes == erased.delta.id
                if content and is_edit and await self._must_go(namespace, held, content):
                    await self._call("forget", {"ids": [held.delta.id.hex()], "reason": REASON})
        except HiveError as error:
            node.log.write("warning", "late_edit_not_forgotten", reason=str(error), hint=error.hint)
            return getattr(error, "reason", "") == APPROVAL_REQUIRED.code
        return True

    async def _must_go(self, namespace: str, edit: Held, content: Content) -> bool:
        if not content.source or content.key is not None or content.is_removal:
            return False
        indexes = await self._node.kinds.erasures.indexes([namespace])
        hits = (hit for index in indexes for hit in index.hits(Passages(content)))
        replaced = content.supersedes or b""
        for hit in (hit for hit in hits if not hit.marks[0].startswith(RECORD)):
            if any(replaced.startswith(version.id_prefix) for version in hit.versions):
                return True
        blocks = ImportLog(self._node.home.path).read(0, edit.delta.header.namespace)
        id = edit.delta.id.hex()
        return await trio.to_thread.run_sync(any, (id in block.content for block, _ in blocks))
