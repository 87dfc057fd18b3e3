"""Relocates a project's memories, and keeps their copies consistent afterwards.

All work is one idempotent step, the *review* of a memory. It finds the memory's copies and then:

1. copies privately all versions that only a left namespace has, and then reissues the current one
   in a shared home, if that is approved and missing. It replaces an outdated copy in either;
2. forgets the copies that a forget or an expiry in another namespace has ended;
3. records which copies listings leave out.

A memory is reviewed when this organisation writes to it, when its project's namespaces change, and
when it is due to expire. That also covers a crash, an outage and a second machine's late write.

Only `relocate` and `share_imports` approve a new text for a shared namespace. A private one needs
no approval. A late invalidation therefore reaches the shared copy of its memory without its reason.
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterable, Sequence
from itertools import groupby
from typing import Final

import trio

from hive.batches import batched
from hive.errors import HiveError
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import VERSION_KINDS, without_displaced
from hive.memory.queries.filters import RecallFilter
from hive.memory.reissue import origins_of
from hive.memory.relocation import first_version_elsewhere
from hive.memory.sharing import Role, Sharing, finish_copying, has_paused, resume_copying
from hive.node import clocks
from hive.node.concurrency.committing import commit_in_order
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.passes import SOON, Passes
from hive.node.memories.admission import IMPLICIT, Naming
from hive.node.presentation import views
from hive.node.projects import planning
from hive.node.projects.bindings import facts_of
from hive.node.projects.copies import Copies, CopyFinder, hint_across_gap
from hive.node.projects.decision_markers import DecisionMarkers
from hive.node.projects.former_copies import FormerCopies
from hive.node.projects.layouts import Layout, layout_of
from hive.node.projects.private_imports import ImportedMemories
from hive.node.projects.project_table import ProjectEntry
from hive.node.projects.returns import Returns
from hive.node.projects.state import Hidden, RelocationState, connect, placeholder
from hive.node.projects.unbound import concerned_ids, possibly_changed
from hive.node.projects.writer import Relocating, RelocationWriter
from hive.protocol.policy.queued_writes import Queued
from hive.protocol.ports import Row
from hive.trust.capability import covers_namespace
from hive.wire.ids import RecordId, digest

RETRY_MS: Final = 10_000
PAGE_COUNT: Final = 64
"""The entries that are reviewed while updates and forgets wait."""
ERASED_WITH_COPY: Final = "erased with its copy in another namespace"


class Relocator:
    def __init__(self, node: Relocating) -> None:
        self._node = node
        self._lock = trio.Lock()
        self._state = RelocationState.load(node.store)
        self._saved = self._state.to_write()
        self._hidden = self._state.hidden_groups()
        self._reviewed_row = -1
        self._unbound_row: Row | None = None
        self._own_reissues: set[bytes] = set()
        """Those that were reviewed when they were written, and whose logs are not read yet."""
        self._retry_at_ms = 0
        self.decision_markers = DecisionMarkers(node)
        self.returns = Returns(node)
        self.former_copies = FormerCopies(node)
        self.layouts: list[Layout] = []
        """The projects that have several namespaces."""
        self._layouts_from: object = None
        self._is_unreviewed = False
        """Whether the node started with an outdated review, as after a restore. Until the next one
        has ended, the bindings may count on copies that the store lacks."""
        self.failure: HiveError | None = None
        """Why the last attempt left some writes undone."""

    def start(self) -> None:
        self._update_layouts()
        self._is_unreviewed = self._all_conditions() != self._state.conditions

    # Reading.

    def finder(self, layouts: Sequence[Layout] = ()) -> CopyFinder:
        return CopyFinder(self._node, layouts or self.layouts, self._state)

    def layout_of(self, entry: ProjectEntry) -> Layout:
        node = self._node
        projects = (other.sharing for other in node.projects.current)
        return layout_of(entry.sharing, facts_of(node, node.settings.namespace), projects)

    def changed_here_ms(self, entry: ProjectEntry) -> int:
        """When the latest change of a project's sharing took effect on this node."""
        return self._changed_here_ms(entry.sharing)

    def _changed_here_ms(self, sharing: Sharing) -> int:
        known_ms, learnt_ms = self._state.learnt_ms.get(sharing.name, (0, 0))
        is_known = known_ms == sharing.changed_ms
        return sharing.effective_ms(learnt_ms if is_known else clocks.now_ms())

    def covers(self, namespace: str) -> bool:
        """Whether a namespace belongs to a project that has several."""
        return any(layout.root_of(namespace) for layout in self.layouts)

    def is_closed(self, namespace: str) -> bool:
        """Whether a project had stopped or paused its sharing there at the last review."""
        return _closed_by(self.layouts, namespace) is not None

    def is_shared(self, namespace: str) -> bool:
        """Whether another organisation may hold or read a namespace, or has an invite to it."""
        if not self._node.facades.access.is_private(namespace):
            return True
        return any(
            not layout.is_private and covers_namespace(layout.home, namespace)
            for layout in self._layouts_with(namespace)
        )

    def closed_to(self, namespace: str, naming: Naming = IMPLICIT) -> Layout | None:
        """The project whose stop or pause keeps a write out of a namespace; see `require_open`.

        A decision counts before its review. For a delayed write, so does a stop's marker.
        """
        node = self._node
        is_delayed = naming.at_ms != IMPLICIT.at_ms
        if namespace == node.settings.namespace or (
            naming.namespace == namespace and not is_delayed
        ):
            return None
        is_reviewed = not is_delayed and self._layouts_from == self._decisions()
        layouts = self.layouts if is_reviewed else self._layouts_with(namespace)
        if (layout := _closed_by(layouts, namespace)) is None:
            return None
        since_ms = max(self._changed_here_ms(layout.sharing), node.projects.restored_ms)
        is_named = covers_namespace(layout.root_of(namespace), naming.namespace)
        # A date in the future means that the clock was set back, so it may precede the stop.
        is_later = not is_delayed or since_ms < naming.at_ms <= clocks.now_ms()
        return None if is_named and is_later else layout

    def _layouts_with(self, namespace: str) -> list[Layout]:
        """The present layouts of the projects that may include a namespace."""
        node = self._node
        personal = node.settings.namespace
        layouts = []
        for entry in node.projects.current:
            if entry.name and entry.sharing.may_include(personal, namespace):
                sharing = self.decision_markers.applied_to(entry.sharing)
                layouts.append(self.layout_of(entry._replace(sharing=sharing)))
        return layouts

    def hidden_in(self, namespaces: Container[str], *, memories: bool = True) -> frozenset[bytes]:
        """The copies of memories, or else of links, that a read of these namespaces leaves out."""
        groups = [
            ids
            for where, ids in self._hidden.items()
            if (where.kind in VERSION_KINDS) == memories
            if where.namespace in namespaces and where.beside in namespaces
        ]
        return groups[0] if len(groups) == 1 else frozenset().union(*groups)

    def hidden_beside(self, id: bytes) -> str:
        """The namespace whose readers do not get this copy listed; empty if it is not hidden."""
        where = self._state.hidden.get(id)
        return where.beside if where else ""

    def plain_copies(self, held: Held) -> set[bytes] | None:
        """The other ids of a memory that was never updated. None if only `finder` can tell."""
        state = self._state
        store = self._node.store
        header = held.delta.header
        originals = [origin.id for origin in origins_of(header)]
        reissues = [id for name in (held.delta.id, *originals) for id in store.reissues_of(name)]
        if not (header.parents or reissues):
            return set()
        if self._node.trust.org_of(RecordId(header.leaf)) != self._node.own.org:
            is_first = header.kind != Kind.SUPERSEDE and not first_version_elsewhere(
                header, views.body_of(held.delta)
            )
            return (
                {id for id in (*originals, *reissues) if id != held.delta.id} if is_first else None
            )
        ids: set[bytes] = {held.delta.id, *filter(store.has, originals), *reissues}
        others = ids - {held.delta.id}
        # A review hides each unchanged copy, unless an update has replaced it in its namespace.
        places = map(state.hidden.get, others)
        are_unchanged = all(place and place.kind == Kind.MEMORY for place in places)
        is_linked = any(id in state.same_memory or id in state.same_content for id in ids)
        is_linked = is_linked or any(id in self._node.outbox.entries for id in originals)
        is_current = header.kind == Kind.MEMORY and held.delta.id not in state.hidden
        return others if is_current and are_unchanged and not is_linked else None

    def hidden_by_queued(self, namespace: str) -> list[bytes]:
        """What a namespace hides while it has only queued writes, so that no index covers it."""
        groups = [ids for where, ids in self._hidden.items() if where.beside == namespace]
        if not groups or self._node.store.heads(namespace, 1):
            return []
        return [id for ids in groups for id in ids]

    async def corrected(self, wanted: RecallFilter, namespaces: Sequence[str]) -> RecallFilter:
        """`KeyOrder.corrected`, without the copies that memories have left behind."""
        wanted = await self._node.key_order.corrected(wanted, namespaces)
        wanted = without_displaced(wanted, self.returns.replaced)
        return (
            without_displaced(wanted, self.hidden_in(set(namespaces))) if self._hidden else wanted
        )

    def pending_count(self, entry: ProjectEntry) -> int:
        """The approved entries of a project that are not relocated yet."""
        approvals = list(map(_approval, _destinations(self.layout_of(entry))))
        return sum(given in approvals for given in self._state.approved.values())

    def awaits_copy(self, held: Held) -> bool:
        """Whether an entry is in a namespace that its project has left, and is not copied yet."""
        namespace = held.delta.header.namespace
        is_left = any(layout.role_of(namespace) is Role.LEFT for layout in self.layouts)
        return is_left and held.delta.id in self._state.approved

    async def plan(
        self, layout: Layout, *, is_stop: bool = False, invitee: bytes = b""
    ) -> planning.Plan:
        """What `relocate` would take along."""
        sources = layout.sources(is_stop=is_stop)
        return await planning.plan_relocation(
            self._node, self.finder([layout]), layout, sources, invitee
        )

    # Writing.

    async def relocate(
        self, entry: ProjectEntry, *, is_stop: bool = False, invitee: bytes = b""
    ) -> planning.Plan:
        """Saves a new binding, and approves what it takes along. `catch_up` then writes that."""
        async with self._lock:
            await self._node.projects.put(entry)
            layout = self.layout_of(entry)
            await self._connect_unlinked(layout)
            plan = await self.plan(layout, is_stop=is_stop, invitee=invitee)
            self._state.approved.update((held.delta.id, _approval(layout)) for held in plan.entries)
            await self._save()
        return plan

    async def share_imports(self, layout: Layout, memories: ImportedMemories) -> planning.Plan:
        """Approves private imported memories for a shared home. `catch_up` then writes them."""
        async with self._lock:
            plan = await planning.plan_relocation(
                self._node, self.finder([layout]), layout, layout.earlier, b"", only=memories
            )
            self._state.approved.update((held.delta.id, _approval(layout)) for held in plan.entries)
            await self._save()
        return plan

    async def make_private(self, held: Held, layout: Layout) -> bool:
        """Relocates one entry into a private home, before it is changed. Raises a `HiveError`.

        Returns False if it is somebody else's, or has ended.
        """
        assert layout.is_private
        finder = self.finder()
        is_live = (await finder.of(held)).current is not None
        if not (is_live and planning.is_by_person(self._node, finder, held.delta.header)):
            return False
        async with self._lock:
            self._approve(held.delta.id, layout)
            if failure := await self._review([held.delta.id]):
                raise failure
        return True

    async def after_write(self, ids: Sequence[bytes]) -> None:
        """Lets the next read see what a small write replaces elsewhere. `run` does the rest."""
        if len(ids) <= PAGE_COUNT and not (self._lock.locked() or self._node.editing.locked()):
            async with self._lock:
                await self._review(ids)

    async def run(self) -> None:
        """Reviews changes until it is cancelled."""
        passes = Passes(self._node.driver.changed)
        while True:
            began_s = trio.current_time()
            was_blocked = self._is_blocked()  # it may end during the review
            await self.try_catch_up()
            await passes.next(SOON if was_blocked else self._next_review_s(began_s))

    def _is_blocked(self) -> bool:
        """Whether work may wait for the first catch-up or for freshness, which no event ends."""
        node = self._node
        if node.facades.network.is_fresh() and not node.projects.is_catching_up():
            return False
        try:
            return bool(node.projects.current)
        except HiveError:  # a damaged table, which the review reports
            return True

    def _next_review_s(self, began_s: float) -> float:
        """When a review is due even if nothing changes. The last one began at `began_s`."""
        state = self._state
        has_failed = self.failure is not None or self.decision_markers.has_failed
        if has_failed or state.approved or self._is_blocked():
            return SOON
        retries_s = self.returns.retry_at_s, self.former_copies.retry_at_s
        times_s = [at_s for at_s in retries_s if at_s > began_s]
        if state.due_ms:
            wait_ms = min(state.due_ms.values()) - clocks.now_ms()
            times_s.append(trio.current_time() + wait_ms / 1_000)
        return min(times_s, default=math.inf)

    async def try_catch_up(self) -> None:
        try:
            await self.catch_up()
        except HiveError as error:
            self._report(error)

    async def follow_bindings(self) -> None:
        """Catches up if a project's namespaces have changed since the last review."""
        if self._is_unreviewed or self._current_layouts() != self.layouts:
            await self.try_catch_up()

    async def follow_arrivals(self) -> None:
        """Lets a host's next read see the effect of a few replicated deltas, without waiting for
        `run`. Until its review, a copy from a peer is listed beside its original."""
        await self.returns.follow()
        is_busy = self._lock.locked() or self._node.editing.locked()
        if self.layouts and not is_busy:
            row_count = self._node.store.last_row() - self._reviewed_row
            if 0 < row_count <= PAGE_COUNT:
                await self.try_catch_up()

    async def catch_up(self, *, retries_now: bool = False) -> None:
        """Reviews all that has changed or is due."""
        await self.decision_markers.follow()
        await self.decision_markers.publish()
        await self.returns.follow()
        if not (self._state.conditions or self._current_layouts() or self._may_lack_bindings()):
            return
        async with self._lock:
            self._update_layouts()
            has_changed = await self._review_changes()
            has_changed |= await self._review_unbound()
            has_changed |= await self._review_due(retries_now)
            has_changed |= await self._take_back_queued()
            if has_changed:
                await self._save()
            await self._finish_bindings()
            self._is_unreviewed = False
            await self.returns.publish(self.finder(), self.layouts)
            await self.former_copies.forget_due()

    def _update_layouts(self) -> None:
        self.layouts = self._current_layouts()
        self._layouts_from = self._decisions()

    def _decisions(self) -> object:
        return self._node.projects.current, self._node.projects.restored_ms

    def _current_layouts(self) -> list[Layout]:
        node = self._node
        projects = [entry.sharing for entry in node.projects.current]
        facts = facts_of(node, node.settings.namespace)
        layouts = (
            layout_of(sharing, facts, projects)
            for sharing in projects
            if sharing.name and (sharing.was_bound or has_paused(sharing, facts))
        )
        return [layout for layout in layouts if len(layout.roots) > 1]

    async def _review_changes(self) -> bool:
        node = self._node
        state = self._state
        conditions = self._all_conditions()
        row = node.store.last_row()
        is_whole = conditions != state.conditions
        if not is_whole and row == self._reviewed_row:
            return False
        roots = [root for layout in self.layouts for root in layout.roots]
        heads = await planning.own_heads(node, roots)
        lengths: dict[bytes, int] = {head.chain: head.sequence for head in heads}
        is_whole |= any(lengths.get(chain, 0) < done for chain, done in state.reviewed.items())
        ids: list[bytes] = []
        if is_whole:
            ids += [*state.hidden, *state.approved]
            for layout in self.layouts:
                if state.learnt_ms.get(layout.sharing.name, (0, 0))[0] != layout.sharing.changed_ms:
                    state.learnt_ms[layout.sharing.name] = (
                        layout.sharing.changed_ms,
                        clocks.now_ms(),
                    )
                ids += await self._connect_unlinked(layout)
        for head in () if is_whole else heads:
            for first in range(
                state.reviewed.get(head.chain, 0) + 1, head.sequence + 1, PAGE_COUNT
            ):
                page = node.store.chain_slice(head.chain, first, PAGE_COUNT)
                new = (held for held in page if held.delta.id not in self._own_reissues)
                ids += [id for held in new for id in concerned_ids(held)]
                await trio.lowlevel.checkpoint()
        self._own_reissues.clear()
        await self._review(ids)
        state.conditions = conditions
        state.reviewed = lengths
        self._reviewed_row = row
        return is_whole or bool(ids)

    def _may_lack_bindings(self) -> bool:
        return bool(self._node.projects.restored_ms and self._node.store.restored_pairs(1))

    async def _review_unbound(self) -> bool:
        if not self._may_lack_bindings():
            return False
        row = self._node.store.last_row()
        ids = await possibly_changed(
            self._node.store, self._unbound_row, self._node.projects.restored_ms
        )
        await self._review(ids)
        self._unbound_row = row
        return bool(ids)

    def _all_conditions(self) -> dict[str, bytes]:
        return {layout.sharing.name: self._conditions(layout) for layout in self.layouts}

    def _conditions(self, layout: Layout) -> bytes:
        """A digest of what, besides new writes, can change the result of a review."""
        node = self._node
        rules = [
            (node.facades.access.rules.retention_ms(root), self._is_readable(root))
            for root in layout.roots
        ]
        cut_off = node.store.cut_off_bytes().get(node.own.org, 0)
        facts = layout[1:], layout.sharing.changed_ms, rules, cut_off, node.own.inception
        return digest("hive/relocation-conditions", repr(facts).encode())

    async def _connect_unlinked(self, layout: Layout) -> list[bytes]:
        """Finds the unlinked copies. Returns the ids of all the project's entries."""
        entries = await planning.own_entries(self._node, self.finder(), layout.roots)
        groups = await trio.to_thread.run_sync(
            lambda: list(planning.unlinked_copies(entries, layout))
        )
        for ids in groups:
            connect(self._state.same_content, ids)
        return [held.delta.id for held in entries]

    async def _review_due(self, retries_now: bool) -> bool:
        state = self._state
        now_ms = clocks.now_ms()
        if now_ms < self._retry_at_ms <= now_ms + RETRY_MS and not retries_now:
            return False
        ids = [*state.approved, *(id for id, at_ms in state.due_ms.items() if at_ms <= now_ms)]
        self.failure = await self._review(ids)
        return bool(ids)

    async def _review(self, ids: Iterable[bytes]) -> HiveError | None:
        """Returns the error of a write that failed, if any did."""
        wanted = list(dict.fromkeys(ids))
        finder = self.finder()
        found = await paced_map(lambda id: finder.get(id) or finder.copy_of_absent(id), wanted)
        entries: list[Held] = []
        may_lack_bindings = self._may_lack_bindings()
        for id, held in zip(wanted, found, strict=True):
            if held and (may_lack_bindings or self.covers(held.delta.header.namespace)):
                entries.append(held)
            else:
                self._drop(id)
        entries.sort(key=planning.writing_order)
        failures: dict[bytes, HiveError] = {}
        done: set[bytes] = set()
        for batch in batched(entries, PAGE_COUNT):
            async with self._node.editing:
                await self._review_page(batch, done, failures)
        if wanted:
            self._hidden = self._state.hidden_groups()
        if failure := next(iter(failures.values()), None):
            self._report(failure)
        return failure

    async def _review_page(
        self, page: Sequence[Held], done: set[bytes], failures: dict[bytes, HiveError]
    ) -> None:
        finder = self.finder()
        writer = RelocationWriter(self._node, finder, failures=failures)
        changed: list[Held] = []
        for held in page:
            if held.delta.id in done:
                continue
            copies = await finder.of(held)
            done.update(copies.deltas)
            if await self._write_due(finder, writer, copies):
                changed.append(held)
            else:
                self._record(copies)
        await writer.flush()
        self._own_reissues.update(writer.reissued.values())
        for held in changed:
            copies = await self.finder().of(held)
            self._record(copies, has_failed=not failures.keys().isdisjoint(copies.deltas))

    async def _write_due(
        self, finder: CopyFinder, writer: RelocationWriter, copies: Copies
    ) -> bool:
        """Returns whether anything was due."""
        node = self._node
        memory = copies.memory
        erased = [copies.deltas[version.id] for _, version in memory.to_erase()]
        is_early = memory.has_expired and not self._is_past_end(copies)
        if is_early or copies.has_queued_forget or not copies.is_spread:
            erased = []
        queued = [held.delta.id for held in erased if held.delta.id in node.outbox.entries]
        if queued:
            await node.outbox.discard(queued, keeps_successors=True)
        if node.facades.departure.is_out:  # shared copies stay hidden until a move drops them
            is_private = node.facades.access.is_private
            erased = [held for held in erased if is_private(held.delta.header.namespace)]
        stored = (held for held in erased if held.delta.id not in queued)
        for _, targets in groupby(stored, lambda held: held.delta.header.namespace):
            await writer.forget(list(targets), ERASED_WITH_COPY)
        is_due = bool(erased or queued)
        for layout in self.layouts:
            for destination in _destinations(layout):
                is_due |= await self._copy_due(finder, writer, copies, layout, destination)
                if layout == copies.layout and not erased:
                    is_due |= await writer.replace_outdated(copies, destination)
        if copies.layout and not (erased or self._is_approved(copies, copies.layout)):
            is_due |= await writer.invalidate_shared_copy(copies, copies.layout)
        return is_due

    async def _copy_due(
        self,
        finder: CopyFinder,
        writer: RelocationWriter,
        copies: Copies,
        layout: Layout,
        destination: Layout,
    ) -> bool:
        """Writes what one of a project's `_destinations` lacks, and returns whether it did."""
        node = self._node
        memory = copies.memory
        if (current := copies.current) is None:
            return False
        is_approved = self._is_approved(copies, destination)
        if not (is_approved or self._lacks_private_copy(finder, layout, destination, copies)):
            return False
        missing = memory.missing_from(destination.in_home(memory.namespace))
        heads = [copies.deltas[version.id] for version in missing]
        due = [held for held in heads if not planning.why_it_stays(node, destination, held)]
        for held in due:
            self._approve(held.delta.id, destination)
            await writer.reissue(copies, held, destination)
        if not missing and (history := planning.plan_history(node, copies, destination)):
            self._approve(current.delta.id, destination)
            await writer.copy_history(copies, history, destination)
            return True
        return bool(due)

    def _is_approved(self, copies: Copies, destination: Layout) -> bool:
        return _approval(destination) in map(self._state.approved.get, copies.names)

    def _approve(self, id: bytes, destination: Layout) -> None:
        """Notes a copy as due until it is written. The person's consent to a shared one stays."""
        shared = [_approval(layout) for layout in self.layouts if not layout.is_private]
        if self._state.approved.get(id) not in shared:
            self._state.approved[id] = _approval(destination)

    def _is_past_end(self, copies: Copies) -> bool:
        """An erasure cannot be undone, so it does not rely on a clock that has jumped."""
        now_ms = clocks.now_ms()
        ended = (copies.deltas[id] for id, end_ms in copies.ends_ms.items() if end_ms <= now_ms)
        return all(self._node.retention.may_erase(held.delta.header) for held in ended)

    def _lacks_private_copy(
        self, finder: CopyFinder, layout: Layout, private: Layout, copies: Copies
    ) -> bool:
        """Whether a text of the person's memory is only in a namespace that hosts do not read."""
        memory = copies.memory
        left = [
            name
            for name in (memory.lives if private.is_private else ())
            if layout.sharing.takes_back_from(layout.root_of(name)) and not layout.is_joint(name)
        ]
        is_lost = layout.is_private and layout == copies.layout
        is_lost = is_lost and self._is_lost(layout, memory.namespace)
        if not (left or is_lost):
            return False
        home = private.in_home(memory.namespace)
        for head in memory.heads:
            had_copy = memory.copies_in(home, head.id)
            was_withdrawn = had_copy and all(copy.is_forgotten for copy in had_copy)
            header = copies.deltas[head.id].delta.header
            if not was_withdrawn and planning.is_by_person(self._node, finder, header):
                is_stranded = is_lost or memory.namespace in left
                return is_stranded or bool(planning.plan_history(self._node, copies, private, left))
        return False

    def _is_lost(self, layout: Layout, namespace: str) -> bool:
        """Whether the project was shared in this namespace only after a backup that was restored.

        Call it for a namespace with a copy of one of the project's memories.
        """
        node = self._node
        predates_restore = layout.sharing.changed_ms < node.projects.restored_ms
        is_unknown = not (self.covers(namespace) or node.facades.access.is_private(namespace))
        return predates_restore and is_unknown

    def _record(self, copies: Copies, *, has_failed: bool = False) -> None:
        state = self._state
        memory = copies.memory
        for id in copies.names:
            self._drop(id, keeps_approval=has_failed)
        if has_failed:
            state.due_ms[next(iter(copies.deltas))] = 0
        for id, held in copies.deltas.items():
            if prefix := hint_across_gap(self._node.store, held):
                connect(state.same_memory, (id, placeholder(prefix)))
                if withdrawn := copies.withdrawn_copy(held):
                    connect(state.same_content, (id, withdrawn))
        if not copies.is_spread:
            return
        left_behind = memory.left_behind()
        ends = [end_ms for id, end_ms in copies.ends_ms.items() if memory.is_current(id)]
        if (memory.has_expired or copies.has_queued_forget) and left_behind:
            ends = [clocks.now_ms() + RETRY_MS]
        if ends:
            state.due_ms.setdefault(next(iter(copies.deltas)), min(ends))
        if (layout := copies.layout) is None:
            return
        is_at_home = layout.root_of(memory.namespace) == layout.home
        shown = ""
        # It was updated by another project, before a restore, or on a machine that missed a change.
        if not layout.reads(memory.namespace):
            shown = memory.best_left_behind(layout.reads)
            is_at_home = any(layout.root_of(name) == layout.home for name, _ in left_behind)
        for namespace, version in left_behind:
            if not layout.sharing.has_decision and layout.role_of(namespace) is Role.LEFT:
                continue  # the stop left no decision, and an upgrade changes no listing
            is_vacated = layout.root_of(namespace) in layout.earlier and not layout.is_joint(
                namespace
            )
            is_obsolete = is_vacated and is_at_home and self._is_readable(layout.home)
            is_obsolete &= namespace != shown
            if layout.is_offered_from(namespace) and memory.is_current(version.id):
                is_obsolete = False  # a script or an agent may read only that namespace
            beside = namespace if is_obsolete or not memory.heads else memory.namespace
            if shown and memory.heads and beside != namespace != shown:
                beside = shown  # hosts do not read the namespace with the current version
            kind = int(copies.deltas[version.id].delta.header.kind)
            state.hidden[version.id] = Hidden(namespace, beside, kind)
            if version.key_digest and memory.heads and not memory.is_current(version.id):
                first = memory.lives[memory.namespace].versions[0]
                connect(state.same_memory, (version.id, first.id))

    def _drop(self, id: bytes, *, keeps_approval: bool = False) -> None:
        self._state.hidden.pop(id, None)
        self._state.due_ms.pop(id, None)
        if not keeps_approval:
            self._state.approved.pop(id, None)

    def _is_readable(self, namespace: str) -> bool:
        """False on a machine that joined before the person accepted the namespace."""
        node = self._node
        agent = node.agents.find(node.settings.agent)
        record = node.agents.record_of(agent) if agent else None
        chain = node.trust.chain_of(record) if record else None
        return chain is None or any(
            covers_namespace(grant.prefix, namespace) for grant in chain.capabilities
        )

    async def _take_back_queued(self) -> bool:
        """Copies the queued writes that may no longer be sent, and then removes them.

        One that gets no copy, as after a conflict, stays in the outbox as refused. Returns whether
        any write was removed.
        """
        node = self._node
        outbox = node.outbox
        closed: dict[bytes, Layout] = {}
        for queued in outbox.entries.values():
            namespace = queued.write.namespace
            if self.is_closed(namespace) and not (queued.is_forget or queued.write.refusal):
                layout = self.closed_to(namespace, Naming(namespace, queued.at_ms))
                if layout in self.layouts and layout and self.finder().get(queued.id):
                    closed[queued.id] = layout
        for id, layout in closed.items():
            if layout.private:
                self._approve(id, layout.private)
        if not closed or await self._review(closed):
            return False
        async with node.editing:
            finder = self.finder()
            late = [queued for queued in outbox.entries.values() if queued.id in closed]
            copied = [queued.id for queued in late if await _has_copy(finder, queued)]
            await outbox.discard(copied, keeps_successors=True)
            await outbox.refuse(late, "sharing has stopped there, and it could not be copied")
        # The queued writes replaced stored versions, which their copies must hide from now on.
        await self._review(copy for id in copied for copy in node.store.reissues_of(id))
        return bool(copied)

    async def _finish_bindings(self) -> None:
        """Hosts read a stopped namespace until the person's memories there have private copies."""
        projects = self._node.projects
        for entry in list(projects.entries):
            if self._state.approved and self.pending_count(entry):
                sharing = resume_copying(entry.sharing, self._left_with_pending(entry))
            else:
                sharing = finish_copying(entry.sharing)
            if sharing != entry.sharing:
                await projects.put(entry._replace(sharing=sharing))
                self._update_layouts()

    def _left_with_pending(self, entry: ProjectEntry) -> frozenset[str]:
        layout = self.layout_of(entry)
        unread = entry.sharing.finished_sources
        pending = filter(None, map(self.finder().get, self._state.approved if unread else ()))
        return unread & {layout.root_of(held.delta.header.namespace) for held in pending}

    async def _save(self) -> None:
        write = self._state.to_write()
        if write != self._saved and not self._node.store.is_read_only:
            await commit_in_order(self._node.store, [write])
            self._saved = write

    def _report(self, error: HiveError) -> None:
        if str(error) != str(self.failure):
            self._node.log.write("warning", "relocation_delayed", reason=str(error))
        if self.failure is None:  # a refused write commits nothing, so `run` may be asleep
            self._node.driver.changed.notify()
        self.failure = error
        self._retry_at_ms = clocks.now_ms() + RETRY_MS


def _closed_by(layouts: Sequence[Layout], namespace: str) -> Layout | None:
    """A project that has left or paused a namespace, unless another one still writes there."""
    closed = None
    for layout in layouts:
        root = layout.root_of(namespace)
        if root == layout.home:
            return None
        if root in layout.closed:
            closed = closed or layout
    return closed


def _destinations(layout: Layout) -> list[Layout]:
    """Where a project's copies go. A shared home is last, because writing there can fail."""
    return [layout] if layout.is_private or not layout.private else [layout.private, layout]


async def _has_copy(finder: CopyFinder, queued: Queued) -> bool:
    """Whether another namespace has the value of a queued write."""
    memory = (await finder.of(queued.held)).memory
    others = (name for name in memory.lives if name != queued.write.namespace)
    return any(copy.has_body for name in others for copy in memory.copies_in(name, queued.id))


def _approval(layout: Layout) -> tuple[str, int]:
    """An approval holds for one binding, so a later stop or pause cancels it."""
    return layout.home, layout.sharing.changed_ms
