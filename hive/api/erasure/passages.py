"""Records what imports must keep out: the versions that a forget erases, and a subject's term."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from hive.api.calls.call import Call
from hive.errors import StoreError
from hive.memory.deltas.log import Held
from hive.memory.erasure.passages import Passages
from hive.memory.erasure.terms import Term
from hive.memory.namespaces import is_namespace
from hive.memory.parts import item_key, item_word
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.store.erased_passages import Digests


async def record_passages(call: Call, targets: Sequence[Held]) -> None:
    """Call it before the forget, while the targets are readable."""

    def item_of(digests: Digests, held: Held) -> str:
        content = views.content_in(held.delta)
        if content is None or content.is_removal:
            return ""
        return digests.version_item(held.delta.id, Passages(content))

    await _record(call, [(held.delta.header.namespace, held) for held in targets], item_of)


async def record_subject(
    call: Call, term: Term, namespaces: Iterable[str], targets: Sequence[Held]
) -> None:
    """Records a term with the time, and a word for each adapter item among the targets.

    The term alone would not keep out an item that has it within a longer word.
    """

    def word_of(held: Held) -> str:
        content = views.content_in(held.delta)
        key = content and item_key(held.delta.header.namespace, content.kind, content.key)
        return item_word(key, content.text) if content and key and key == content.key else ""

    items: list[tuple[str, Callable[[Digests], str]]] = []
    for name in filter(is_namespace, namespaces if term.words else ()):
        items.append((name, partial(Digests.term_item, words=term.words)))
        items.append((name, partial(Digests.date_item, words=term.words, at_ms=call.now_ms)))
    for held, word in zip(targets, await paced_map(word_of, targets), strict=True):
        if word:
            items.append((held.delta.header.namespace, partial(Digests.term_item, words=[word])))
    await _record(call, items, lambda digests, item_of: item_of(digests))


async def _record[T](
    call: Call, erased: Sequence[tuple[str, T]], item_of: Callable[[Digests, T], str]
) -> None:
    if not erased:
        return
    erasures = call.node.kinds.erasures
    try:
        key = await erasures.key()
        digests = Digests(key)
        items = await paced_map(lambda pair: item_of(digests, pair[1]), erased)
        by_namespace: dict[str, list[str]] = defaultdict(list)
        for (namespace, _), item in zip(erased, items, strict=True):
            if item:
                by_namespace[namespace].append(item)
        await erasures.record(key, by_namespace)
    except StoreError as error:  # a forget must work on a full disk
        call.warnings.append(f"an import may bring this text back: {error}")
