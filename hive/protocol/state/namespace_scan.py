"""Lists stored namespaces lazily, so that a caller pays only for the prefixes that it needs."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator
from typing import Final

from hive.memory.namespaces import prefixes_of
from hive.protocol.ports import StoreReader

PAGE_COUNT: Final = 512


def namespaces_under(
    reader: StoreReader, prefixes: Iterable[str], after: str = ""
) -> Iterator[str]:
    """The namespaces at or below any of the prefixes and after a name, sorted and each once."""
    wanted = dict.fromkeys(prefixes)
    if "" in wanted:
        return _pages(reader, "", after)
    tops = (each for each in wanted if not any(up in wanted for up in prefixes_of(each)[1:]))
    return iter(heapq.merge(*(_pages(reader, prefix, after) for prefix in tops)))


def _pages(reader: StoreReader, prefix: str, after: str) -> Iterator[str]:
    while True:
        page = reader.namespaces(prefix, after, PAGE_COUNT)
        yield from page
        if len(page) < PAGE_COUNT:
            return
        after = page[-1]
