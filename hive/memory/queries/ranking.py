"""Ranking rules that need no index: weights, candidates and fixed-point idf.

Every number is an integer, so the same input gives the same order on every machine.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple, Protocol

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass

SCORE_SCALE = 10**6
LOG2_FRACTION_BITS = 16
CLOSE_PERCENT = 60
"""Two matches are close if the lower has this share of the higher's score."""
FIRST_PAGE_COUNT = 10
CROWDED_OUT_COUNT = 3
"""The most hits of other organisations that are returned beside a crowded page."""
DUPLICATE_COUNT_MAX = 100
"""The most duplicates listed for one hit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RankingConfig:
    """How word matches and vector similarity combine into one score."""

    words_weight: int = 10
    """Weight of BM25. 0..1000."""
    vectors_weight: int = 7
    """Weight of cosine similarity. 0..1000."""
    candidates_count: int = 100
    """Rows that an approximate search takes by words, and again by vectors. 1..10000."""
    all_terms_percent: int = 25
    """Bonus for containing every query term, relative to the best BM25 score. 0..100."""
    context_percent: int = 60
    """What a term in the previous memory counts, relative to one in the memory. 0..100."""
    similarity_percent_min: int = 10
    """The cosine similarity that a hit needs if no word matches. 0..100."""

    def __post_init__(self) -> None:
        if not (0 <= self.words_weight <= 1000 and 0 <= self.vectors_weight <= 1000):
            raise ConfigError("weights must be between 0 and 1000")
        if self.words_weight + self.vectors_weight == 0:
            raise ConfigError("at least one ranking weight must be positive")
        if not 1 <= self.candidates_count <= 10_000:
            raise ConfigError("candidates_count must be between 1 and 10000")
        for name in ("all_terms_percent", "context_percent", "similarity_percent_min"):
            if not 0 <= getattr(self, name) <= 100:
                raise ConfigError(f"{name} must be between 0 and 100")


class Duplicate(NamedTuple):
    """One of several duplicate memories."""

    hlc: int
    delta_id: bytes
    org: bytes


class Candidate(NamedTuple):
    """A scored match. A backend's `is_strong` must not depend on what others wrote."""

    delta_id: bytes
    score: int
    org: bytes
    is_strong: bool
    closeness: int = 0
    """How well it matches, whatever else is stored; `is_strong` is a threshold on this."""
    matched: int = 0
    """Bit n is set if it contains the query's n-th term."""
    words: bytes = b""
    """Its terms, four bytes each."""
    is_ended: bool = False
    stated: int = 0
    """When it, or its latest duplicate, was stated, as a hybrid logical clock value."""
    sponsor: bytes = b""
    """The organisation whose memory boosted it in the second search hop, or else its own."""
    fingerprint: int = 0
    duplicates: tuple[Duplicate, ...] = ()
    """Its duplicates. A backend's non-empty list includes the candidate; a result page's does
    not."""
    duplicate_count: int = 0
    hlc: int = 0
    is_upcoming: bool = False
    """It is valid only from a later time, which the question does not name."""
    has_all_terms: bool = False
    is_dated: bool = False
    """It belongs to a period that the question names."""
    lacks_identifier: bool = False
    """It has at most parts of the identifiers that the question names, so it is never strong."""
    is_undistorted: bool = False
    """A shortlist found that the organisations which fill its page have not made the query's
    words much more common. Without them, the other candidates would keep about their order."""
    place: int = 0
    """For a hit on a page: its position in the order from which pages are `cut`."""

    @property
    def ids(self) -> list[bytes]:
        """The id of a hit on a page, then those of its duplicates."""
        if not self.duplicates:
            return [self.delta_id]
        return [self.delta_id, *(each.delta_id for each in self.duplicates)]


class Page(NamedTuple):
    """A ranked answer."""

    hits: list[Candidate]
    rivals: list[Candidate]
    """If one or two organisations fill the page: the others' best hits, on the page or not."""
    is_exact: bool
    """Whether every node would give the same answer."""


class Placed(Protocol):
    @property
    def place(self) -> int: ...


def cut[Hit: Placed](hits: Sequence[Hit], start: int, stop: int) -> tuple[Hit, ...]:
    """The hits from the `start`-th to before the `stop`-th by their places, in the given order.

    The places do not depend on the length of an answer, so pages neither overlap nor lose a hit.
    The order within an answer does: it shows its ended memories last, for example.
    """
    by_place = sorted(range(len(hits)), key=lambda at: hits[at].place)
    return tuple(hits[at] for at in sorted(by_place[start:stop]))


@lru_cache(maxsize=1_024)
def log2_fixed(value: int) -> int:
    """floor(log2(value) · 2^16) for value ≥ 1, to within one unit, by repeated squaring."""
    exponent = value.bit_length() - 1
    mantissa = value << 62 >> exponent
    fraction = 0
    for _ in range(LOG2_FRACTION_BITS):
        mantissa = mantissa * mantissa >> 62
        fraction <<= 1
        if mantissa >> 63:
            mantissa >>= 1
            fraction |= 1
    return (exponent << LOG2_FRACTION_BITS) | fraction


def inverse_document_frequency(document_count: int, holding_count: int) -> int:
    """BM25's idf, log2(1 + (N − n + ½) / (n + ½)), scaled by 2^16; never negative."""
    return log2_fixed(2 * document_count + 2) - log2_fixed(2 * holding_count + 1)
