"""Lists the entries that a forget names as copies. It erases none of them.

Indexes find all three kinds, so a forget does not read its namespace:

- Versions that have the whole text of a target, unless they belong to somebody else.
- Earlier rows of a target's record, which an import noted when the row changed.
- Invalidated links with a target's subject, relation and object.

Many people share a sentence, such as a template's or "Prefers an aisle seat". So a version with
another key, id, tag or metadata value is no copy. If such a version is current, or one under other
headings, the text is shared. A copy must then have no label that the target lacks, because that
label may be another person's. Otherwise a version under other headings is a line that has moved.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from functools import cache, partial
from itertools import chain
from typing import Final, NamedTuple

from hive.api import projects
from hive.api.calls.call import Call
from hive.api.erasure.filtering import queued_forget_of
from hive.api.erasure.selection import MATCH_COUNT_MAX
from hive.api.lookup import version_ids
from hive.batches import batched
from hive.errors import StoreError
from hive.graph.life_cycle.lives import LifeReader
from hive.graph.life_cycle.removals import invalidated_like
from hive.graph.storage.index import GraphIndex
from hive.graph.storage.texts import rows_with
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.erasure.passages import Passages, sought_by, source_name
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.store.lmdb.row_search import entries_at
from hive.wire.ids import DeltaId, RecordId

MISS_COUNT_MAX: Final = 64
"""A lookup ends after this many candidates in a row that it did not want."""
QUICK_COUNT_MAX: Final = 4
"""The lookups for so few targets cost less than a worker thread."""
LOOKUP_COUNT: Final = 128
"""The texts in one read of the index. Every update waits for such a read to end."""


class Version(NamedTuple):
    held: Held
    passages: Passages


class TextSearch:
    """Finds the organisation's readable versions by their passages, in one read of the index."""

    def __init__(self, call: Call, index: GraphIndex, left_out: Collection[int] = ()) -> None:
        """`left_out` are rows."""
        self._node = call.node
        self._index = index
        self._left_out = left_out
        now_ms = clocks.read().wall_us // 1_000
        self._lives = LifeReader(index, now_ms, call.node.retention.expired_up_to_ms)
        self._versions: dict[int, Version | None] = {}
        self._is_current: dict[int, bool] = {}

    def find(
        self,
        namespace: str,
        terms: Sequence[str],
        is_wanted: Callable[[Version], bool],
        *,
        only_current: bool = False,
    ) -> Iterator[Version]:
        """Newest first. `terms` are some of their `index_terms`.

        With `only_current`, other versions are no misses, so they cannot hide an older memory.
        """
        miss_count = 0
        for row in rows_with(self._index.db, namespace, self._node.own.org.hex(), terms):
            if row in self._left_out:
                continue
            version = self._at(row)
            if only_current and version and not self.is_current(version):
                continue
            if version and version.held.delta.header.namespace == namespace and is_wanted(version):
                miss_count = 0
                yield version
            elif (miss_count := miss_count + 1) == MISS_COUNT_MAX:
                return

    def is_current(self, version: Version) -> bool:
        held = version.held
        if held.row not in self._is_current:
            heads = self._lives.of(held).heads
            self._is_current[held.row] = any(head.id == held.delta.id for head in heads)
        return self._is_current[held.row]

    def _at(self, row: int) -> Version | None:
        if row not in self._versions:
            self._versions[row] = None
            for held in entries_at(self._node.store, [row]):
                is_own = self._index.deltas.org(held.delta) == self._node.own.org.hex()
                content = self._node.retention.content(held) if held.state is State.LIVE else None
                if content and is_own:
                    self._versions[row] = Version(held, Passages(content))
        return self._versions[row]


async def copies_left(call: Call, targets: Sequence[Held], gone: Collection[DeltaId]) -> list[Held]:
    """One version of each copy. `gone` is all that is being erased."""

    def readable(held: Held) -> Version | None:
        content = views.content_in(held.delta)
        is_text = content and not content.is_removal and call.may_read(held.delta.header.namespace)
        return Version(held, Passages(content)) if content and is_text else None

    versions = list(filter(None, await paced_map(readable, targets)))
    try:
        found = await _with_whole_text(call, versions)
        found += await _earlier_rows(call, versions)
        found += await _invalidated_links(call, targets)
    except StoreError as error:  # a forget must work without the indexes
        call.warnings.append(f"the store was not searched for copies: {error}")
        return []
    covered = set(gone)
    copies: list[Held] = []
    for held in found:
        if held.delta.id in covered or queued_forget_of(call, held):
            continue
        if len(copies) == MATCH_COUNT_MAX:
            call.warnings.append(f"only the first {MATCH_COUNT_MAX:,} copies are listed")
            break
        covered.update(await version_ids(call, held))
        copies.append(held)
    return copies


def _searched_with(call: Call, namespace: str) -> list[str]:
    """A namespace and the others that its project has had, as far as the caller may read them."""
    return list(filter(call.may_read, projects.names_in_project(call, namespace)))


async def _with_whole_text(call: Call, targets: Sequence[Version]) -> list[Held]:
    """A short value under a key, such as a flag, is not looked for."""
    searched = cache(partial(_searched_with, call))
    sought = {
        (namespace, passages.content): (namespace, passages)
        for held, passages in targets
        if passages.own and not (passages.content.key is not None and passages.is_short)
        for namespace in searched(held.delta.header.namespace)
    }
    target_rows = {held.row for held, _ in targets}

    def look_up(texts: Sequence[tuple[str, Passages]], index: GraphIndex) -> dict[int, Held]:
        search = TextSearch(call, index, target_rows)
        return {
            copy.held.row: copy.held
            for namespace, passages in texts
            for copy in _copies_of(search, namespace, passages)
        }

    org = call.node.own.org
    need = Need({namespace for namespace, _ in sought}, lambda lane: lane.org == org)
    found: dict[int, Held] = {}
    for texts in batched(list(sought.values()), LOOKUP_COUNT):
        found |= await call.node.graph.read_always(
            partial(look_up, texts), is_quick=len(sought) <= QUICK_COUNT_MAX, need=need
        )
    return sorted(found.values(), key=lambda held: held.delta.header.hlc, reverse=True)


def _copies_of(search: TextSearch, namespace: str, erased: Passages) -> list[Version]:
    is_shared = False

    def is_copy(version: Version) -> bool:
        nonlocal is_shared
        passages = version.passages
        if (is_shared and _has_other_label(erased, passages)) or not passages.has_text_of(erased):
            return False
        is_other = _is_other_record(erased, passages)
        if (is_other or _is_elsewhere(erased, passages)) and search.is_current(version):
            is_shared = True
            return False
        return not is_other

    lookups = (erased.whole_marks[:1], sought_by(erased.own))
    found = list(chain.from_iterable(search.find(namespace, terms, is_copy) for terms in lookups))
    return [copy for copy in found if not (is_shared and _has_other_label(erased, copy.passages))]


def _has_other_label(erased: Passages, other: Passages) -> bool:
    """Whether `other` has a key, title, heading, tag or metadata value that `erased` lacks."""
    return (
        other.content.key not in (None, erased.content.key)
        or other.content.title not in ("", erased.content.title)
        or other.headings not in ("", erased.headings)
        or not set(other.content.tags) <= set(erased.content.tags)
        or not other.fields.items() <= erased.fields.items()
    )


def _is_other_record(one: Passages, other: Passages) -> bool:
    keys = (one.content.key, other.content.key)
    tags = set(one.content.tags), set(other.content.tags)
    return (
        (None not in keys and keys[0] != keys[1])
        or not (tags[0] <= tags[1] or tags[1] <= tags[0])
        or any(value != other.fields.get(name, value) for name, value in one.fields.items())
    )


def _is_elsewhere(one: Passages, other: Passages) -> bool:
    labels = (one.headings, other.headings), (one.content.title, other.content.title)
    return any(first and second and first != second for first, second in labels)


async def _earlier_rows(call: Call, targets: Sequence[Version]) -> list[Held]:
    """An agent can add any pair to the history, so each earlier row is checked like a given id."""
    node = call.node
    imported = [held for held, passages in targets if source_name(passages.content)]
    ids = await node.kinds.erasures.earlier_rows(imported) if imported else []
    return [
        held
        for held in await paced_map(call.get, ids)
        if held and node.retention.content(held)
        if node.trust.org_of(RecordId(held.delta.header.leaf)) == node.own.org
    ]


async def _invalidated_links(call: Call, targets: Sequence[Held]) -> list[Held]:
    node = call.node
    links = {
        held.delta.id: held.delta.header.namespace
        for held in targets
        if held.delta.header.kind == Kind.LINK and call.may_read(held.delta.header.namespace)
    }
    if not links:
        return []
    ids = await node.graph.read_always(
        lambda index: invalidated_like(index, links),
        need=Need(list(dict.fromkeys(links.values())), lambda lane: lane.org == node.own.org),
    )
    stored = await paced_map(node.store.delta, ids)
    return [held for held in stored if held and node.retention.as_of_now(held).delta.body]
