"""Step 1 of a forget by filter: finds the matches, and those that the call must leave."""

from __future__ import annotations

from contextlib import aclosing

import trio

from hive.api import projects
from hive.api.calls.arguments import ITEM_COUNT_MAX
from hive.api.calls.call import Call
from hive.api.erasure.backlog import index_backlog
from hive.api.erasure.filtering import GRAPH_KINDS, ForgetFilter
from hive.api.erasure.former_names import require_nothing_left
from hive.api.erasure.leftovers import LEFT_COUNT_MAX, Leftovers
from hive.api.erasure.rights import may_forget
from hive.api.erasure.selection import match_of
from hive.api.erasure.steps.plan import Selection
from hive.api.erasure.steps.related import forgettable_reader
from hive.api.projects.erasure import write_due_copies
from hive.api.projects.withdrawals import left_behind, without_uncopied
from hive.errors import StateError
from hive.memory.deltas.log import Held
from hive.memory.queries.filters import RecallFilter
from hive.node.erasure.split_items import item_of


class Matching:
    """The matches of one call. Use `prepare`, and then `select` under `shared.editing`."""

    def __init__(
        self, call: Call, prefix: str, wanted: RecallFilter, contains: str, links: bool | None
    ) -> None:
        self._call = call
        self._prefix = prefix
        self._wanted = wanted
        self._contains = contains
        self._links = links
        self._filter = ForgetFilter(call, prefix, wanted, contains, bool(links))
        self._present = projects.present_name(call, prefix)
        self._selection = Selection(Leftovers(call))
        self.skipped_count = 0
        """The matches that the agent may not forget."""
        self.has_more = False
        """Whether more memories match than one call takes."""

    async def prepare(self) -> None:
        """Raises `StateError` if the caller must say whether links go too."""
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
        await write_due_copies(call)

    async def select(self, *, dry_run: bool) -> Selection:
        call = self._call
        selection = self._selection
        matches = await self._scan()
        by_content = call.scope.has_scope_id or not self._filter.ignores_content
        if self._prefix and not by_content:
            matches = await without_uncopied(call, matches, dry_run=dry_run)
        selection.entries = await self._with_whole_items(matches)
        selection.withdrawn = await left_behind(call, selection.entries, by_content=by_content)
        if not self.has_more:
            await self._require_nothing_in_present_name()
            await self._add_leftovers()
        return selection

    async def _scan(self) -> list[list[Held]]:
        """The versions of each match that the agent may forget."""
        matches: list[list[Held]] = []
        async with aclosing(self._filter.groups(forgettable_reader(self._call))) as groups:
            async for group in groups:
                if len(matches) == ITEM_COUNT_MAX:
                    self.has_more = True
                    break
                if self._takes(group):
                    matches.append(group)
                await trio.lowlevel.checkpoint()
        return matches

    def _takes(self, group: list[Held]) -> bool:
        """Whether the agent may forget a match. If not, the match is reported as skipped."""
        if may_forget(self._call, group):
            return True
        self.skipped_count += 1
        self._selection.left.add([match_of(self._call, group[-1])])
        return False

    async def _with_whole_items(self, matches: list[list[Held]]) -> list[Held]:
        call = self._call
        pieces = await call.memories.pieces_of([group[-1] for group in matches])
        entries: list[Held] = []
        for group in matches:
            item = item_of(call.node, group[-1].delta) if pieces else None
            if item is None:
                entries += group
            elif self._takes(whole := [*group, *pieces.get(item, ())]):
                entries += whole
        return entries

    async def _require_nothing_in_present_name(self) -> None:
        if not self._present:
            return
        call = self._call
        selection = self._selection
        erased = [held for held in selection.entries if held.delta.id not in selection.withdrawn]
        there = ForgetFilter(call, self._present, self._wanted, self._contains, bool(self._links))
        await require_nothing_left(call, self._present, there, erased)

    async def _add_leftovers(self) -> None:
        left = self._selection.left
        room = len(self._selection.entries) + LEFT_COUNT_MAX + 1
        await left.add_containing(self._contains, self._prefix, room)
        left.add(rest := await self._filter.rest(room))
        own = (match.held for match in rest if match.org == self._call.node.own.org)
        left.has_matching_links = self._links is None and any(
            held.delta.header.kind in GRAPH_KINDS for held in own
        )
