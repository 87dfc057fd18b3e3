"""Restores the writes of a retired node that its seal lacks, because their holder was slow.

Several nodes of the organisation get such a write, and two restores would store it twice. So the
nodes take turns: each waits for those before it, and longer for one that it cannot reach.

It also restores what this node wrote after a revert, if the repair of its log withheld that because
sharing has stopped or is paused. Only this node does so, and the writes get private copies.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import groupby
from typing import Any, Final, TypeAlias

import trio

from hive.batches import batched
from hive.errors import HiveError
from hive.node.concurrency.passes import SOON, Passes
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.erasure.forget_repeater import repeat_forgets_now
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol.ports import CutOff, all_cut_offs
from hive.protocol.roster.members import Member
from hive.wire.ids import DeltaId, Inception, peer_id

TURN_CHECK_S: Final = 2
"""How often a node with late writes checks whether its turn has come."""
SETTLE_S: Final = 4
"""Lets the forgets and re-issues arrive that other nodes already have."""
TURN_S: Final = 15
ABSENT_TURN_S: Final = 300
RETRIES: Final = delays_s(2, 600)
BATCH_COUNT: Final = 256

CallOperation: TypeAlias = Callable[[str, Mapping[str, Any]], Awaitable[View]]


class LateWrites:
    def __init__(self, node: Node, call: CallOperation) -> None:
        self._node = node
        self._call = call

    async def run(self) -> None:
        """Runs until it is cancelled. `hive doctor` reports the writes that it has to leave."""
        node = self._node
        checked_bytes = 0
        checked_withheld: list[DeltaId] = []
        failures = Failures()
        passes = Passes(node.driver.changed)
        deadline = SOON
        while True:
            await passes.next(deadline)
            deadline = math.inf
            try:
                withheld = node.history.withheld_writes()
                if (ids := [kept.delta.id for kept in withheld]) != checked_withheld:
                    await self.restore(withheld)
                    checked_withheld = ids
                size_bytes = node.store.cut_off_bytes().get(node.own.org, 0)
                if size_bytes != checked_bytes:
                    await self._restore_in_turn()
                    checked_bytes = size_bytes
                    failures.reset()
            except HiveError as error:
                node.log.write("warning", "retirement_step", step="restore", reason=str(error))
                await failures.pause(RETRIES)
                deadline = SOON

    async def _restore_in_turn(self) -> None:
        found_at_s = trio.current_time()
        waiting: dict[str, set[DeltaId]] = {}
        for kept in await self.find():
            waiting.setdefault(kept.delta.header.namespace, set()).add(kept.delta.id)
        while waiting:
            await trio.sleep(TURN_CHECK_S)
            waited_s = trio.current_time() - found_at_s
            due = [name for name in waiting if waited_s >= self._turn_s(name)]
            if due and self._is_current():
                await repeat_forgets_now(self._node)
                ids = {id for name in due for id in waiting.pop(name)}
                await self.restore([kept for kept in await self.find() if kept.delta.id in ids])

    def _is_current(self) -> bool:
        """A write dated in the future would block its log."""
        node = self._node
        if node.retention.clock_jump()[0] > 0 or node.records.is_revoked(node.own.record):
            return False
        return not node.networking.first_catch_up.is_new()

    def _turn_s(self, namespace: str) -> int:
        node = self._node

        def rank(member: Member) -> tuple[bool, str, bytes]:
            return not member.may_issue, member.name, member.node

        wait_s = SETTLE_S
        for member in sorted(node.roster.local_members(), key=rank):
            if member.node == node.own.inception:
                break
            if member.org == node.own.org and node.access.may_be_in((member.region,), namespace):
                is_linked = node.network.is_connected(peer_id(member.node, member.org))
                wait_s += TURN_S if is_linked else ABSENT_TURN_S
        return wait_s

    async def find(self) -> list[CutOff]:
        """Oldest first. A restore includes what a write updates, so that must qualify too."""
        history = self._node.history
        found = []
        left: set[bytes] = set()
        for count, kept in enumerate(all_cut_offs(self._node.store), 1):
            if history.is_late_write(kept) and left.isdisjoint(kept.delta.header.parents):
                found.append(kept)
            elif history.is_restorable(kept) and not history.restored_reissues(kept.delta.id):
                left.add(kept.delta.id)
            if count % BATCH_COUNT == 0:
                await trio.lowlevel.checkpoint()
        return found

    async def restore(self, writes: Sequence[CutOff]) -> None:
        """Raises the first error at the end, so that one namespace does not hold up the others."""
        errors = []
        for (agent, _), group in groupby(writes, self._signer_and_namespace):
            ids = [kept.delta.id.hex() for kept in group]
            for batch in batched(ids, BATCH_COUNT):
                arguments = {"ids": batch, "agent": agent}
                try:
                    if signer := self._node.agents.find(agent or self._node.settings.agent):
                        await self._node.agents.use(signer)
                    await self._call("cut_off_restore", arguments)
                except HiveError as error:
                    errors.append(error)
        if errors:
            raise errors[0]

    def _signer_and_namespace(self, kept: CutOff) -> tuple[str, str]:
        """The author signs if it is valid on this node. Otherwise "", the default agent."""
        header = kept.delta.header
        record = self._node.agents.record_of(Inception(header.author))
        chain = self._node.trust.chain_of(record) if record else None
        can_sign = chain and self._node.signers.holds(chain.key.digest)
        is_valid = can_sign and record and not self._node.records.is_revoked(record)
        return header.author.hex() if is_valid else "", header.namespace
