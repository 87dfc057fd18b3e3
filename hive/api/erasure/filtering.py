"""Selects what a forget by filter takes: memories, a scope's other entries, and pending writes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from typing import Any, Final

from hive.api.calls.call import Call
from hive.api.calls.drafts import normalised
from hive.api.calls.pacing import paced_map
from hive.api.cut_off.lookup import matching_cut_off
from hive.api.erasure.pending import own_open_writes, with_drafts
from hive.api.erasure.selection import Match, stored_in
from hive.api.lookup import current_in, life_of
from hive.api.memories.versions import version_ids
from hive.errors import ConfigError
from hive.memory.deltas.authoring import OnConflict
from hive.memory.deltas.bodies import REMOVED, Content
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.parts import listed_parts
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.node.erasure.split_items import Item, is_part, item_of
from hive.node.presentation import views
from hive.node.storage.memory_reader import MemoryReader
from hive.policy.actions import Action
from hive.protocol.policy.queued_writes import Queued
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId

SCAN_COUNT: Final = 512
MEMORY_KINDS: Final = (Kind.MEMORY, Kind.SUPERSEDE)


def require_no_empty(filters: Mapping[str, Any]) -> None:
    """A read ignores an empty filter. A forget would then erase more than was meant."""
    for name, value in filters.items():
        is_blank = name == "contains" and isinstance(value, str) and not value.strip()
        if is_blank or value in ("", [], (), {}) or (name == "where" and _excludes_nothing(value)):
            raise ConfigError(
                f"the filter `{name}` is empty, which is no filter at all; nothing was erased",
                hint="give it a value, or leave it out",
            )


def _excludes_nothing(where: object) -> bool:
    """Whether a `where` has `$nin` with an empty list, which every memory meets."""
    if isinstance(where, Mapping):
        return where.get("$nin") in ([], ()) or any(map(_excludes_nothing, where.values()))
    return isinstance(where, list | tuple) and any(map(_excludes_nothing, where))


async def stored_versions(call: Call, held: Held) -> list[Held]:
    """The versions in logs, oldest first. A cut-off delta stands alone."""
    stored = filter(None, await paced_map(call.get, await version_ids(call, held)))
    return list(stored) or [held]


def queued_forget_of(call: Call, held: Held) -> Queued | None:
    """The queued forget that makes a new one unnecessary: the agent's own, without a condition."""
    queued = call.memories.forgets.get(held.delta.id) if call.may_queue else None
    is_own = queued and queued.write.author == call.agent
    return queued if queued and is_own and queued.write.on_conflict != OnConflict.FAIL else None


class ForgetFilter:
    """The filter of one call."""

    def __init__(self, call: Call, prefix: str, wanted: RecallFilter, contains: str) -> None:
        self._call, self._prefix, self._wanted = call, prefix, wanted
        self._needle = normalised(contains).casefold()
        self._decided: set[DeltaId] = set()
        self.ignores_content = not contains and replace(wanted, orgs=(), authors=()) == NO_FILTER
        self._takes_everything = self.ignores_content and call.scope.has_scope_id

    async def groups(self, reach: MemoryReader) -> AsyncGenerator[list[Held], None]:
        """The versions of each matching memory; then each of a scope's other entries.

        `reach` has the queued writes that the caller may forget, also those that it cannot see.
        """
        call, own = self._call, self._call.node.own.org
        queued = [
            x for x in reach.writes.values() if covers_namespace(self._prefix, x.write.namespace)
        ]
        replaced = {x.base for x in queued if x.content and x.id not in call.memories.writes}
        last = [x.held for x in queued if x.id in call.memories.writes or x.id not in replaced]
        async with aclosing(self._candidates(last)) as found:
            async for held in found:
                is_done = held.delta.id in self._decided or queued_forget_of(call, held)
                if is_done or not await self._passes(held):
                    continue
                versions = await stored_versions(self._call, held)
                if held.delta.id in (outdated := await self._outdated(versions)):
                    self._decided |= outdated
                    continue
                self._decided.update(each.delta.id for each in versions)
                yield versions
        if self._takes_everything:
            async with aclosing(self._others()) as others:
                async for match in others:
                    if not (match.is_queued or queued_forget_of(call, match.held)):
                        yield [match.held]
            for each in queued:
                if each.id not in self._decided and self._is_by(own, each.write.author):
                    yield [each.held]

    async def rest(self, count_max: int) -> list[Match]:
        """What a filter by namespace or writer alone leaves: links, entities and invalidations."""
        found: list[Match] = []
        if self.ignores_content and not self._takes_everything:
            async with aclosing(self._others()) as others:
                async for match in others:
                    found.append(match)
                    if len(found) == count_max:
                        break
        return found

    async def _others(self) -> AsyncGenerator[Match, None]:
        call = self._call
        async with aclosing(stored_in(call, self._prefix, call.namespaces(self._prefix))) as stored:
            async for match in stored:
                header = match.held.delta.header
                # A memory's author is that of its current version, which the index has judged.
                is_judged = header.kind in MEMORY_KINDS and self._wanted.authors
                is_hidden = match.is_cut_off and match.org != call.node.own.org
                is_new = not (match.id in self._decided or is_judged or is_hidden)
                if is_new and self._is_by(match.org, header.author):
                    yield match

    async def pending_writes(self) -> list[Action]:
        """This organisation's pending writes of which a draft matches."""
        call = self._call
        actions = [
            each
            for each in own_open_writes(call, self._prefix)
            if self._is_by(call.node.own.org, each.proposal.author)
            if self._takes_everything or any(x.kind in MEMORY_KINDS for x in each.proposal.writes)
        ]
        if self.ignores_content:
            return actions
        found, wanted = [], replace(self._wanted, include_superseded=True)
        for write in await with_drafts(call, actions):
            drafts = [
                each
                for each in write.drafts
                if _contains(self._needle, each) and (self._needle or not is_part(each.delta))
            ]
            if not write.drafts:
                call.warnings.append(write.unsearched_warning)
            elif drafts and await call.memories.passing(drafts, wanted):
                found.append(write.action)
        return found

    async def _outdated(self, versions: Sequence[Held]) -> set[DeltaId]:
        """The versions that filters ignore. The last text before a removal still counts."""
        if len(versions) == 1:
            return set()
        life = await life_of(self._call, versions[-1])
        ignored = {each.delta.id: each for each in versions}
        tested = [each.id for each in life.heads] or list(ignored)
        while tested:
            held = ignored.pop(tested.pop(), None)
            content = views.content_in(held.delta) if held else None
            if content and content.supersedes and content.text == REMOVED and not content.verbatim:
                tested.append(content.supersedes)
        return set(ignored)

    def _is_by(self, org: bytes, author: bytes) -> bool:
        orgs, authors = self._wanted.orgs, self._wanted.authors
        return org in (orgs or [org]) and author in (authors or [author])

    async def _candidates(self, queued: Sequence[Held]) -> AsyncGenerator[Held, None]:
        call, before = self._call, None
        namespaces = call.namespaces(self._prefix)
        wanted = replace(self._wanted, include_superseded=True)

        def candidate(held: Held) -> Held | None:
            return held if _contains(self._needle, held) or item_of(call.node, held.delta) else None

        while True:
            ids = await call.node.indexer.select(namespaces, wanted, SCAN_COUNT, before)
            if not (page := list(filter(None, await paced_map(call.get, ids)))):
                break
            for held in filter(None, await paced_map(candidate, page)):
                yield held
            before = page[-1].delta.header.hlc, page[-1].delta.id
        has_text = partial(_contains, self._needle)
        for held in await matching_cut_off(call, self._prefix, wanted, has_text):
            yield held
        by_id = {x.delta.id: x for x in await paced_map(candidate, queued) if x}
        for id in await call.memories.passing(by_id.values(), wanted):
            yield by_id[id]

    async def _passes(self, held: Held) -> bool:
        """A split item is judged by its head and its whole text. A part has no metadata and may be
        of an old version, so it is judged by itself only if it has no head."""
        node = self._call.node
        item, content = item_of(node, held.delta), views.content_in(held.delta)
        if item is None or content is None:
            return True
        if content.key != item.key:
            (head,) = await self._call.memories.keyed(item.namespace, item.org, [item.key])
            return not head.current and _contains(self._needle, held)
        if _contains(self._needle, held):
            return True
        return self._needle in (await self._whole_text(item, content)).casefold()

    async def _whole_text(self, item: Item, head: Content) -> str:
        """The text of a head and its parts, up to the first part that is missing."""
        (prefix, count), texts = listed_parts(parse_metadata(head.metadata)), [head.text]
        for key in (f"{prefix}{number}" for number in range(1, count + 1)):
            (life,) = await self._call.memories.keyed(item.namespace, item.org, [key])
            if not (part := current_in(self._call, life)):
                break
            texts.append(views.text_of(part.delta))
        return "".join(texts)


def _contains(needle: str, held: Held) -> bool:
    content = views.content_in(held.delta)
    return content is not None and needle in f"{content.title}\n{content.text}".casefold()
