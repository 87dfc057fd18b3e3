"""Lists stored namespaces lazily, so that a caller pays only for the prefixes that it needs."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from hive.memory.namespaces import prefixes_of
from hive.protocol.ports import StoreReader

FIRST_PAGE_COUNT: Final = 16
PAGE_COUNT: Final = 256
_LAST_CHARACTER: Final = "\x7f"
"""It sorts after every character of a namespace."""


def namespaces_under(
    reader: StoreReader, prefixes: Iterable[str], after: str = "", omitted: Sequence[str] = ()
) -> Iterator[str]:
    """The namespaces at or below any of the prefixes and after a name, sorted and each once.

    It jumps over everything below the `omitted` names.
    """
    wanted = dict.fromkeys(prefixes)
    if "" in wanted or len(wanted) == 1:
        return _pages(reader, min(wanted), after, omitted)
    tops = (each for each in wanted if not any(up in wanted for up in prefixes_of(each)[1:]))
    return iter(heapq.merge(*(_pages(reader, prefix, after, omitted) for prefix in tops)))


def _pages(reader: StoreReader, prefix: str, after: str, omitted: Sequence[str]) -> Iterator[str]:
    count = FIRST_PAGE_COUNT
    starts = tuple(f"{name}/" for name in omitted)
    while True:
        page = reader.namespaces(prefix, after, count)
        yield from (name for name in page if not name.startswith(starts)) if starts else page
        if len(page) < count:
            return
        if passed := [start for start in starts if page[-1].startswith(start)]:
            after = min(passed) + _LAST_CHARACTER
        else:
            after = page[-1]
            count = min(2 * count, PAGE_COUNT)
