"""Limits what one privacy unit adds to a query's counts. The noise is scaled to that limit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from hive.policy.grants import MEMORY, Grant
from hive.privacy.table import RecordTable, label_keys
from hive.protocol.aggregates.messages import TAG, Query
from hive.search.storage.catalogue import Integers

_RANK_BITS: Final = 12
_MIXER: Final = 0x5851F42D4C957F2D
"""Odd, so that multiplying by it permutes the 64-bit numbers."""


class Bounds(NamedTuple):
    """One unit adds at most `per_label` to each of at most `labels` counts."""

    labels: int
    per_label: int

    @classmethod
    def of(cls, grant: Grant, query: Query) -> Bounds:
        """The grant's bounds, tightened where the query cannot reach them."""
        labels = 1 if grant.unit == MEMORY and query.by != TAG else grant.max_labels
        return cls(min(labels, len(query.public_labels) or labels), grant.max_count)


def bounded_counts(
    table: RecordTable,
    query: Query,
    expired_ms: Mapping[str, int],
    bounds: Bounds,
    void_rows: Sequence[int],
) -> dict[str, int]:
    """Exact counts, which must not leave the node: of every public label, or of those found."""
    counts = bound(*table.matches(query, expired_ms, void_rows), bounds)
    if query.needs_threshold:
        return {table.label_names[key]: count for key, count in counts.items()}
    keys = zip(query.public_labels, label_keys(query), strict=True)
    return {label: counts.get(key, 0) for label, key in keys}


def bound(units: Integers, labels: Integers, bounds: Bounds) -> dict[int, int]:
    """Counts (unit, label) pairs by label.

    A unit with too many labels keeps the first in a pseudo-random order of its own. That favours
    no label, and does not depend on other units.
    """
    if not len(units):
        return {}
    ranks = (units ^ labels * _MIXER) * _MIXER
    ranks = (ranks ^ (ranks >> 32 & 0xFFFFFFFF)) * _MIXER
    keys, label_numbers = np.unique(labels, return_inverse=True)
    unit_numbers = np.unique(units, return_inverse=True)[1]
    # Sorting (unit, rank, label) as one integer is much faster than `lexsort`.
    shape = len(units), 2**_RANK_BITS, len(keys)
    ranks = (ranks >> (64 - _RANK_BITS)) % shape[1]
    packed = np.ravel_multi_index((unit_numbers, ranks, label_numbers), shape)
    pairs, shares = np.unique(packed, return_counts=True)
    owners = pairs // (shape[1] * shape[2])
    shares[bounds.labels :][owners[bounds.labels :] == owners[: -bounds.labels]] = 0
    counts = np.zeros(len(keys), dtype=np.int64)
    np.add.at(counts, pairs % len(keys), np.minimum(shares, bounds.per_label))
    return dict(zip(keys[counts > 0].tolist(), counts[counts > 0].tolist(), strict=True))
