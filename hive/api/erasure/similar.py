"""Lists the entries that a forget names as copies. It erases none of them: equal text can be about
two people, and erasure is final.

Most are the memories in which `passages` finds an erased passage. Two kinds of ended entries are
added, because an import leaves them behind when it cannot tell that something was only corrected:

- Removed memories whose prose has most words of a target, as after a corrected name.
- Invalidated links with a target's subject, relation and object.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import cache
from itertools import chain, islice
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.erasure.filtering import queued_forget_of
from hive.api.erasure.selection import MATCH_COUNT_MAX
from hive.api.memories.import_lookups import project_counterparts
from hive.api.memories.versions import version_ids
from hive.errors import StoreError
from hive.graph.life_cycle.removals import invalidated_like, removed_versions
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.erasure.passages import is_prose
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.wire.ids import DeltaId

COMPARISON_COUNT_MAX: Final = 64
"""A text is compared with this many targets: those that share its rarest words."""
SHARED_COUNT_MIN: Final = 3
"""Texts share fewer words by chance."""
_UNSPACED: Final = "\u0e00-\u0e7f\u3040-\u9fff"
"""Thai, Japanese and Chinese have no spaces, so each of their characters counts as a word."""
_WORD: Final = re.compile(rf"[{_UNSPACED}]|[^\W{_UNSPACED}]+")
_HEADINGS: Final = re.compile(r"\A[^\n]*[^\n.!?]\n\n(?=.)")
"""An import puts these before each paragraph of a section."""


def _words(text: str) -> frozenset[str]:
    return frozenset(_WORD.findall(_HEADINGS.sub("", text).casefold()))


def _are_similar(one: frozenset[str], other: frozenset[str]) -> bool:
    shared_count = len(one & other)
    return shared_count >= SHARED_COUNT_MIN and 2 * shared_count > max(len(one), len(other))


class SimilarTexts:
    """Compares a text with many, at a bounded cost."""

    def __init__(self, texts: Collection[str]) -> None:
        self._by_word: dict[str, list[frozenset[str]]] = defaultdict(list)
        for words in dict.fromkeys(map(_words, texts)):
            for word in words:
                self._by_word[word].append(words)

    def matches(self, text: str) -> bool:
        words = _words(text)
        rarest_first = sorted((self._by_word.get(word, []) for word in sorted(words)), key=len)
        candidates = islice(chain.from_iterable(rarest_first), COMPARISON_COUNT_MAX)
        return any(_are_similar(words, other) for other in candidates)


async def copies_left(
    call: Call, targets: Sequence[Held], gone: Collection[DeltaId], holders: Sequence[Held]
) -> list[Held]:
    """One version of each copy. `gone` is all that is being erased; `holders` have a passage."""

    @cache
    def searched(namespace: str) -> list[str]:
        return list(filter(call.may_read, project_counterparts(call, namespace) or [namespace]))

    contents: dict[str, list[Content]] = defaultdict(list)
    for held, content in zip(targets, await paced_map(_content, targets), strict=True):
        if content and call.may_read(namespace := held.delta.header.namespace):
            for name in searched(namespace):
                contents[name].append(content)
    found = [held for held in holders if call.may_read(held.delta.header.namespace)]
    found += await _removed_with_similar_text(call, contents, gone) if contents else []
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
    """None unless it is prose. The rows of a table have most of their words in common."""
    content = views.content_in(held.delta)
    return content if content and not content.is_removal and is_prose(content) else None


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
