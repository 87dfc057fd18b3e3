"""Lists stored namespaces lazily, so that a caller pays only for the prefixes that it needs."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator
from typing import Final

from hive.memory.namespaces import prefixes_of
from hive.protocol.ports import StoreReader

FIRST_PAGE_COUNT: Final = 16
PAGE_COUNT: Final = 256


def namespaces_under(
    reader: StoreReader, prefixes: Iterable[str], after: str = ""
) -> Iterator[str]:
    """The namespaces at or below any of the prefixes and after a name, sorted and each once."""
    wanted = dict.fromkeys(prefixes)
    if "" in wanted or len(wanted) == 1:
        return _pages(reader, min(wanted), after)
    tops = (each for each in wanted if not any(up in wanted for up in prefixes_of(each)[1:]))
    return iter(heapq.merge(*(_pages(reader, prefix, after) for prefix in tops)))


def _pages(reader: StoreReader, prefix: str, after: str) -> Iterator[str]:
    count = FIRST_PAGE_COUNT
    while True:
        page = reader.namespaces(prefix, after, count)
        yield from page
        if len(page) < count:
            return
        after, count = page[-1], min(2 * count, PAGE_COUNT)
