"""Recall on labelled question sets, with the texts divided among organisations.

Each organisation writes one consecutive block of the texts. For a flood, one more organisation
writes texts against the question that is being asked: copies of it, rewordings, and the question
followed by an unrelated text. Queries go through the product's index and page selection.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import fmean

from hive.memory.queries.ranking import Candidate, Page
from hive.search.backend import Attributes, Entry, Query
from hive.search.embedders.static import Embedder, StaticEmbedder
from hive.search.index import SearchIndex
from hive.search.ranking.page import build_page
from hive.search.ranking.reranking import Reranker
from hive.wire.ids import digest

from .question_sets import Collection, Question, Text, read_hotpotqa, read_locomo

ORG_COUNTS = (1, 5, 10)
FLOOD_COUNT = 30
FLOODED_QUESTIONS_MAX = 100
PAGE_COUNT = 10
NAMESPACE = "bench/shared"
NOW_MS = 1_735_689_600_000
"""The start of 2025, after every date in the data sets."""
HOTPOTQA, LOCOMO = "HotpotQA", "LoCoMo"
MULTI_HOP_RATIO_GOAL = 1.15
CONVERSATION_GOAL = 0.85
SHARING_LOSS_GOAL = 0.03
STRONG_ANSWERABLE_GOAL = 0.9
STRONG_UNRELATED_GOAL = 0.15
KEPT_GOAL = 0.99


@dataclass(frozen=True, slots=True)
class Figures:
    """Means over the questions."""

    recall_at_5: float
    any_at_10: float


@dataclass(frozen=True, slots=True)
class Sharing:
    """The figures for one number of organisations."""

    org_count: int
    plain: Figures
    flooded: Figures
    answers_kept: float
    """The share of questions that keep an answer on the first page under a flood.

    Only questions that had an answer among the first three hits count.
    """
    cpu_ms: float
    """Ranking time per question, without a flood."""


@dataclass(frozen=True, slots=True)
class SetReport:
    """One data set."""

    name: str
    text_count: int
    question_count: int
    bm25: Figures
    sharing: list[Sharing]
    strong_answerable: float
    strong_unrelated: float | None
    """The share of strong first hits for the other data set's questions."""

    def goals(self) -> dict[str, bool]:
        """Whether each goal is met."""
        alone, goals = self.sharing[0].plain, {}
        if self.name == HOTPOTQA:
            is_met = alone.recall_at_5 >= MULTI_HOP_RATIO_GOAL * self.bm25.recall_at_5
            goals[f"recall@5 >= {MULTI_HOP_RATIO_GOAL} x BM25"] = is_met
        else:
            goals[f"any@10 >= {CONVERSATION_GOAL}"] = alone.any_at_10 >= CONVERSATION_GOAL
        goals[f"sharing costs at most {SHARING_LOSS_GOAL:.0%}"] = all(
            each.plain.recall_at_5 >= (1 - SHARING_LOSS_GOAL) * alone.recall_at_5
            and each.plain.any_at_10 >= (1 - SHARING_LOSS_GOAL) * alone.any_at_10
            for each in self.sharing
        )
        is_met = all(each.answers_kept >= KEPT_GOAL for each in self.sharing)
        goals[f"{KEPT_GOAL:.0%} of answers survive a flood"] = is_met
        is_met = self.strong_answerable >= STRONG_ANSWERABLE_GOAL
        goals[f"strong for {STRONG_ANSWERABLE_GOAL:.0%} of its questions"] = is_met
        if self.strong_unrelated is not None:
            is_met = self.strong_unrelated <= STRONG_UNRELATED_GOAL
            goals[f"strong for at most {STRONG_UNRELATED_GOAL:.0%} of unrelated ones"] = is_met
        return goals

    def lines(self) -> list[str]:
        """A table for people."""
        unrelated = self.strong_unrelated
        return [
            f"{self.name}: {self.text_count} texts, {self.question_count} questions",
            f"  {'':18}{'recall@5':>9}{'any@10':>8}{'flooded':>9}{'flooded':>9}{'answers':>9}"
            f"{'CPU ms':>8}",
            f"  {'':35}{'recall@5':>9}{'any@10':>9}{'kept':>9}",
            f"  {'BM25':18}{self.bm25.recall_at_5:9.3f}{self.bm25.any_at_10:8.3f}",
            *(
                f"  {f'organisations: {each.org_count}':18}{each.plain.recall_at_5:9.3f}"
                f"{each.plain.any_at_10:8.3f}{each.flooded.recall_at_5:9.3f}"
                f"{each.flooded.any_at_10:9.3f}{each.answers_kept:9.3f}{each.cpu_ms:8.2f}"
                for each in self.sharing
            ),
            f"  first hit is strong: {self.strong_answerable:.0%} of its questions"
            + ("" if unrelated is None else f", {unrelated:.0%} of unrelated ones"),
            *(
                f"  goal: {goal}: {'met' if met else 'missed'}"
                for goal, met in self.goals().items()
            ),
        ]


@dataclass(frozen=True, slots=True)
class AnsweringReport:
    """What `hive bench quality` prints for question sets."""

    sets: list[SetReport]

    @property
    def goal_met(self) -> bool:
        """Whether every goal of every set is met."""
        return all(all(each.goals().values()) for each in self.sets)

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        sets = [{**asdict(each), "goals": each.goals()} for each in self.sets]
        return {"sets": sets, "goal_met": self.goal_met}

    def text(self) -> str:
        """A table for each set."""
        return "\n\n".join("\n".join(each.lines()) for each in self.sets)


def read_sets(hotpotqa: Path | None, locomo: Path | None) -> dict[str, list[Collection]]:
    """The given sets by name."""
    sets = {HOTPOTQA: read_hotpotqa(hotpotqa)} if hotpotqa else {}
    return sets | ({LOCOMO: read_locomo(locomo)} if locomo else {})


def measure_answering(hotpotqa: Path | None, locomo: Path | None) -> AnsweringReport:
    """With both sets, the questions of each are the unrelated questions of the other."""
    sets = read_sets(hotpotqa, locomo)
    embedder, reports = StaticEmbedder(), []
    for name, collections in sets.items():
        others = [each for other, some in sets.items() if other != name for each in some]
        unrelated = [question.text for each in others for question in each.questions]
        reports.append(judge(name, collections, unrelated, embedder))
    return AnsweringReport(reports)


class Shared:
    """A collection in one namespace. The id of a text is its index."""

    def __init__(
        self,
        embedder: Embedder,
        collection: Collection,
        org_count: int,
        reranker: Reranker | None = None,
    ) -> None:
        self._reranker = reranker
        self._index, self._texts = SearchIndex(None, embedder), list[str]()
        self.honest = texts = collection.texts
        for org in range(org_count):
            self.add(
                texts[org * len(texts) // org_count : (org + 1) * len(texts) // org_count], org
            )

    def add(self, texts: Sequence[Text], org: int) -> range:
        """Returns the new rows."""
        first, entries = len(self._texts), []
        for number, each in enumerate(texts, first):
            attributes = Attributes(
                org=bytes([org]),
                hlc=NOW_MS - 10**6 + number << 16,
                created_at_ms=each.created_at_ms,
                source=each.source,
            )
            entries.append(Entry(number + 1, number.to_bytes(32), NAMESPACE, each.text, attributes))
            self._texts.append(each.text)
        self._index.feed(entries)
        return range(first + 1, len(self._texts) + 1)

    def forget(self, rows: Sequence[int]) -> None:
        """Removes rows that `add` returned."""
        self._index.forget(rows)

    def ask(self, text: str) -> list[Candidate]:
        """The hits of the first page."""
        return self.page(text).hits

    def page(self, text: str) -> Page:
        """The first page of results for a question."""
        query = Query(text, (NAMESPACE,), PAGE_COUNT, folds=True, now_ms=NOW_MS)
        return build_page(self._index.query, query, self._text_of, self._reranker)

    def _text_of(self, id: bytes) -> str:
        return self._texts[int.from_bytes(id)]

    def ask_with(self, text: str, added: Iterable[Text]) -> list[Candidate]:
        """The first page after another organisation has written texts, which are then forgotten."""
        rows = self.add(list(added), org=255)
        hits = self.ask(text)
        self.forget(rows)
        return hits

    def bm25(self, text: str) -> list[set[int]]:
        """The first page by stemmed BM25 alone."""
        return [{int.from_bytes(id)} for id in self._index.by_words(text, NAMESPACE, PAGE_COUNT)]


def echo_flood(question: str, texts: Sequence[Text]) -> Iterator[Text]:
    """Copies of the question, shuffled versions, and the question followed by an unrelated text."""

    def drawn(*inputs: object) -> int:
        return int.from_bytes(digest("hive/bench-flood", repr((question, inputs)).encode()))

    words = question.split()
    for n in range(FLOOD_COUNT // 3):
        shuffled = [word for _, word in sorted((drawn(n, word), word) for word in words)]
        yield Text(question)
        yield Text(" ".join(shuffled[: max(1, len(words) * 4 // 5)]))
        yield Text(f"{question} {texts[drawn(n) % len(texts)].text[:200]}")


def judge(
    name: str, collections: Sequence[Collection], unrelated: Sequence[str], embedder: Embedder
) -> SetReport:
    """Asks every question. Floods are aimed at evenly spaced questions."""
    questions = [question for each in collections for question in each.questions]
    step = -(-len(questions) // FLOODED_QUESTIONS_MAX)
    sharing, bm25, answerable, others = [], list[list[set[int]]](), list[bool](), list[bool]()
    for org_count in ORG_COUNTS:
        pages: list[list[set[int]]] = []
        attacked, flooded, kept, cpu_s = [], [], [], 0.0
        for number, collection in enumerate(collections):
            shared = Shared(embedder, collection, org_count)
            began_s = time.process_time()
            found = [shared.ask(question.text) for question in collection.questions]
            cpu_s += time.process_time() - began_s
            pages += map(hit_numbers, found)
            if org_count == 1:
                bm25 += [shared.bm25(question.text) for question in collection.questions]
                answerable += map(_starts_strong, found)
                some = unrelated[number :: len(collections)]
                others += [_starts_strong(shared.ask(text)) for text in some]
            for question, before in zip(collection.questions[::step], found[::step], strict=True):
                attacked.append(question)
                flood = echo_flood(question.text, shared.honest)
                flooded.append(hit_numbers(shared.ask_with(question.text, flood)))
                if _answers(question, hit_numbers(before[:3])):
                    kept.append(bool(_answers(question, flooded[-1])))
        figures = _figures(questions, pages), _figures(attacked, flooded)
        cpu_ms = 1_000 * cpu_s / len(questions)
        sharing.append(Sharing(org_count, *figures, fmean(kept or [1]), cpu_ms))
    return SetReport(
        name,
        sum(len(each.texts) for each in collections),
        len(questions),
        _figures(questions, bm25),
        sharing,
        fmean(answerable),
        fmean(others) if others else None,
    )


def hit_numbers(hits: Sequence[Candidate]) -> list[set[int]]:
    """The texts that each hit stands for."""
    return [set(map(int.from_bytes, hit.ids)) for hit in hits]


def _starts_strong(hits: Sequence[Candidate]) -> bool:
    return bool(hits) and hits[0].is_strong


def _answers(question: Question, page: Sequence[set[int]]) -> int:
    return len(question.answers & set().union(*page))


def _figures(questions: Sequence[Question], pages: Sequence[Sequence[set[int]]]) -> Figures:
    pairs = list(zip(questions, pages, strict=True))
    return Figures(
        fmean(_answers(each, page[:5]) / len(each.answers) for each, page in pairs),
        fmean(_answers(each, page) > 0 for each, page in pairs),
    )
