"""Recall on text that people wrote. `hive bench quality --help` gives the method."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from statistics import fmean
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.embedders.static import StaticEmbedder
from hive.search.ranking.reranking import Reranker

from .floods import FLOODS, survives
from .question_answering import Shared, hit_numbers
from .question_sets import Collection, Question
from .rules import ablation, gain_lines

FLOODED_COUNT: Final = 25
"""Questions of each set that are flooded."""
RERANKED_COUNT: Final = 100
"""Questions of each set and kind that the reranker gets, because it is slow."""
IN_HITS, WITH_KEY = "an answer stays in hits", "in hits or crowded_out"
GOALS: Final = {
    "personal-facts: answer, MRR": (0.87, 1),
    "personal-facts: no answer, a hit is strong": (0, 0.15),
    "personal-facts: update, both in the first three": (0.75, 1),
    "personal-facts: update, the newer is first": (0.5, 1),
    "personal-facts: update, only the older is strong": (0, 0.15),
    "personal-facts: unchanged, first": (0.68, 1),
    "wikipedia-sentences: answer, first": (0.74, 1),
    f"all floods: {IN_HITS}": (0.75, 1),
    f"all floods: {WITH_KEY}": (0.93, 1),
}
"""The lower and upper bound of each figure that has a goal. A set is named after its file."""

Asked = list[tuple[Shared, Question]]


@dataclass(frozen=True, slots=True)
class RealTextReport:
    """Figures from 0 to 1, the number of questions behind each, and what each rule adds to them."""

    figures: dict[str, float]
    counts: dict[str, int]
    gains: dict[str, dict[str, float]]

    @property
    def goal_met(self) -> bool:
        """Whether every figure that has a goal meets it."""
        return all(map(self._is_met, self.figures))

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """A table for people."""
        lines = []
        for name, value in self.figures.items():
            lines.append(f"{name:66}{value:7.1%} of {self.counts[name]:4}")
            if name in GOALS:
                (least, most), verdict = GOALS[name], "met" if self._is_met(name) else "missed"
                lines[-1] += f"  goal {least:.0%} to {most:.0%}: {verdict}"
        return "\n".join([*lines, *gain_lines(self.gains)])

    def _is_met(self, name: str) -> bool:
        least, most = GOALS.get(name, (0, 1))
        return least <= self.figures[name] <= most


def measure_real_text(
    sets: Mapping[str, Sequence[Collection]], reranker: Reranker | None, *, ablates: bool
) -> RealTextReport:
    """With a reranker, it asks a sample of the questions and leaves out the floods."""
    embedder, asked, flooded = StaticEmbedder(), dict[str, Asked](), Asked()
    for name, collections in sets.items():
        stores = [(Shared(embedder, each, 1, reranker), each.questions) for each in collections]
        asked[name] = every = [(shared, x) for shared, questions in stores for x in questions]
        if reranker:
            kinds = sorted({question.kind for _, question in every})
            groups = ([x for x in every if x[1].kind == kind] for kind in kinds)
            asked[name] = [x for each in groups for x in _spaced(each, RERANKED_COUNT)]
        else:
            found = (x for x in _spaced(every, 8 * FLOODED_COUNT) if _is_answered(*x))
            flooded += _spaced(list(found), FLOODED_COUNT)

    def outcomes() -> dict[str, list[float]]:
        found = defaultdict[str, list[float]](list)
        for name, questions in asked.items():
            for shared, question in questions:
                for figure, value in _outcome(question, shared.ask(question.text)).items():
                    found[f"{name}: {figure}"].append(value)
        found = defaultdict(list, sorted(found.items()))
        for kind in FLOODS:
            for in_hits, with_key in (survives(*each, kind) for each in flooded):
                for name in ("all floods", kind):
                    found[f"{name}: {IN_HITS}"].append(in_hits)
                    found[f"{name}: {WITH_KEY}"].append(with_key)
        return found

    def means(found: Mapping[str, list[float]]) -> dict[str, float]:
        return {name: fmean(values) for name, values in found.items()}

    measured = outcomes()
    gains = ablation(means(measured), lambda: means(outcomes())) if ablates else {}
    return RealTextReport(means(measured), {x: len(each) for x, each in measured.items()}, gains)


def _spaced(asked: Asked, count: int) -> Asked:
    size = min(count, len(asked))
    return [asked[n * len(asked) // size] for n in range(size)]


def _is_answered(shared: Shared, question: Question) -> bool:
    return any(question.answers & each for each in hit_numbers(shared.ask(question.text)[:3]))


def _outcome(question: Question, hits: list[Candidate]) -> dict[str, float]:
    page = hit_numbers(hits)
    strong = {x for hit, numbers in zip(hits, page, strict=True) if hit.is_strong for x in numbers}
    new, old = (
        next((rank for rank, numbers in enumerate(page, 1) if numbers & wanted), float("inf"))
        for wanted in (question.answers, question.outdated)
    )
    is_strong = bool(strong & question.answers)
    if question.kind == "unknown":
        return {"no answer, a hit is strong": bool(strong)}
    if question.kind == "unchanged":
        return {"unchanged, first": new == 1}
    if question.kind == "update":
        return {
            "update, the newer is first": new == 1,
            "update, both in the first three": max(new, old) <= 3,
            "update, only the older is strong": bool(strong & question.outdated) and not is_strong,
        }
    return {
        "answer, MRR": 1 / new,
        "answer, first": new == 1,
        "answer, in the first ten": new <= 10,
        "answer, recall@5": len(question.answers & set().union(*page[:5])) / len(question.answers),
        "answer, it is strong": is_strong,
    }
