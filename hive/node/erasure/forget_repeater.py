"""Repeats this organisation's forgets that a seal cut off, so that they hold on every node."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Final, Protocol

import trio

from hive.errors import HiveError
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.reissue import reissue_draft
from hive.node.concurrency.passes import SOON, Passes
from hive.node.config import NodeConfig
from hive.node.facades.all import Facades
from hive.node.identity.agents import Agents
from hive.node.reporting.logs import Log
from hive.node.runtime.driver import Driver
from hive.node.trust import signing
from hive.protocol.commands import Author, Authored
from hive.protocol.ports import CutOff, all_cut_offs
from hive.store.lmdb.store import LmdbStore
from hive.wire.ids import DeltaId, Inception

PAUSE_S_PER_FORGET: Final = 0.02
"""Keeps the cost low while many forgets wait for the operator."""


class Repeating(Protocol):
    """The parts of a node that this module needs."""

    settings: NodeConfig
    store: LmdbStore
    driver: Driver
    facades: Facades
    agents: Agents
    editing: trio.Lock
    log: Log


async def repeat_forgets(node: Repeating) -> None:
    """Runs until it is cancelled. `hive doctor` reports the forgets that it has to leave."""
    passes = Passes(node.driver.followers.committed)  # only a commit can cut a forget off
    size = 0
    waiting: list[DeltaId] = []
    deadline = SOON
    while True:
        await passes.next(deadline)
        deadline = SOON
        if node.facades.retention.clock_jump()[0] > 0:
            continue  # a forget dated in the future would block its log
        try:
            if (current := node.store.cut_off_bytes().get(node.facades.own.org, 0)) != size:
                waiting, size = await trio.to_thread.run_sync(_cut_off_forgets, node), current
            waiting = [id for id in waiting if not await _is_done_with(node, id)]
        except HiveError as error:
            node.log.write("warning", "forget_not_repeated", reason=str(error), hint=error.hint)
            continue
        deadline = trio.current_time() + PAUSE_S_PER_FORGET * len(waiting) if waiting else math.inf


async def repeat_forgets_now(node: Repeating) -> None:
    """One pass. Run it before cut-off writes are restored, because it may erase some of them."""
    for id in await trio.to_thread.run_sync(_cut_off_forgets, node):
        await _is_done_with(node, id)


def _cut_off_forgets(node: Repeating) -> list[DeltaId]:
    deltas = (each.delta for each in all_cut_offs(node.store))
    return [each.id for each in deltas if each.header.kind == Kind.FORGET]


async def _is_done_with(node: Repeating, id: DeltaId) -> bool:
    async with node.editing:
        kept = node.store.cut_off(id)
        return not (kept and node.facades.history.awaits_restore(kept)) or await _repeat(node, kept)


async def _repeat(node: Repeating, kept: CutOff) -> bool:
    """Signs as the forget's author if that is still valid here, or else as the default agent."""
    facades, header = node.facades, kept.delta.header
    if not (targets := facades.history.repeatable_targets(kept.delta)):
        return False
    draft = reissue_draft(kept.delta)
    assert isinstance(draft.body, ForgetBody)
    draft = replace(draft, body=replace(draft.body, targets=tuple(targets)))
    for agent in filter(None, map(node.agents.find, (header.author.hex(), node.settings.agent))):
        await node.agents.use(agent)
        record = node.agents.record_of(agent)
        chain, now_ms = (
            facades.records.live_chain(record) if record else None,
            signing.record_time_ms(),
        )
        if chain and all(facades.retention.may_expire(chain, x, now_ms) for x in targets.values()):
            command = Author(Inception(agent), header.namespace, (draft,))
            if isinstance(await node.driver.ask(command), Authored):
                node.log.write("info", "forget_repeated", id=kept.delta.id.hex())
                return True
    return False
