"""Recall on templated records and short facts, and what each ranking rule contributes.

A rule is switched off by patching it for the length of one run, so the product has no setting for
it. Each index is built once and serves all runs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from statistics import fmean
from typing import Final
from unittest.mock import patch

from hive.search.embedders.static import StaticEmbedder

from .facts import facts, profiles
from .question_answering import (
    HOTPOTQA,
    PAGE_COUNT,
    SHARING_LOSS_GOAL,
    Shared,
    echo_flood,
    hit_numbers,
    keyword_flood,
)
from .question_sets import Collection, Question, Text
from .records import (
    SOME_THINGS,
    limits_and_readings,
    release_notes,
    template_flood,
    templated_records,
)
from .short_facts import Figure, short_fact_figures

RECORDS_MIN: Final = 10
FLOODED_COUNT: Final = 30
"""Questions of each set that are flooded."""
HEAD_COUNT: Final = 5

RULES: Final[dict[str, tuple[str, object]]] = {
    "subject bonus": ("retrieval.SUBJECT_PERCENT", 0),
    "date bonus": ("retrieval.DATE_PERCENT", 0),
    "days around a date": ("retrieval.DATE_EDGE_MS", 1),
    "second hop": ("retrieval.Retrieval._hop", lambda _: None),
    "identifiers first": ("scoring.Corpus.reward_literal", lambda *_: None),
    "all-terms bonus": ("index.RankingConfig.all_terms_percent", 0),
    "context": ("index.RankingConfig.context_percent", 0),
    "short turns": ("scoring.Corpus._brevity", property(lambda _: 0)),
    "rarity vector": ("retrieval.rarity_vector", lambda question, *_: question.vector),
    "newer first": ("answers.recency.LEADER_COUNT", 0),
    "answer first": ("answers.judging.RIVAL_COUNT", 0),
    "strength by classifier": ("answers.reader.Reader.can_judge", lambda *_: False),
    "topic network": ("answers.topics.Topics.scores", lambda *given: [None] * len(given[-1])),
    "same template": ("answers.reader.Reader.is_next_record", lambda *_: False),
    "sibling subjects": ("answers.siblings.Siblings.is_named_in", lambda *_: False),
    "other records": ("answers.reader.Reader.is_other_record", lambda *_: False),
    "many rivals": ("answers.recency.SCORE_PER_DOUBLING", 0),
    "routine records": ("answers.recency._is_routine", lambda *_: False),
    "questions answer nothing": ("answers.reader.only_asks", lambda *_: False),
    "other kinds": ("retrieval.Retrieval._other_kinds", lambda *_: []),
    "echoes": ("flooding.FloodGuard._flooders", lambda *_: set()),
    "crowding": ("flooding.FloodGuard._crowded_out", lambda *_: []),
    "prose": ("flooding._best_prose", lambda *_, **__: []),
    "padded records": ("flooding.FloodGuard._is_padded", lambda *_: False),
    "stray terms": ("flooding.FloodGuard._has_stray_term", lambda *_: False),
    "keyword stuffing": ("flooding.FloodGuard._is_stuffed", lambda *_: False),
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
        """Whether dividing the records costs little."""
        alone, *divided = self.lists.values()
        return min(divided) >= (1 - SHARING_LOSS_GOAL) * alone

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """Tables for people."""
        lines = ["Templated records, recall@10", *_rows({"BM25": self.bm25, **self.lists})]
        verdict = "met" if self.goal_met else "missed"
        lines += [f"  goal: sharing costs at most {SHARING_LOSS_GOAL:.0%}: {verdict}"]
        lines += ["With all rules", *_rows(self.figures)]
        lines += ["Points that each rule gains"] if self.gains else []
        for rule, gains in self.gains.items():
            changed = [f"{name} {100 * gain:+.1f}" for name, gain in gains.items() if gain]
            lines.append(f"  {rule:30}{', '.join(changed) or 'none'}")
        return "\n".join(lines)


def _rows(figures: Mapping[str, float]) -> list[str]:
    return [f"  {name:32}{value:.3f}" for name, value in figures.items()]


def measure_rules(
    record_count: int,
    sets: Mapping[str, Sequence[Collection]],
    *,
    ablates: bool,
    is_held_out: bool = False,
) -> RulesReport:
    """`sets` add a figure each. If it `ablates`, the figures are measured again for each rule."""
    embedder, (records, findings) = (
        StaticEmbedder(),
        templated_records(max(record_count, RECORDS_MIN)),
    )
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
        "findings": partial(_recall, [(alone, findings)]),
        "lookups": partial(_recall, [(Shared(embedder, releases, 1), releases.questions)], 1),
        "profiles": partial(_recall, [(Shared(embedder, people, 1), people.questions)], 1),
        "machines": partial(_recall, [(Shared(embedder, limits, 1), limits.questions)], 1, 1),
    }
    figures |= short_fact_figures(embedder, is_held_out=is_held_out)
    targets = _flood_targets(alone, records.questions)
    for name, replaces in (("padded flood", False), ("imitating flood", True)):
        flood = partial(template_flood, records, replaces=replaces)
        figures[name] = partial(_kept_share, list(targets), flood)
    for name, collections in sets.items():
        parts = [(Shared(embedder, each, 1), each.questions) for each in collections]
        figures[name] = partial(_recall, parts, *((5,) if name == HOTPOTQA else (PAGE_COUNT, 1)))
        targets += _flood_targets(*parts[0])
    notes = facts(is_held_out=is_held_out)
    asked = [Question(each.question, frozenset([at])) for at, each in enumerate(notes)]
    short = Shared(embedder, Collection([Text(x.updates[-1]) for x in notes], asked), 1)
    targets += _flood_targets(short, asked)
    figures["echo flood"] = partial(_kept_share, targets, echo_flood, HEAD_COUNT)
    figures["keyword flood"] = partial(_kept_share, targets, keyword_flood)
    measured, gains = {name: figure() for name, figure in figures.items()}, {}
    for rule, (target, value) in RULES.items() if ablates else ():
        with patch(f"hive.search.{target}", value):
            gains[rule] = {name: measured[name] - figure() for name, figure in figures.items()}
    return RulesReport(
        fmean(_share(each, alone.bm25(each.text), PAGE_COUNT) for each in records.questions),
        {name: _recall([(each, records.questions)]) for name, each in divisions.items()},
        measured,
        gains,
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


def _flood_targets(shared: Shared, questions: Sequence[Question]) -> list[tuple[Shared, Question]]:
    """Evenly spaced questions that have an answer among the first three hits."""
    some = questions[:: -(-len(questions) // FLOODED_COUNT)]
    return [(shared, each) for each in some if _recall([(shared, [each])], 3)]


def _kept_share(
    targets: Sequence[tuple[Shared, Question]],
    flood: Callable[[str, Sequence[Text]], Iterable[Text]],
    depth: int = PAGE_COUNT,
) -> float:
    """How often an answer stays among the first hits under a flood."""
    pages = ((x, shared.ask_with(x.text, flood(x.text, shared.honest))) for shared, x in targets)
    return fmean(_share(each, hit_numbers(page)[:depth], 1) for each, page in pages)
