"""Records what imports must keep out: the versions that a forget erases, and a subject's term."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from hive.api.calls.call import Call
from hive.errors import StoreError
from hive.memory.deltas.log import Held
from hive.memory.erasure.passages import Passages
from hive.memory.erasure.terms import Term
from hive.memory.namespaces import is_namespace
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.store.erased_passages import Digests

T = TypeVar("T")


async def record_passages(call: Call, targets: Sequence[Held]) -> None:
    """Call it before the forget, while the targets are readable."""

    def item_of(digests: Digests, held: Held) -> str:
        content = views.content_in(held.delta)
        if content is None or content.is_removal:
            return ""
        return digests.version_item(held.delta.id, Passages(content))

    await _record(call, [(held.delta.header.namespace, held) for held in targets], item_of)


async def record_term(call: Call, term: Term, namespaces: Iterable[str]) -> None:
    if term.words:
        await _record(
            call, [(name, term) for name in namespaces if is_namespace(name)], Digests.term_item
        )


async def _record(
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
