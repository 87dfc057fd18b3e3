"""Finds other memories that have the text of a forget's targets, so that the forget can name them.

An import cannot always tell that a paragraph was moved or reworded. It then removes one memory and
adds another, and the removed one keeps the text in its history. Equal text can also be about two
people, and erasure is final. So these memories are only reported, and the comparison is generous.

Three kinds are found, among the own organisation's entries in the targets' namespaces:

- Removed memories with similar words in any version. The graph index lists them.
- Memories with exactly the text of an imported target. That takes a scan of the stored bodies.
- Invalidated links with a target's subject, relation and object. An edited link leaves one.

Memories are also compared in the other namespaces that a target's project has had.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import cache
from itertools import chain, compress, islice
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.erasure.filtering import queued_forget_of
from hive.api.erasure.selection import MATCH_COUNT_MAX, PAGE_COUNT
from hive.api.memories.import_lookups import project_counterparts
from hive.api.memories.versions import version_ids
from hive.errors import StoreError
from hive.graph.removals import invalidated_like, removed_versions
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.erasure.terms import text_in
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.store.import_log import ImportLog
from hive.store.lmdb.erasure.body_scan import scan_bodies
from hive.store.lmdb.row_search import entries_at, rows_with
from hive.store.lmdb.store import LmdbStore
from hive.wire.ids import DeltaId, RecordId

COMPARISON_COUNT_MAX: Final = 64
"""A text is compared with this many targets: those that share its rarest words."""
_FEW_TEXTS: Final = 64
"""Up to this many texts, searching a body's bytes for each is faster than decoding it."""
_UNSPACED: Final = "\u0e00-\u0e7f\u3040-\u9fff"
"""Thai, Japanese and Chinese have no spaces, so each of their characters counts as a word."""
_WORD: Final = re.compile(rf"[{_UNSPACED}]|[^\W{_UNSPACED}]+")
_HEADINGS: Final = re.compile(r"\A[^\n]*[^\n.!?]\n\n(?=.)")
"""An import puts these before each paragraph of a section."""


def _words(text: str) -> frozenset[str]:
    return frozenset(_WORD.findall(_HEADINGS.sub("", text).casefold()))


def _are_similar(one: frozenset[str], other: frozenset[str]) -> bool:
    """They share most of their words, or one is nearly part of the other, as after a split."""
    shared_count = len(one & other)
    fewer, more = sorted((len(one), len(other)))
    return 2 * shared_count > more or (shared_count > 2 and 5 * shared_count >= 4 * fewer)


class SimilarTexts:
    """Compares a text with many, at a bounded cost."""

    def __init__(self, texts: Collection[str]) -> None:
        self._texts = texts
        self._by_word: dict[str, list[frozenset[str]]] = defaultdict(list)
        for words in dict.fromkeys(map(_words, texts)):
            for word in words:
                self._by_word[word].append(words)

    def matches(self, text: str) -> bool:
        words = _words(text)
        rarest_first = sorted((self._by_word.get(word, []) for word in sorted(words)), key=len)
        candidates = islice(chain.from_iterable(rarest_first), COMPARISON_COUNT_MAX)
        return text in self._texts or any(_are_similar(words, other) for other in candidates)


async def copies_left(call: Call, targets: Sequence[Held], gone: Collection[DeltaId]) -> list[Held]:
    """One version of each memory that keeps a target's text. `gone` is all that is being erased."""

    @cache
    def searched(namespace: str) -> list[str]:
        return list(filter(call.may_read, project_counterparts(call, namespace) or [namespace]))

    contents: dict[str, list[Content]] = defaultdict(list)
    for held, content in zip(targets, await paced_map(_content, targets), strict=True):
        if content and call.may_read(namespace := held.delta.header.namespace):
            for name in searched(namespace):
                contents[name].append(content)
    found = await _removed_with_similar_text(call, contents, gone) if contents else []
    found += await _with_imported_text(call, contents, gone)
    found += await _invalidated_links(call, targets, gone)
    covered: set[DeltaId] = set()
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


def _content(held: Held) -> Content | None:
    content = views.content_in(held.delta)
    return content if content and content.text and not content.is_removal else None


def _readable_text(call: Call, held: Held | None) -> str:
    if held is None or held.state is not State.LIVE:
        return ""
    content = _content(call.node.retention.as_of_now(held))
    return content.text if content else ""


async def _removed_with_similar_text(
    call: Call, contents: dict[str, list[Content]], gone: Collection[DeltaId]
) -> list[Held]:
    node = call.node
    try:
        removed = await node.graph.read_always(
            lambda index: removed_versions(index.versions, list(contents), node.own.org.hex()),
            need=Need(list(contents), lambda lane: lane.org == node.own.org),
        )
    except StoreError as error:  # a forget must work without the indexes
        call.warnings.append(f"removed memories were not searched for copies: {error}")
        return []

    def matching(namespace: str, ids: Iterable[DeltaId]) -> list[Held]:
        similar = SimilarTexts(dict.fromkeys(content.text for content in contents[namespace]))
        stored = filter(None, (node.store.delta(id) for id in ids if id not in gone))
        return [
            held
            for held in stored
            if (text := _readable_text(call, held)) and similar.matches(text)
        ]

    found: list[Held] = []
    for namespace, ids in removed.items():
        found += await trio.to_thread.run_sync(matching, namespace, ids)
    return found


async def _invalidated_links(
    call: Call, targets: Sequence[Held], gone: Collection[DeltaId]
) -> list[Held]:
    node = call.node
    links = {
        held.delta.id: held.delta.header.namespace
        for held in targets
        if held.delta.header.kind == Kind.LINK and call.may_read(held.delta.header.namespace)
    }
    if not links:
        return []
    try:
        ids = await node.graph.read_always(
            lambda index: invalidated_like(index, links),
            need=Need(list(dict.fromkeys(links.values())), lambda lane: lane.org == node.own.org),
        )
    except StoreError as error:
        call.warnings.append(f"invalidated links were not searched for copies: {error}")
        return []
    stored = await paced_map(node.store.delta, [id for id in ids if id not in gone])
    return [held for held in stored if held and node.retention.as_of_now(held).delta.body]


async def _with_imported_text(
    call: Call, contents: dict[str, list[Content]], gone: Collection[DeltaId]
) -> list[Held]:
    """Such copies come from a second file, or from a folder that was moved or cloned."""
    node = call.node
    wanted = {
        (namespace, content.text)
        for namespace, in_namespace in contents.items()
        for content in in_namespace
        if content.source
    }
    if not (wanted and ImportLog(node.home.path).size_bytes()):
        return []

    def is_copy(held: Held) -> bool:
        header = held.delta.header
        is_own = node.trust.org_of(RecordId(header.leaf)) == node.own.org
        return is_own and (header.namespace, _readable_text(call, held)) in wanted

    try:
        texts = {text for _, text in wanted}
        hits = await trio.to_thread.run_sync(_with_any_of, node.store, texts, gone)
    except StoreError as error:
        call.warnings.append(f"the store was not searched for copies: {error}")
        return []
    return list(compress(hits, await paced_map(is_copy, hits)))


def _with_any_of(store: LmdbStore, texts: set[str], gone: Collection[DeltaId]) -> list[Held]:
    """The entries that may have one of the texts. It blocks."""
    last_row = store.last_row()
    if len(texts) <= _FEW_TEXTS:
        needles = [text.encode() for text in texts]

        def has_needle(content: bytes) -> bool:
            return any(needle in content for needle in needles)

        rows = rows_with(store, has_needle, range(1, last_row + 1), last_row)
        return [held for held in entries_at(store, rows) if held.delta.id not in gone]
    first_fields = {text.partition("\0")[0] for text in texts}

    def has_field(body: bytes) -> bool:
        return not first_fields.isdisjoint(text_in(body).split("\0"))

    found: list[Held] = []
    row = 0
    while (page := scan_bodies(store, row, PAGE_COUNT, has_field)).last_row > row:
        row = page.last_row
        found += (held for held in page.hits if held.delta.id not in gone)
        if row >= last_row:
            break
    return found
