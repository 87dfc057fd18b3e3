"""Scores a shortlist with the code that otherwise scores all rows, and their word statistics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import numpy as np

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, Candidate
from hive.search.ranking.flooding import crowd_of, is_distorted
from hive.search.ranking.retrieval import SEED_COUNT, Retrieval
from hive.search.ranking.scoring import Corpus, Part, names_in
from hive.search.shortlist.estimate import Choice, Estimate
from hive.search.shortlist.links import Links
from hive.search.shortlist.picking import turns_of
from hive.search.shortlist.ports import ChosenRows
from hive.search.text.analysis import QueryTerms


class _Shortlisted(Corpus):
    """A name that is rare among these rows may be too common for the second hop."""

    def __init__(self, parts: Sequence[Part], estimate: Estimate, links: Links) -> None:
        super().__init__(parts, estimate.config)
        self._links = links
        self._estimate = estimate

    def _variants(self, query: QueryTerms) -> list[tuple[int, int]]:
        if self._estimate.languages is None:
            return super()._variants(query)
        return self._estimate.matches.variants

    def linking_names(self, positions: list[int]) -> list[list[int]]:
        orgs = [self.org_ids[self.orgs[position]] for position in positions]
        return self._links.rare_names(super().linking_names(positions), orgs)


def rank_shortlist(
    estimate: Estimate, choice: Choice, chosen: ChosenRows, similarity_min: int
) -> list[Candidate]:
    """The candidates among the estimate's best rows, their neighbours and what they link to."""
    links = Links(estimate.sketch, estimate.allowed.mask, estimate.question.subjects)
    chosen.include_with_context(choice.rows + _likely_links(estimate, choice, chosen, links))
    if not chosen.count or estimate.query.count < 1:
        return []
    retrieval = score_chosen(estimate, chosen, links, similarity_min)
    # A crowd may be two organisations. Without a second ranking, the others need their places here.
    leader_count = 1 if estimate.query.is_for_prompt else 2
    found = retrieval.candidates(leader_count)
    # The second hop and the list of duplicates need rows that the question does not match.
    count = chosen.count
    chosen.include(links.linked(retrieval.followed))
    if chosen.count > count:
        found = score_chosen(estimate, chosen, links, similarity_min).candidates(leader_count)
    has_others = len({hit.org for hit in found}) > 1 and not estimate.query.is_for_prompt
    if not has_others or _has_distorting_crowd(estimate, found):
        return found
    return [hit._replace(is_undistorted=True) for hit in found]


def _has_distorting_crowd(estimate: Estimate, found: list[Candidate]) -> bool:
    """Tests the organisations that fill the page, or else its two largest, which still may."""
    page = found[:FIRST_PAGE_COUNT]
    crowd = crowd_of(page) or dict(Counter(hit.sponsor for hit in page).most_common(2))
    numbers = estimate.sketch.org_numbers
    others = estimate.allowed.of_orgs(numbers[org] for org in numbers if org not in crowd)
    count = estimate.matches.statistics.count
    return any(
        is_distorted((count, len(slots)), (others.count, len(others.among(slots))))
        for slots in estimate.matches.by_term
    )


def score_chosen(
    estimate: Estimate, chosen: ChosenRows, links: Links, similarity_min: int
) -> Retrieval:
    query = estimate.query
    corpus = _Shortlisted(chosen.parts(), estimate, links)
    words = corpus.score_words(
        estimate.question.words,
        with_context=not query.is_keyword,
        statistics=estimate.matches.statistics,
    )
    if estimate.vector is None:
        similarities = np.zeros(len(corpus.visible), dtype=np.int32)
    else:
        similarities = corpus.similarities(estimate.vector)
    return Retrieval(corpus, query, estimate.question, words, similarities, similarity_min)


def _likely_links(
    estimate: Estimate, choice: Choice, chosen: ChosenRows, links: Links
) -> list[int]:
    """The rows that the final ranking will probably ask for, so that it runs only once."""
    sketch = estimate.sketch
    first, *others = map(sketch.slots_of, choice.groups)
    first = estimate.allowed.among(first)
    best = first[turns_of(sketch.fingerprints.take(first)) == 0]
    seeds = best[:SEED_COUNT]
    terms = map(chosen.terms_of, sketch.rows_at(seeds).tolist())
    names = [names_in(own) if own else [] for own in terms]
    org_ids = list(sketch.org_numbers)
    orgs = [org_ids[number] for number in sketch.orgs.take(seeds).tolist()]
    count = estimate.query.count if estimate.query.folds else 0
    count += count // 2 * (not sketch.is_complete)  # its order is less certain
    leading = np.concatenate([best[:count], *(group[: count // 2] for group in others)])
    return links.likely(names, orgs, sketch.fingerprints.take(leading).tolist())
