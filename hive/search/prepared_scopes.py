"""Keeps the scopes that recent queries have prepared, so that users can take turns cheaply.

A scope is the rows that a filter leaves of some namespaces. Its key has both, so a change of the
caller's rights, a cut-off or an expiry leads to another scope. The index reports the other changes:
a new row drops the scopes that cover its namespace, and a forget drops all of them, because a
filter can quote the forgotten text.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.search.ranking.scoring import Corpus
from hive.search.shortlist.embedded import ScopeSketch

COUNT_MAX: Final = 32
ROWS_MAX: Final = 200_000
"""A corpus of several namespaces copies some columns, about 50 bytes a row."""
COUNT_MIN: Final = 2
"""These are kept at any size, because flood protection repeats a query with another filter."""


class Prepared[T](NamedTuple):
    key: object
    namespaces: frozenset[str]
    """Also those without rows, because their first row changes the scope."""
    value: T


class PreparedScopes:
    """The corpora of exact searches, most recently used first, and one sketch."""

    def __init__(self) -> None:
        self.corpora: list[Prepared[Corpus]] = []
        self.sketch: Prepared[ScopeSketch] | None = None

    def find(self, key: object) -> Corpus | None:
        for position, prepared in enumerate(self.corpora):
            if prepared.key == key:
                self.corpora.insert(0, self.corpora.pop(position))
                return prepared.value
        return None

    def add(self, key: object, namespaces: tuple[str, ...], corpus: Corpus) -> None:
        self.corpora.insert(0, Prepared(key, frozenset(namespaces), corpus))
        del self.corpora[COUNT_MAX:]
        row_count = sum([len(prepared.value.visible) for prepared in self.corpora])
        while row_count > ROWS_MAX and len(self.corpora) > COUNT_MIN:
            row_count -= len(self.corpora.pop().value.visible)

    def drop_covering(self, namespace: str) -> None:
        self.corpora = [each for each in self.corpora if namespace not in each.namespaces]
        if self.sketch and namespace in self.sketch.namespaces:
            self.sketch = None
