"""Forgets the updates that a node made to a memory before it heard of the memory's forget.

`hive.memory.life_cycle.late_edits` has the rule. Every node of the organisation that stores both
the forget and such an update writes a second, ordinary forget. So every holder erases the update,
whatever its release, and receipts and bundles can prove it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final

import trio

from hive.api.calls.admission import decide
from hive.api.calls.call import OPERATOR, Call, SharedState
from hive.errors import HiveError, NotFound, NotPermitted
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Life, late_edits
from hive.node.erasure.remains import ending_forgets, is_ended
from hive.node.erasure.withdrawals import is_withdrawn
from hive.node.node import Node
from hive.policy.decisions import APPROVAL
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.store.import_log import ImportLog
from hive.wire.ids import DeltaId, RecordId

REASON: Final = "edited while it was being forgotten"
FIRST_PAUSE_S: Final = 0.5
PAUSE_S_MAX: Final = 60


class LateEdits:
    def __init__(
        self,
        node: Node,
        shared: SharedState,
        call: Callable[[str, Mapping[str, Any]], Awaitable[object]],
    ) -> None:
        self._node = node
        self._shared = shared
        self._call = call

    async def run(self) -> None:
        """Runs until it is cancelled."""
        waiting: list[DeltaId] = []
        pause_s = FIRST_PAUSE_S
        while True:
            with trio.move_on_after(pause_s if waiting else float("inf")):
                waiting += await self._node.graph.take_late_edits()
                pause_s = FIRST_PAUSE_S / 2
            pause_s = min(2 * pause_s, PAUSE_S_MAX)
            waiting = [id for id in dict.fromkeys(waiting) if not await self._finish(id)]

    async def _finish(self, id: DeltaId) -> bool:
        """False if it must be tried again."""
        await trio.lowlevel.checkpoint()
        node = self._node
        try:
            edit = node.store.delta(id)
            if edit and node.trust.org_of(RecordId(edit.delta.header.leaf)) == node.own.org:
                await self._forget_if_late(edit)
        except HiveError as error:
            if getattr(error, "reason", "") == APPROVAL_REQUIRED.code:
                return True
            node.log.write("warning", "late_edit_not_forgotten", reason=str(error), hint=error.hint)
            return False
        return True

    async def _forget_if_late(self, edit: Held) -> None:
        node, id = self._node, edit.delta.id
        life = await node.lives.of(id, whole=True)
        if id not in late_edits(life.versions, lambda version: True):
            return
        is_late = id in late_edits(life.versions, partial(is_ended, node.store))
        if not (is_late or await self._was_imported(edit)):
            return
        try:
            await self._forget(edit, life, None)
        except NotFound, NotPermitted:  # the node has no default agent, or that lacks the right
            if not node.agents.find(author := edit.delta.header.author.hex()):
                raise
            await self._forget(edit, life, author)

    async def _was_imported(self, edit: Held) -> bool:
        """A nightly import must not keep an erased person's row, even if its forget has no mark."""
        store = self._node.store
        base = store.delta(DeltaId(replaced_by(edit.delta.header)[0]))
        if not base or base.state is not State.FORGOTTEN or is_withdrawn(store, base):
            return False
        blocks = ImportLog(self._node.home.path).read(0, edit.delta.header.namespace)
        id = edit.delta.id.hex()
        return await trio.to_thread.run_sync(any, (id in block.content for block, _ in blocks))

    async def _forget(self, edit: Held, life: Life, agent: str | None) -> None:
        if acting := self._node.agents.find(agent or self._node.settings.agent):
            await self._node.agents.use(acting)
        call = Call(self._node, self._shared, OPERATOR, agent, read_only=False)
        needs_approval = decide(call, Kind.FORGET, edit.delta.header.namespace).effect == APPROVAL
        if needs_approval and not self._must_ask(edit, life):
            return
        arguments = {"ids": [edit.delta.id.hex()], "reason": REASON, "agent": agent}
        await self._call("forget", arguments)

    def _must_ask(self, edit: Held, life: Life) -> bool:
        """Approvers get one request: from the node that wrote the first forget."""
        node = self._node
        forgets = (held for each in life.versions for held in ending_forgets(node.store, each))
        writers = [held.delta.header.writer for held in forgets] or [edit.delta.header.writer]
        is_requested = edit.delta.id in node.approvals.drafts.forget_targets()
        return node.own.inception in writers and not is_requested
