"""What a backend provides, so that a query can choose a shortlist and score it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Protocol

import numpy as np
from numpy.typing import NDArray

from hive.search.ranking.scoring import Part
from hive.search.storage.catalogue import Integers, Mask
from hive.search.storage.postings import Posting
from hive.search.storage.signs import Probe
from hive.search.text.dates import Period


class Column(Protocol):
    def take(self, slots: Integers, /) -> NDArray[Any]: ...


class RowSketch(Protocol):
    """A few bytes of every row, by slot. A query sees only the first `count` slots."""

    org_numbers: dict[bytes, int]
    is_complete: bool
    """Whether it knows versions and whole vectors. Then no allowed row is rejected later."""

    @property
    def orgs(self) -> NDArray[np.integer]: ...

    @property
    def lengths(self) -> Column: ...

    @property
    def fingerprints(self) -> Column: ...

    @property
    def created(self) -> Column: ...

    @property
    def id_prefixes(self) -> Column:
        """The first bytes of each delta id, as a number. The lowest id wins a tie."""

    def rows_at(self, slots: Integers) -> Integers:
        """The numbers by which the backend reads these rows."""

    def slots_of(self, row_ids: Sequence[int] | Integers) -> Integers:
        """The inverse of `rows_at`. It leaves out unknown rows."""

    def postings(self, terms: Sequence[int], count: int, rows_min: int = 1) -> list[Posting]:
        """The postings of each term, forgotten rows included. Those of fewer rows may be empty."""

    def total_length(self, allowed: Mask) -> int: ...

    def has_neighbours(self, allowed: Mask) -> bool: ...

    def is_linked(self, slots: Integers) -> Mask:
        """Whether each slot has a neighbour on either side."""

    def previous(self, slots: Integers) -> Integers:
        """The slot before each in its source, or itself."""

    def next(self, slots: Integers, count: int) -> Integers:
        """The slot after each in its source, or itself."""

    def dated(self, periods: Sequence[Period], count: int) -> Mask:
        """The slots that belong to any of the periods."""

    def without_vectors(self, count: int) -> Integers:
        """The ascending slots whose vector is zero."""

    def equal_signs(self, probe: Probe, count: int, slots: Integers | None) -> NDArray[np.uint8]:
        """The probe's counts for all slots, or for these."""

    def products(self, slots: Integers, vector: NDArray[np.int8]) -> NDArray[np.float32]:
        """The best available estimate of the inner products with these ascending slots."""


class ChosenRows(Protocol):
    """The rows that get an exact score."""

    @property
    def count(self) -> int: ...

    def include(self, rows: Iterable[int]) -> None:
        """Adds those of the rows that are visible."""

    def include_with_context(self, rows: Sequence[int]) -> None:
        """Also adds the two neighbours on each side."""

    def terms_of(self, row: int) -> list[int]:
        """The terms of one of the estimate's best rows; none if it is not visible."""

    def parts(self) -> list[Part]: ...
