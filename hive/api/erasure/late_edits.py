"""Forgets the updates that a node made to a memory before it heard of the memory's forget.

`hive.memory.life_cycle.late_edits` has the rule. Every node of the organisation that stores both
the forget and such an update writes a second, ordinary forget. So every holder erases the update,
whatever its release, and receipts and bundles can prove it. The second forget names only the late
edits, so a newer put of their key stays. The edit of a split item takes its new parts with it.

After a forget by content, the node first stores a copy of the edit that no read returns: see
`hive.memory.held_edits`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

import trio

from hive.api.calls.admission import decide
from hive.api.calls.call import OPERATOR, Call, SharedState
from hive.api.erasure.leftovers import Leftovers
from hive.api.erasure.rights import forgettable
from hive.api.erasure.split_edits import SplitEdits
from hive.api.erasure.steps.checking import check, plan_forget
from hive.api.erasure.steps.plan import Selection
from hive.api.erasure.steps.writing import write
from hive.batches import batched
from hive.errors import HiveError, NotFound, NotPermitted, Refused
from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.version_hints import is_marked_update
from hive.memory.held_edits import SECOND_FORGET_REASON, held_copy_of, is_worth_holding
from hive.memory.life_cycle import Life, Version, late_edits
from hive.memory.reissue import drop_target
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.remains import covering_forgets, has_forgotten_text, is_ended, may_be_update
from hive.node.erasure.split_items import is_file
from hive.node.erasure.withdrawals import is_withdrawn
from hive.node.node import Node
from hive.node.presentation import views
from hive.node.trust.signing import record_time_ms
from hive.policy.decisions import APPROVAL
from hive.protocol.ports import PutCutOff
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.store.import_log import ImportLog
from hive.wire.ids import DeltaId, RecordId

FIRST_PAUSE_S: Final = 0.5
PAUSE_S_MAX: Final = 60
BATCH_COUNT: Final = 512
HOLD_WAIT_S: Final = 3
"""How long the other nodes leave a held edit to the node that wrote it.

Only that node is sure to have the later versions with the edit's text, which go with the edit.
"""


class _LateEdit(NamedTuple):
    held: Held
    version: Version
    is_held: bool
    """Only forgets by content cover it."""
    is_own_case: bool
    """This node wrote the first forget."""
    to_copy: Sequence[DeltaId]
    """The latest versions with its text, and their parts, if it is held. One may be a put."""
    parts: Sequence[Held]
    """The parts of its text, if it is split and no surviving version has that text too."""


class LateEdits:
    def __init__(self, node: Node, shared: SharedState) -> None:
        self._node = node
        self._shared = shared
        self._found_at_s: dict[DeltaId, float] = {}
        """The candidates that are not finished."""

    async def run(self) -> None:
        """Runs until it is cancelled."""
        pause_s = FIRST_PAUSE_S
        while True:
            with trio.move_on_after(pause_s if self._found_at_s else float("inf")):
                for id in await self._node.graph.take_late_edits():
                    self._found_at_s.setdefault(id, trio.current_time())
                pause_s = FIRST_PAUSE_S / 2
            pause_s = min(2 * pause_s, PAUSE_S_MAX)
            unfinished: set[DeltaId] = set()
            for ids in batched(list(self._found_at_s), BATCH_COUNT):
                unfinished.update(await self._finish(ids))
            self._found_at_s = {
                id: at_s for id, at_s in self._found_at_s.items() if id in unfinished
            }

    async def _finish(self, ids: Sequence[DeltaId]) -> list[DeltaId]:
        """Returns those that must be tried again. One author's error does not hold up another."""
        await trio.lowlevel.checkpoint()
        groups: dict[tuple[str, bytes], list[Held]] = defaultdict(list)
        unfinished: list[DeltaId] = []
        try:
            for edit in filter(None, await paced_map(self._own_update, ids)):
                groups[edit.delta.header.namespace, edit.delta.header.author].append(edit)
        except HiveError as error:
            self._warn(error)
            return list(ids)
        for edits in groups.values():
            try:
                unfinished += await self._forget_if_late(edits)
            except HiveError as error:
                self._warn(error)
                unfinished += (edit.delta.id for edit in edits)
        return unfinished

    def _warn(self, error: HiveError) -> None:
        reason = str(error)
        self._node.log.write("warning", "late_edit_not_forgotten", reason=reason, hint=error.hint)

    def _own_update(self, id: DeltaId) -> Held | None:
        """None for a put, and for what is erased already or is another organisation's."""
        node = self._node
        edit = node.store.delta(id)
        if not edit or node.trust.org_of(RecordId(edit.delta.header.leaf)) != node.own.org:
            return None
        content = views.content_in(edit.delta)
        if content is None:
            return None
        is_update = content.key is None or is_marked_update(edit.delta) or is_file(edit.delta)
        return edit if is_update else None

    async def _forget_if_late(self, candidates: Sequence[Held]) -> list[DeltaId]:
        """They have one namespace and one author. Returns those that wait for another node."""
        edits = await self._late_among(candidates)
        await self._hold(list({id: None for edit in edits for id in edit.to_copy}))
        until_s = trio.current_time() - HOLD_WAIT_S
        waiting = {
            edit.version.id
            for edit in edits
            if edit.is_held and edit.held.delta.header.writer != self._node.own.inception
            if self._found_at_s[edit.version.id] > until_s
        }
        for is_held in (False, True):
            due = [x for x in edits if x.is_held == is_held and x.version.id not in waiting]
            if due:
                await self._forget(due)
        return list(waiting)

    async def _late_among(self, candidates: Sequence[Held]) -> list[_LateEdit]:
        node = self._node
        namespace = candidates[0].delta.header.namespace
        by_id = {held.delta.id: held for held in candidates}
        await node.key_order.settle([namespace])
        lives = await node.lives.read(namespace, partial(_lives_of, candidates), org=node.own.org)
        found = []
        for life in lives:
            found += await self._late_in(life, by_id)
            await trio.lowlevel.checkpoint()
        return found

    async def _late_in(self, life: Life, candidates: dict[DeltaId, Held]) -> list[_LateEdit]:
        node = self._node
        is_update = partial(may_be_update, node.store, node.store.delta, life)
        forgets = {x.id: covering_forgets(node.store, x) for x in life.versions if x.is_forgotten}
        covered = set(late_edits(life.versions, lambda x: bool(forgets[x.id]), is_update))
        erased = set(late_edits(life.versions, partial(is_ended, node.store), is_update))
        for id in late_edits(life.versions, lambda version: True, is_update):
            if id in candidates and id not in covered and await self._was_imported(candidates[id]):
                base = replaced_by(candidates[id].delta.header)[0]
                erased.update(late_edits(life.versions, partial(_has_id, base), is_update))
        writers = {forget.delta.header.writer for some in forgets.values() for forget in some}
        late = [x for x in life.versions if x.id in covered or x.id in erased]
        edits = [(held, version) for version in late if (held := candidates.get(version.id))]
        latest_by_text: dict[bytes, list[DeltaId]] = defaultdict(list)
        for version in filter(is_worth_holding, life.versions):
            if not has_forgotten_text(node.store, node.store.delta, version):
                latest_by_text[version.text_id].append(version.id)
        split = await SplitEdits.of(node, life, late)
        return [
            _LateEdit(
                held,
                version,
                is_held=version.id not in erased,
                is_own_case=node.own.inception in (writers or {held.delta.header.writer}),
                to_copy=()
                if version.id in erased
                else split.with_parts(held, latest_by_text[version.text_id]),
                parts=split.unshared_parts(held),
            )
            for held, version in edits
        ]

    async def _was_imported(self, edit: Held) -> bool:
        """A nightly import must not keep an erased person's row, even if its forget has no mark."""
        store = self._node.store
        base = store.delta(DeltaId(replaced_by(edit.delta.header)[0]))
        if not base or base.state is not State.FORGOTTEN or is_withdrawn(store, base):
            return False
        blocks = ImportLog(self._node.home.path).read(0, edit.delta.header.namespace)
        id = edit.delta.id.hex()
        return await trio.to_thread.run_sync(any, (id in block.content for block, _ in blocks))

    async def _hold(self, ids: Sequence[DeltaId]) -> None:
        """Stores a copy of each version, unless a person has already decided on it."""
        store = self._node.store
        stored = await paced_map(store.delta, ids)
        latest = [held.delta for held in stored if held and held.delta.body]
        writes = [
            PutCutOff(copy, record_time_ms())
            for copy in await paced_map(held_copy_of, latest)
            if not (store.cut_off(copy.id) or store.forgets_of(drop_target(copy.id)))
        ]
        if writes:
            await trio.to_thread.run_sync(store.apply, writes)

    async def _forget(self, edits: Sequence[_LateEdit]) -> None:
        try:
            await self._forget_as(None, edits)
        except NotFound, NotPermitted:  # the node has no default agent, or that lacks the right
            if not self._node.agents.find(author := edits[0].version.author.hex()):
                raise
            await self._forget_as(author, edits)

    async def _forget_as(self, agent: str | None, edits: Sequence[_LateEdit]) -> None:
        node = self._node
        namespace = edits[0].held.delta.header.namespace
        if acting := node.agents.find(agent or node.settings.agent):
            await node.agents.use(acting)
        call = Call(node, self._shared, OPERATOR, agent, read_only=False)
        if decide(call, Kind.FORGET, namespace).effect == APPROVAL:
            # Approvers get one request: from the node that wrote the first forget.
            requested = node.approvals.drafts.forget_targets()
            edits = [x for x in edits if x.is_own_case and x.version.id not in requested]
        if not edits:
            return
        parts = {part.delta.id: part for edit in edits for part in edit.parts}
        entries = [*(edit.held for edit in edits), *parts.values()]
        selection = Selection(Leftovers(call), forgettable(call, entries))
        selection.holds_late_edits = edits[0].is_held
        selection.alone = {x.version.id for x in edits if x.is_held or x.version.key_digest}
        selection.alone.update(parts)
        await node.writes.wait_for_log(call.agent, namespace)
        try:
            async with self._shared.editing:
                plan = await plan_forget(call, selection, SECOND_FORGET_REASON)
                await check(call, plan, dry_run=False)
                await write(call, plan)
        except Refused as error:
            if error.reason != APPROVAL_REQUIRED.code:
                raise


def _lives_of(versions: Sequence[Held], reader: LifeReader) -> list[Life]:
    """Each of their memories once, with all its versions."""
    lives = []
    seen: set[DeltaId] = set()
    for held in versions:
        if held.delta.id not in seen:
            lives.append(life := reader.of(held, ALL))
            seen.update(version.id for version in life.versions)
    return lives


def _has_id(id: bytes, version: Version) -> bool:
    return version.id == id
