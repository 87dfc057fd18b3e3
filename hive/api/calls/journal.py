"""The ids that a request with an `Idempotency-Key` gives its writes, so that a repeat finds them.

`hive.api.idempotency_keys` stores the journal before those writes. An id in it is therefore only an
intention: the write happened if the node has that id.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final, NamedTuple

from hive.api import outbox
from hive.memory.deltas.authoring import NO_ITEM, Draft
from hive.node.node import Node
from hive.policy.actions import Action
from hive.protocol.commands import Stage
from hive.wire.ids import DeltaId

APPROVAL_ITEM: Final = -2
"""Marks the id of an action that awaits approval."""


class Intent(NamedTuple):
    item: int
    """The draft's `item`, or `APPROVAL_ITEM`."""
    id: DeltaId


class EarlierWrites:
    """What interrupted attempts of a request have written. A handler must not write it again."""

    def __init__(self, node: Node, intents: Iterable[Intent] = ()) -> None:
        self.ids: list[DeltaId] = []
        self._by_item: dict[int, DeltaId] = {}
        self._actions: list[Action] = []
        for item, id in intents:
            if item == APPROVAL_ITEM:
                self._actions += filter(None, [node.approvals.action(id)])
                continue
            real_id = outbox.real_id(node, id)
            if node.store.has(real_id) or outbox.is_queued(node, real_id):
                self.ids.append(real_id)
                self._by_item[item] = real_id

    def __bool__(self) -> bool:
        return bool(self.ids or self._actions)

    def id_of(self, item: int = NO_ITEM) -> DeltaId | None:
        """The last write of that item. An operation with a single draft need not number it."""
        return self._by_item.get(item)

    def take_action(self, namespace: str) -> bytes | None:
        """The id of the next approval that was requested in the namespace."""
        for action in self._actions:
            if action.proposal.namespace == namespace:
                self._actions.remove(action)
                return action.id
        return None


class WriteJournal:
    """One attempt of a request. It extends the intents of the earlier attempts."""

    def __init__(
        self,
        intents: Sequence[Intent],
        earlier: EarlierWrites,
        nonce: int,
        commit: Callable[[], Awaitable[None]],
        stage: Stage,
    ) -> None:
        self.intents = list(intents)
        self.recorded_count = len(intents)
        """How many of the intents are in the table."""
        self.earlier = earlier
        self.nonce = nonce
        """The same in every attempt. An orderer stores it with a claim."""
        self.stage = stage
        """Holds back a batch until the journal is durable. A pool's staging takes its place."""
        self._commit = commit

    def add(self, draft: Draft, id: DeltaId) -> None:
        self.intents.append(Intent(draft.item, id))

    async def commit_queued(self, drafts: Sequence[Draft], ids: Sequence[DeltaId]) -> None:
        """Call it before the outbox stores these writes."""
        for draft, id in zip(drafts, ids, strict=True):
            self.add(draft, id)
        await self._commit()

    async def commit_action(self, id: bytes) -> None:
        """Call it before the action is proposed."""
        self.intents.append(Intent(APPROVAL_ITEM, DeltaId(id)))
        await self._commit()
