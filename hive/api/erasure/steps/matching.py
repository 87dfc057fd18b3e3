"""Step 1 of a forget by filter: finds the matches, and those that the call must leave.

A scan can take seconds, and every update needs the lock `shared.editing`. So the scan runs without
the lock. The memories that were updated since it began are then tested again, the last time under
the lock, which the caller holds until the forgets are written. A change of the outbox counts as an
update of its memory.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import aclosing
from typing import Any, Final

import trio

from hive.api import outbox, projects
from hive.api.calls.arguments import ITEM_COUNT_MAX
from hive.api.calls.call import Call
from hive.api.erasure.backlog import index_backlog
from hive.api.erasure.filtering import GRAPH_KINDS, MEMORY_KINDS, ForgetFilter, subject_id
from hive.api.erasure.former_names import matches_in_present, require_nothing_left
from hive.api.erasure.leftovers import LEFT_COUNT_MAX, Leftovers
from hive.api.erasure.pending import require_droppable
from hive.api.erasure.rights import forgettable
from hive.api.erasure.selection import match_of
from hive.api.erasure.steps.plan import Selection
from hive.api.erasure.steps.refusals import (
    may_meet_unerasable,
    require_right_types,
    unerasable_match,
)
from hive.api.erasure.steps.related import forgettable_reader
from hive.api.outbox.erasure import OutboxChanges
from hive.api.projects.erasure import write_due_copies
from hive.api.projects.withdrawals import left_behind, without_uncopied
from hive.errors import NotPermitted, StateError
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.queries.filters import RecallFilter
from hive.node.concurrency import turns
from hive.node.erasure.split_items import item_of
from hive.store.lmdb.row_search import entries_at, without_body
from hive.wire.ids import DeltaId, RecordId

RETEST_ROUND_COUNT_MAX: Final = 4
"""Before the lock. Each round takes the updates that arrived during the last one."""
PRESENT_COUNT_MAX: Final = 4 * ITEM_COUNT_MAX
"""More than the copies of one call's matches."""


class Matching:
    """The matches of one call. Use `scan`, and then `select` under `shared.editing`."""

    def __init__(
        self, call: Call, prefix: str, wanted: RecallFilter, contains: str, links: bool | None
    ) -> None:
        self._call = call
        self._prefix = prefix
        self._wanted = wanted
        self._contains = contains
        self._links = links
        self._filter = self._filter_for(wanted)
        self._present = projects.present_name(call, prefix)
        self._may_skip_own = bool(wanted.authors) and call.agent in wanted.authors
        tests_content = bool(contains or wanted.tags or wanted.kinds or wanted.where)
        self._selection = Selection(Leftovers(call), holds_late_edits=tests_content)
        self._matches: list[list[Held]] = []
        """The versions of each match that the agent may forget."""
        self._skipped: list[Held] = []
        self._scanned_row = 0
        self._tested_row = 0
        self._outbox_changes = OutboxChanges(call.node)
        self._present_matches: list[DeltaId] = []
        self.has_more = False
        """Whether more memories match than one call takes."""

    @property
    def skipped_count(self) -> int:
        """The matches that the agent may not forget."""
        return len(self._skipped)

    async def scan(self, where: Mapping[str, Any]) -> None:
        """Raises a `HiveError` if the forget would miss what was meant. `where` is as given."""
        call = self._call
        turns.begin_scan()
        await self._prepare()
        await self._find_matches()
        if self._present and not self.has_more:
            there = ForgetFilter(
                call, self._present, self._wanted, self._contains, bool(self._links)
            )
            self._present_matches = await matches_in_present(call, there, PRESENT_COUNT_MAX)
        for _ in range(RETEST_ROUND_COUNT_MAX):
            if not await self._retest_updates():
                break
        is_empty = not (self._matches or self._skipped or self._selection.pending_writes)
        if is_empty and not call.earlier.ids:
            await require_right_types(call, self._wanted, where, self._filter_for)
        if not self.has_more:
            await self._add_leftovers()

    async def select(self, *, dry_run: bool) -> Selection:
        call = self._call
        selection = self._selection
        await self._retest_updates()
        matches = await self._without_erased()
        by_content = call.scope.has_scope_id or not self._filter.ignores_content
        if self._prefix and not by_content:
            matches = await without_uncopied(call, matches, dry_run=dry_run)
        selection.entries = await self._with_whole_items(matches)
        selection.withdrawn = await left_behind(call, selection.entries, by_content=by_content)
        if self._present_matches and not self.has_more:
            erased = [x for x in selection.entries if x.delta.id not in selection.withdrawn]
            await require_nothing_left(call, self._present, self._present_matches, erased)
        return selection

    def _filter_for(self, wanted: RecallFilter) -> ForgetFilter:
        return ForgetFilter(self._call, self._prefix, wanted, self._contains, bool(self._links))

    async def _prepare(self) -> None:
        call = self._call
        searched = call.namespaces(self._prefix)
        searched += call.namespaces(self._present) if self._present else ()
        await index_backlog(call, searched, searches=True)
        if self._links is None and self._prefix and await self._filter.leaves_links():
            raise StateError(
                f"{self._prefix} also has links or entities, which recall would still return; "
                "nothing was erased",
                hint="erase them too with --links (`links=true`), or keep them with --no-links "
                "(`links=false`)",
            )
        self._selection.pending_writes = await self._filter.pending_writes()
        for action in () if self._may_skip_own else self._selection.pending_writes:
            try:
                require_droppable(call, action)
            except NotPermitted as error:
                raise unerasable_match(call, error) from None
        await write_due_copies(call)

    async def _find_matches(self) -> None:
        """It goes on beyond the limit if a later match could refuse the call."""
        call = self._call
        self._scanned_row = call.node.store.last_row()
        self._tested_row = self._scanned_row
        self._outbox_changes.take()
        async with aclosing(self._filter.groups(forgettable_reader(call))) as groups:
            async for group in groups:
                had_more = self.has_more
                self._add(group)
                if self.has_more and not had_more and not await self._may_be_refused():
                    break
                await trio.lowlevel.checkpoint()

    async def _may_be_refused(self) -> bool:
        if self._may_skip_own:
            return False
        return await may_meet_unerasable(self._call, self._call.namespaces(self._prefix))

    def _add(self, group: list[Held]) -> None:
        is_allowed = self._may_forget(group)
        if len(self._matches) == ITEM_COUNT_MAX:
            self.has_more = True
        elif is_allowed:
            self._matches.append(group)
        else:
            self._skip(group[-1])

    def _skip(self, held: Held) -> None:
        self._skipped.append(held)
        self._selection.left.add([match_of(self._call, held)])

    def _may_forget(self, group: list[Held]) -> bool:
        """False for a match that may be skipped. Any other that would stay refuses the call."""
        call = self._call
        try:
            forgettable(call, group)
        except NotPermitted as error:
            if self._may_skip_own or match_of(call, group[-1]).org != call.node.own.org:
                return False
            call.disclose(group[-1].delta.header.namespace, [group[-1].delta.id])
            raise unerasable_match(call, error) from None
        return True

    async def _retest_updates(self) -> bool:
        """Replaces what the scan has decided about updated memories. False if there are none."""
        retested: set[bytes] = set()
        matching = []
        updates = await self._take_updates()
        updates += self._take_outbox_changes()
        unsent = self._filter.last_writes(forgettable_reader(self._call)) if updates else {}
        for update in updates:
            if update.delta.id not in retested:
                versions, is_match = await self._filter.retest(update, unsent)
                retested.update(version.delta.id for version in versions)
                matching += [versions] if is_match else []
        if not retested:
            return False
        spared = retested.difference(held.delta.id for group in matching for held in group)

        def is_outdated(group: list[Held]) -> bool:
            """The invalidation of a memory that stays must stay too."""
            return subject_id(group[0]) in spared or any(x.delta.id in retested for x in group)

        self._matches = [group for group in self._matches if not is_outdated(group)]
        self._skipped = [held for held in self._skipped if held.delta.id not in retested]
        for group in matching:
            self._add(group)
        return True

    async def _take_updates(self) -> list[Held]:
        """The organisation's updates in the searched namespaces, since the last test."""
        call = self._call
        node = call.node
        after_row = self._tested_row
        self._tested_row = node.store.last_row()
        if self._tested_row == after_row:
            return []
        spans = await trio.to_thread.run_sync(node.store.row_spans, after_row, self._tested_row)
        rows = [
            row
            for span in spans
            if not (span.is_plain or span.has_only_links)
            if call.scope.covers(self._prefix, span.namespace) and call.may_read(span.namespace)
            if node.trust.org_of(RecordId(span.leaf)) == node.own.org
            for row in span.rows
        ]
        stored = await trio.to_thread.run_sync(entries_at, node.store, rows) if rows else []
        return [held for held in stored if held.delta.header.kind == Kind.SUPERSEDE]

    def _take_outbox_changes(self) -> list[Held]:
        """Versions of the memories whose queued writes have changed since the last test."""
        call = self._call
        self._follow_sent_writes()
        changed = self._outbox_changes.take()
        queued = forgettable_reader(call).writes if changed else {}
        ids = (
            outbox.real_id(call.node, id)
            for write in changed
            if write.content and call.scope.covers(self._prefix, write.write.namespace)
            for id in filter(None, (write.id, write.base))
        )
        found = (queued[id].held if id in queued else call.get(id) for id in dict.fromkeys(ids))
        return [held for held in found if held and held.delta.header.kind in MEMORY_KINDS]

    def _follow_sent_writes(self) -> None:
        """A matched write that has left the outbox was discarded, or has another id now."""
        node = self._call.node

        def present(held: Held) -> Held | None:
            id = held.delta.id
            is_same = held.row or outbox.is_queued(node, id) or node.store.cut_off(id)
            return held if is_same else outbox.sent_as(node, id)

        groups = (list(filter(None, map(present, group))) for group in self._matches)
        self._matches = list(filter(None, groups))

    async def _without_erased(self) -> list[list[Held]]:
        """The matches without the versions that another call has erased since the scan."""
        store = self._call.node.store
        if not self._matches or store.last_row() == self._scanned_row:
            return self._matches
        logged = [held.delta.id for group in self._matches for held in group if held.row]

        def erased_ids() -> set[DeltaId]:
            return {id for id in without_body(store, logged) if store.has(id)}

        erased = await trio.to_thread.run_sync(erased_ids)
        groups = ([x for x in group if x.delta.id not in erased] for group in self._matches)
        return list(filter(None, groups))

    async def _with_whole_items(self, matches: list[list[Held]]) -> list[Held]:
        call = self._call
        pieces = await call.memories.pieces_of([group[-1] for group in matches])
        entries: list[Held] = []
        for group in matches:
            item = item_of(call.node, group[-1].delta) if pieces else None
            if item is None:
                entries += group
            elif self._may_forget(whole := [*group, *pieces.get(item, ())]):
                entries += whole
            else:
                self._skip(whole[-1])
        return entries

    async def _add_leftovers(self) -> None:
        """The searches find the targets too, so they need room for those."""
        call = self._call
        left = self._selection.left
        groups = list(self._matches)
        if self._contains:
            groups += (await call.memories.pieces_of([group[-1] for group in groups])).values()
        room = sum(map(len, groups)) + LEFT_COUNT_MAX + 1
        await left.add_containing(self._contains, self._prefix, room)
        left.add(rest := await self._filter.rest(room))
        own = (match.held for match in rest if match.org == call.node.own.org)
        left.has_matching_links = self._links is None and any(
            held.delta.header.kind in GRAPH_KINDS for held in own
        )
