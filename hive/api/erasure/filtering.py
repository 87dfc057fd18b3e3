"""Selects what a forget by filter takes: memories, links, other entries and pending writes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Container, Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import Final

from hive.api import projects
from hive.api.calls.call import Call
from hive.api.calls.content import normalised
from hive.api.calls.import_cache import Imported
from hive.api.cut_off.lookup import matching_cut_off
from hive.api.erasure.pending import own_open_writes, with_drafts
from hive.api.erasure.rights import may_forget
from hive.api.erasure.selection import Match, stored_in
from hive.api.erasure.statements import statements_in
from hive.api.lookup import current_in, life_of, version_ids
from hive.api.memories.imported import imported_from
from hive.api.outbox import Queued
from hive.errors import ConfigError
from hive.memory.deltas.authoring import OnConflict
from hive.memory.deltas.bodies import REMOVED, Content, InvalidateBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.parts import listed_parts
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.split_items import Item, is_part, item_of
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.node.storage.memory_reader import MemoryReader
from hive.policy.actions import Action
from hive.trust.capability import covers_namespace
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DIGEST_BYTES, DeltaId

SCAN_COUNT: Final = 512
_TIED_COUNT_MAX: Final = 64
"""More than the versions that the writers of one namespace can give the same timestamp."""
MEMORY_KINDS: Final = (Kind.MEMORY, Kind.SUPERSEDE)
GRAPH_KINDS: Final = (Kind.LINK, Kind.ENTITY)


async def stored_versions(call: Call, held: Held) -> list[Held]:
    """The versions in logs, oldest first. A cut-off delta stands alone."""
    ids = await version_ids(call, held)
    stored = [version async for batch in call.batches(ids, with_proof=False) for version in batch]
    return stored or [held]


async def _without_relatives(call: Call, batch: Sequence[Held]) -> set[bytes]:
    """Those of the stored memories that have no other version, by one read of the graph."""
    if not batch or call.memories.writes or call.memories.forgets:
        return set()
    need = Need({held.delta.header.namespace for held in batch})
    ids = [held.delta.id for held in batch]
    related = await call.node.graph.read_always(
        lambda index: index.versions.with_relatives(ids), is_quick=True, need=need
    )
    return {id for id in ids if id not in related}


def queued_forget_of(call: Call, held: Held) -> Queued | None:
    """The queued forget that makes a new one unnecessary: the agent's own, without a condition."""
    queued = call.memories.forgets.get(held.delta.id) if call.may_queue else None
    is_own = queued and queued.write.author == call.agent
    return queued if queued and is_own and queued.write.on_conflict != OnConflict.FAIL else None


class ForgetFilter:
    """The filter of one call."""

    def __init__(
        self, call: Call, prefix: str, wanted: RecallFilter, contains: str, links: bool
    ) -> None:
        """With `links`, it also takes the matching links and entity statements."""
        self._call = call
        self._prefix = prefix
        self._wanted = wanted
        self._needle = normalised(contains).casefold()
        self._decided: set[DeltaId] = set()
        self._taken: set[DeltaId] = set()
        """The versions of the matching memories."""
        self.ignores_content = not contains and replace(wanted, orgs=(), authors=()) == NO_FILTER
        self._takes_everything = self.ignores_content and call.scope.has_scope_id
        self._takes_links = links
        self._of_source: Imported | None = None
        self._applies_to_links = not contains and _applies_to_links(wanted)
        if links and not self._applies_to_links:
            raise ConfigError(
                "this filter cannot select links; nothing was erased",
                hint="with `links`, filter only by namespace, source, organisation, author or time "
                "of writing. `hive subject erase` finds links by their text",
            )

    async def groups(self, reach: MemoryReader) -> AsyncGenerator[list[Held]]:
        """The versions of each matching memory; then each of the other entries that it takes.

        `reach` has the queued writes that the caller may forget, also those that it cannot see.
        """
        call, own = self._call, self._call.node.own.org
        queued = self._queued_in(reach)
        last = list(self.last_writes(reach).values())
        async with aclosing(self._candidates(last)) as found:
            async for held, is_alone in found:
                is_done = held.delta.id in self._decided or queued_forget_of(call, held)
                if is_done or not await self._passes(held):
                    continue
                versions = [held] if is_alone else await stored_versions(call, held)
                if held.delta.id in (outdated := await self._outdated(versions)):
                    self._decided |= outdated
                    continue
                self._decided.update(each.delta.id for each in versions)
                self._taken.update(version.delta.id for version in versions)
                yield versions
        if self._takes_everything:
            async with aclosing(self._others()) as others:
                async for match in others:
                    if not (match.is_queued or queued_forget_of(call, match.held)):
                        yield [match.held]
            for each in queued:
                if each.id not in self._decided and self._is_by(own, each.write.author):
                    yield [each.held]
        elif self._takes_links:
            async with aclosing(self._links([write.held for write in queued])) as links:
                async for held in links:
                    self._decided.add(held.delta.id)
                    if not queued_forget_of(call, held):
                        yield [held]

    def _queued_in(self, reach: MemoryReader) -> list[Queued]:
        writes = reach.writes.values()
        return [x for x in writes if covers_namespace(self._prefix, x.write.namespace)]

    def last_writes(self, reach: MemoryReader) -> dict[DeltaId, Held]:
        """The queued writes to test: those that the caller sees, and the last of the others."""
        seen = self._call.memories.writes
        queued = self._queued_in(reach)
        replaced = {write.base for write in queued if write.content and write.id not in seen}
        return {x.id: x.held for x in queued if x.id in seen or x.id not in replaced}

    async def retest(self, update: Held, unsent: Container[DeltaId]) -> tuple[list[Held], bool]:
        """The versions of a memory that changed after `groups` began, and whether it matches.

        `unsent` is the present result of `last_writes`.
        """
        versions = await stored_versions(self._call, update)
        outdated = await self._outdated(versions)
        self._of_source = None  # it lacks the new version
        for held in versions:
            if held.delta.id not in outdated and await self._is_match(held, unsent):
                self._decided.update(version.delta.id for version in versions)
                return versions, True
        return versions, False

    async def _is_match(self, held: Held, unsent: Container[DeltaId]) -> bool:
        """What `groups` decides about one version."""
        call = self._call
        header = held.delta.header
        if not self._is_candidate(held) or queued_forget_of(call, held):
            return False
        wanted = await self._index_filter()
        if held.delta.id in unsent:
            found = await call.memories.passing([held], wanted)
        else:
            after = header.hlc + 1, DeltaId(bytes(DIGEST_BYTES))
            found = await call.node.indexer.select(
                [header.namespace], wanted, _TIED_COUNT_MAX, after, include_expired=True
            )
        return held.delta.id in found and await self._passes(held)

    def _is_candidate(self, held: Held) -> bool:
        return _contains(self._needle, held) or item_of(self._call.node, held.delta) is not None

    async def _index_filter(self) -> RecallFilter:
        imported = (await self._imported()).versions
        return replace(self._wanted, include_superseded=True, imported=imported)

    async def _links(self, queued: Sequence[Held]) -> AsyncGenerator[Held]:
        """The matching links and entity statements, then the invalidations of erased entries.

        Another invalidation stays, because forgetting it would make its target hold again.
        """
        endings: list[Held] = []
        async with aclosing(self._others()) as others:
            async for match in others:
                kind = match.held.delta.header.kind
                if kind in GRAPH_KINDS and not match.is_queued:
                    yield match.held
                elif kind == Kind.INVALIDATE and not match.is_queued:
                    endings.append(match.held)
        for held in queued:
            is_by = self._is_by(self._call.node.own.org, held.delta.header.author)
            if is_by and self._is_wanted_draft(held):
                yield held
        is_obsolete = await paced_map(self._ends_erased_entry, endings)
        for held in compress(endings, is_obsolete):
            yield held

    def _ends_erased_entry(self, ending: Held) -> bool:
        target = self._call.get(subject_id(ending))
        if target is None:
            return False
        if target.delta.header.kind != Kind.LINK:  # only for a project's withdrawal
            is_erased = target.delta.id in self._taken or target.state is State.FORGOTTEN
            return is_erased and projects.has_copies(self._call, ending.delta.header.namespace)
        return target.delta.id in self._decided or not target.delta.body

    def _is_wanted_draft(self, held: Held) -> bool:
        """A queued or pending link belongs to no source yet."""
        is_link = self._takes_links and held.delta.header.kind in GRAPH_KINDS
        return is_link and self._wanted.source is None and self._is_in_period(held)

    def _is_in_period(self, held: Held) -> bool:
        written_ms = hlc_wall_ms(held.delta.header.stamp)
        since_ms = self._wanted.since_ms
        until_ms = self._wanted.until_ms
        is_early = since_ms is not None and written_ms < since_ms
        return not is_early and (until_ms is None or written_ms <= until_ms)

    async def rest(self, count_max: int) -> list[Match]:
        """The matching links, entity statements and invalidations that it does not take."""
        found: list[Match] = []
        if self._applies_to_links and not self._takes_everything:
            async with aclosing(self._others()) as others:
                async for match in others:
                    found.append(match)
                    if len(found) == count_max:
                        break
        return found

    async def leaves_links(self) -> bool:
        """Whether the argument `links` would erase a link or an entity statement."""
        if self._applies_to_links and not self._takes_everything:
            async with aclosing(self._others(needs_graph=True)) as others:
                async for match in others:
                    is_link = match.held.delta.header.kind in GRAPH_KINDS
                    is_left = is_link and not queued_forget_of(self._call, match.held)
                    if is_left and may_forget(self._call, [match.held]):
                        return True
        return False

    async def _others(self, *, needs_graph: bool = False) -> AsyncGenerator[Match]:
        call = self._call
        namespaces: Sequence[str] = call.namespaces(self._prefix)
        imported = None
        if self._wanted.source is not None:
            imported = (await self._imported()).links
            namespaces = sorted(set(imported.values()).intersection(namespaces))
        takes_any_kind = self.ignores_content and not needs_graph
        async with aclosing(self._stored(namespaces, takes_any_kind=takes_any_kind)) as stored:
            async for match in stored:
                header = match.held.delta.header
                is_memory = header.kind in MEMORY_KINDS
                if not self.ignores_content and (is_memory or not self._is_in_period(match.held)):
                    continue
                if imported is not None and subject_id(match.held) not in imported:
                    continue
                # A memory's author is that of its current version, which the index has judged.
                is_judged = is_memory and self._wanted.authors
                is_hidden = match.is_cut_off and match.org != call.node.own.org
                is_new = not (match.id in self._decided or is_judged or is_hidden)
                if is_new and self._is_by(match.org, header.author):
                    yield match

    async def _stored(
        self, namespaces: Sequence[str], *, takes_any_kind: bool
    ) -> AsyncGenerator[Match]:
        """The statements come first, so that only the last call of a large forget reads the logs.

        Only the logs have the entries that no index can read.
        """
        seen: set[DeltaId] = set()
        async with aclosing(statements_in(self._call, self._prefix, namespaces)) as statements:
            async for match in statements:
                seen.add(match.id)
                yield match
        logs = namespaces if takes_any_kind else ()
        async with aclosing(stored_in(self._call, self._prefix, logs, seen)) as others:
            async for match in others:
                yield match

    async def _imported(self) -> Imported:
        if self._of_source is None:
            self._of_source = await imported_from(self._call, self._prefix, self._wanted)
        return self._of_source

    async def pending_writes(self) -> list[Action]:
        """This organisation's pending writes of which a draft matches."""
        call = self._call
        kinds = (*MEMORY_KINDS, *GRAPH_KINDS) if self._takes_links else MEMORY_KINDS
        actions = [
            each
            for each in own_open_writes(call, self._prefix)
            if self._is_by(call.node.own.org, each.proposal.author)
            if self._takes_everything or any(x.kind in kinds for x in each.proposal.writes)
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
            elif any(map(self._is_wanted_draft, write.drafts)) or (
                drafts and await call.memories.passing(drafts, wanted)
            ):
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

    async def _candidates(self, queued: Sequence[Held]) -> AsyncGenerator[tuple[Held, bool]]:
        """Each with whether it is known to be its memory's only version."""
        call, before = self._call, None
        namespaces = call.namespaces(self._prefix)
        wanted = await self._index_filter()

        def candidate(held: Held) -> Held | None:
            return held if self._is_candidate(held) else None

        while True:
            ids = await call.node.indexer.select(
                namespaces, wanted, SCAN_COUNT, before, include_expired=True
            )
            last = None
            async with aclosing(call.batches(ids, with_proof=False)) as batches:
                async for batch in batches:
                    last = batch[-1].delta
                    kept = list(filter(None, await paced_map(candidate, batch)))
                    alone = await _without_relatives(call, kept)
                    for held in kept:
                        yield held, held.delta.id in alone
            if last is None:
                break
            before = last.header.hlc, last.id
        has_text = partial(_contains, self._needle)
        for held in await matching_cut_off(call, self._prefix, wanted, has_text):
            yield held, False
        by_id = {x.delta.id: x for x in await paced_map(candidate, queued) if x}
        for id in await call.memories.passing(by_id.values(), wanted):
            yield by_id[id], False

    async def _passes(self, held: Held) -> bool:
        """A split item is judged by its head and its whole text. A part has no metadata and may be
        of an old version, so it is judged by itself only if it has no head."""
        node = self._call.node
        item = item_of(node, held.delta)
        if item is None or (content := views.content_in(held.delta)) is None:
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


def _applies_to_links(wanted: RecallFilter) -> bool:
    """Whether it asks only who wrote an entry, when, and from which source."""
    undated = replace(wanted, since_ms=None, until_ms=None)
    unsourced = replace(undated, source=None, source_paths=())
    return replace(unsourced, orgs=(), authors=(), without_kind="") == NO_FILTER


def subject_id(held: Held) -> bytes:
    """The target of an invalidation, or the id of any other entry."""
    body = views.body_of(held.delta) if held.delta.header.kind == Kind.INVALIDATE else None
    return body.target if isinstance(body, InvalidateBody) else held.delta.id


def _contains(needle: str, held: Held) -> bool:
    content = views.content_in(held.delta)
    return content is not None and needle in f"{content.title}\n{content.text}".casefold()
