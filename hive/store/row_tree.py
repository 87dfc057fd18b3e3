"""A prefix tree over rows of named values, which finds matching rows without reading the others.

An inverted index cannot do that for a survey: every answer is in a third of the rows, and only the
combination is rare. Rows lie in a leaf until it is crowded. The leaf then gets a child for each
name and value that its rows have at that depth, so the tree has fewer nodes than a full trie.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import islice
from typing import Final

LEAF_COUNT_MAX: Final = 4


class _Node[T]:
    __slots__ = ("children", "rows")

    def __init__(self) -> None:
        self.rows: list[T] = []
        self.children: dict[str, dict[str, _Node[T]]] | None = None
        """By name and value. None in a leaf."""


class RowTree[T]:
    """`cells_of` gives a row's names and values, in an order that all rows share."""

    def __init__(self, cells_of: Callable[[T], Iterable[tuple[str, str]]]) -> None:
        self._cells_of = cells_of
        self._root: _Node[T] = _Node()

    def add(self, row: T) -> None:
        node = self._root
        for depth, cell in enumerate(self._cells_of(row)):
            if node.children is None:
                if len(node.rows) < LEAF_COUNT_MAX:
                    break
                self._split(node, depth)
            node = _child(node, cell)
        node.rows.append(row)

    def _split(self, leaf: _Node[T], depth: int) -> None:
        rows = leaf.rows
        leaf.rows = []
        for row in rows:
            cell = next(islice(self._cells_of(row), depth, None), None)
            (_child(leaf, cell) if cell else leaf).rows.append(row)

    def within(self, names: Collection[str]) -> Iterator[T]:
        """The rows that have no other names than these."""
        nodes = [self._root]
        while nodes:
            node = nodes.pop()
            yield from (x for x in node.rows if all(name in names for name, _ in self._cells_of(x)))
            children = node.children or {}
            for name in children if len(children) < len(names) else names:
                if name in children and name in names:
                    nodes += children[name].values()

    def agreeing_with(self, cells: Mapping[str, str]) -> Iterator[T]:
        """The rows that have the same value under each name that both have."""
        nodes = [self._root]
        while nodes:
            node = nodes.pop()
            for row in node.rows:
                if all(cells.get(name, value) == value for name, value in self._cells_of(row)):
                    yield row
            for name, by_value in (node.children or {}).items():
                if name not in cells:
                    nodes += by_value.values()
                elif cells[name] in by_value:
                    nodes.append(by_value[cells[name]])


def _child[T](node: _Node[T], cell: tuple[str, str]) -> _Node[T]:
    if node.children is None:
        node.children = {}
    name, value = cell
    return node.children.setdefault(name, {}).setdefault(value, _Node())
