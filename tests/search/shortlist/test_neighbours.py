"""Neighbours that are looked up on demand are those of a whole layout."""

import hashlib
from itertools import accumulate
from unittest.mock import patch

import numpy as np
import pytest

from hive.memory.queries.filters import NO_FILTER
from hive.search.backend import Attributes
from hive.search.ranking.scoring import Part
from hive.search.shortlist import neighbours
from hive.search.shortlist.neighbours import Neighbours
from hive.search.storage.catalogue import CONVERSATION_GAP_MS
from hive.search.storage.columns import Columns
from hive.search.storage.layout import Layout
from hive.wire.randomness import Stream


def add_rows(columns, stream, count, source_count):
    """A source has both numbered rows and rows that are ordered by time, some after a long gap."""
    for row in range(columns.count + 1, columns.count + count + 1):
        name = f"chat{stream.below(source_count)}" if source_count else ""
        attributes = Attributes(
            org=b"acme",
            hlc=row << 16,
            source=("", name, name, name and f"{name}:{stream.below(9)}")[stream.below(4)],
            created_at_ms=1 + stream.below(6 * CONVERSATION_GAP_MS),
        )
        id = hashlib.sha256(b"%d" % row).digest()
        columns.append(row, id, np.zeros(8, np.int8), np.ones(3, np.uint32), attributes)


@pytest.mark.parametrize("seed", range(20))
def test_they_are_those_of_a_layout_under_any_filter_and_after_changes(seed):
    stream = Stream(b"%d" % seed, "rows")
    namespaces = [(Columns(8), (0, 3, 40, 10**6)[stream.below(4)]) for _ in range(3)]
    for _ in range(6):
        parts, layouts = [], []
        for columns, source_count in namespaces:
            add_rows(columns, stream, stream.below(20) if columns.count else 30, source_count)
            if columns.live[slot := stream.below(columns.count)] and stream.below(2):
                columns.forget(slot)
            percent = (0, 10, 50, 100)[stream.below(4)]
            visible = columns.live & [stream.below(100) < percent for _ in range(columns.count)]
            layouts.append(Layout(columns, visible, NO_FILTER))
            given = None if stream.below(3) else layouts[-1]
            parts.append(Part("n", columns, visible, layout=given))
        *offsets, size = accumulate((part.columns.count for part in parts), initial=0)
        placed = list(zip(layouts, offsets, strict=True))
        previous = np.concatenate([layout.previous + offset for layout, offset in placed])
        following = np.concatenate([layout.next + offset for layout, offset in placed])

        found = Neighbours(parts, offsets)
        for slots in (np.array([stream.below(size) for _ in range(40)]), np.arange(size)):
            assert found.previous(slots).tolist() == previous[slots].tolist()
            assert found.next(slots).tolist() == following[slots].tolist()
        with patch.object(neighbours, "FIRST_TESTED_COUNT", 1):
            exist = found.exist_among(np.concatenate([part.visible for part in parts]))
        assert exist == (previous != following).any()
