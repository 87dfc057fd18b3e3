"""Recall on templated records and short facts, and what each ranking rule contributes.

A rule is switched off by patching it for the length of one run, so the product has no setting for
it. Each index is built once and serves all runs.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from statistics import fmean
from typing import Final
from unittest.mock import patch

from hive.search.embedders.static import StaticEmbedder

from .facts import profiles
from .question_answering import (
    HOTPOTQA,
    PAGE_COUNT,
    Shared,
    hit_numbers,
)
from .question_sets import Collection, Question
from .records import (
    SOME_THINGS,
    limits_and_readings,
    release_notes,
    templated_records,
)
from .short_facts import Figure, short_fact_figures

RECORDS_MIN: Final = 10
LISTS_LOSS_GOAL: Final = 0.05

RULES: Final[dict[str, tuple[str, object]]] = {
    "subject bonus": ("ranking.retrieval.SUBJECT_PERCENT", 0),
    "date bonus": ("ranking.retrieval.DATE_PERCENT", 0),
    "second hop": ("ranking.retrieval.Retrieval._hop", lambda _: None),
    "identifiers first": ("ranking.scoring.Corpus.reward_literal", lambda *_: None),
    "all-terms bonus": ("index.RankingConfig.all_terms_percent", 0),
    "context": ("index.RankingConfig.context_percent", 0),
    "short turns": ("ranking.scoring.Corpus._brevity", property(lambda _: 0)),
    "rarity vector": ("ranking.retrieval.rarity_vector", lambda question, *_: question.vector),
    "doubtful dates": ("text.dates.Period.is_doubtful", False),
    "classifier": ("answers.reader.Reader.has_facts", lambda *_: False),
    "updates": ("ranking.ordering.UPDATE_COUNT_MAX", 0),
    "ties by date": ("ranking.ordering._ties_by_date", lambda ranked, *_, **__: ranked),
    "later hits are strong": ("ranking.ordering._with_later_strong", lambda ranked: ranked),
    "another subject": ("answers.subjects.Subject.is_replaced_in", lambda *_: False),
    "questions answer nothing": ("answers.reader.only_asks", lambda *_: False),
    "echoes": ("ranking.flooding._echoing", lambda *_: set()),
    "crowding": ("ranking.page.crowd_of", lambda *_: set()),
}
"""The attribute under `hive.search` that switches each rule off, and its value."""


@dataclass(frozen=True, slots=True)
class RulesReport:
    """Figures from 0 to 1, and what each loses without a rule."""

    bm25: float
    lists: dict[str, float]
    """Recall@10 of list questions, by how the records are divided."""
    figures: dict[str, float]
    gains: dict[str, dict[str, float]]

    @property
    def goal_met(self) -> bool:
        """Whether recall@10 stays within 5% when the records are divided among organisations."""
        alone, *divided = self.lists.values()
        return min(divided) >= (1 - LISTS_LOSS_GOAL) * alone

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """Tables for people."""
        lines = ["Templated records, recall@10", *_rows({"BM25": self.bm25, **self.lists})]
        verdict = "met" if self.goal_met else "missed"
        lines += [f"  goal: sharing costs at most {LISTS_LOSS_GOAL:.0%}: {verdict}"]
        lines += ["With all rules", *_rows(self.figures)]
        return "\n".join([*lines, *gain_lines(self.gains)])


def ablation(
    measured: Mapping[str, float], measure: Callable[[], Mapping[str, float]]
) -> dict[str, dict[str, float]]:
    """By rule: how much lower each figure is without it."""
    gains = {}
    for rule, (target, value) in RULES.items():
        with patch(f"hive.search.{target}", value):
            gains[rule] = {name: measured[name] - each for name, each in measure().items()}
    return gains


def gain_lines(gains: Mapping[str, Mapping[str, float]]) -> list[str]:
    """The result of `ablation`, for people."""
    lines = ["Points that each rule adds"] if gains else []
    for rule, figures in gains.items():
        changed = [f"    {name:66}{100 * gain:+.1f}" for name, gain in figures.items() if gain]
        lines += [f"  {rule}", *(changed or ["    none"])]
    return lines


def _rows(figures: Mapping[str, float]) -> list[str]:
    return [f"  {name:32}{value:.3f}" for name, value in figures.items()]


def measure_rules(
    record_count: int,
    sets: Mapping[str, Sequence[Collection]],
    *,
    ablates: bool,
    is_held_out: bool = False,
) -> RulesReport:
    """Measures every figure, and one more for each of `sets`.

    With `ablates`, it measures them all again with each rule switched off.
    """
    embedder, records = StaticEmbedder(), templated_records(max(record_count, RECORDS_MIN))
    alone, alternating = Shared(embedder, records, 1), Shared(embedder, records, 0)
    for number, text in enumerate(records.texts):
        alternating.add([text], number % 2)
    by_template = Shared(embedder, records, 0)
    for text in records.texts:
        by_template.add([text], int(text.text.startswith(("Batch", "Ticket"))))
    by_thing = Shared(embedder, records, 0)
    for text in records.texts:
        by_thing.add([text], int(any(each in text.text for each in SOME_THINGS)))
    divisions = {
        "one organisation": alone,
        "two, by subject": Shared(embedder, records, 2),
        "two, alternately": alternating,
        "two, by template": by_template,
        "two, by thing": by_thing,
        "ten, by subject": (ten := Shared(embedder, records, 10)),
    }
    releases, people, limits = release_notes(), profiles(), limits_and_readings()
    figures: dict[str, Figure] = {
        "lists": partial(_recall, [(ten, records.questions)]),
        "lookups": partial(_recall, [(Shared(embedder, releases, 1), releases.questions)], 1),
        "profiles": partial(_recall, [(Shared(embedder, people, 1), people.questions)], 1),
        "machines": partial(_recall, [(Shared(embedder, limits, 1), limits.questions)], 1, 1),
    }
    figures |= short_fact_figures(embedder, is_held_out=is_held_out)
    for name, collections in sets.items():
        parts = [(Shared(embedder, each, 1), each.questions) for each in collections]
        figures[name] = partial(_recall, parts, *((5,) if name == HOTPOTQA else (PAGE_COUNT, 1)))

    def measure() -> dict[str, float]:
        return {name: figure() for name, figure in figures.items()}

    measured = measure()
    return RulesReport(
        fmean(_share(each, alone.bm25(each.text), PAGE_COUNT) for each in records.questions),
        {name: _recall([(each, records.questions)]) for name, each in divisions.items()},
        measured,
        ablation(measured, measure) if ablates else {},
    )


def _share(question: Question, page: Sequence[set[int]], enough: int) -> float:
    found = len(question.answers & set().union(*page))
    return min(1, found / min(enough, len(question.answers)))


def _recall(
    parts: Sequence[tuple[Shared, Sequence[Question]]],
    depth: int = PAGE_COUNT,
    enough: int = PAGE_COUNT,
) -> float:
    """The share of a question's answers, or of `enough` of them, among the first hits."""
    return fmean(
        _share(each, hit_numbers(shared.ask(each.text))[:depth], enough)
        for shared, questions in parts
        for each in questions
    )
