"""Recall in other languages, as MRR@10 through the product's index and page selection.

- One language: against an independent BM25 with its stemmer, or with character n-grams.
- Strong matches: a question is unanswerable in a store that holds the other half of the topics.
- Two languages: every other text is English, including the answer. The baseline is vectors alone.

`--languages` reads any folder of `NAME.LANGUAGE.json` files in SQuAD's format. XQuAD has 240
paragraphs and about 1,180 distinct questions in each language; the multilingual model gets every
sixth question. The n-grams leave out punctuation. Articles with the same title or a common
paragraph, and Vietnamese ones with a common answer, are in the same half.

ARCD (ar), mailong25/bert-vietnamese-question-answering (vi), JSQuAD (ja), CMRC 2018 (zh) and
KorQuAD 1.0 (ko) are harder than XQuAD, because their questions are short and many articles have
similar subjects. The rules for strong hits were tuned on these sets and on XQuAD.

A locale folder gives Debian's message catalogues, where the start of a message must find its
rest. Its sample of 240 messages is noisy.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass
from functools import cache, partial
from pathlib import Path
from statistics import fmean

import numpy as np
import tantivy
from numpy.typing import NDArray

from hive.memory.queries.ranking import Candidate
from hive.node.config import cache_folder
from hive.search.backend import Attributes, Entry, Query
from hive.search.embedders.coverage import is_multilingual
from hive.search.embedders.static import Embedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.models import make_embedder
from hive.search.ranking.page import build_page
from hive.search.text.languages import ENGLISH, STEMMERS

from .parallel_texts import Parallel, read_parallel
from .question_answering import NAMESPACE, NOW_MS, PAGE_COUNT

BM25_RATIO_GOAL = 0.98
VECTORS_RATIO_GOAL = 0.9
ANSWERABLE_GOAL = 0.8
UNANSWERABLE_GOAL = 0.15
TRANSFORMER_QUESTIONS_MAX = 200
GRAM_LENGTHS = {"zh": 2, "ja": 2, "ko": 2, "th": 3}


@dataclass(frozen=True, slots=True)
class Row:
    """One language with one model. A figure is None where it does not apply."""

    model: str
    language: str
    question_count: int
    bm25: float
    recall: float
    strong_answerable: float | None
    strong_unanswerable: float
    across: float | None
    across_vectors: float | None
    set_name: str = ""

    @property
    def goal_met(self) -> bool:
        """Whether it meets every goal that applies."""
        return (
            self.recall >= BM25_RATIO_GOAL * self.bm25
            and (self.strong_answerable is None or self.strong_answerable >= ANSWERABLE_GOAL)
            and self.strong_unanswerable <= UNANSWERABLE_GOAL
            and (self.across or 0) >= VECTORS_RATIO_GOAL * (self.across_vectors or 0)
        )

    def line(self) -> str:
        """A row of the table."""
        _, _, count, *figures, _ = asdict(self).values()
        cells = "".join(f"{'-':>9}" if each is None else f"{each:9.3f}" for each in figures)
        verdict = "met" if self.goal_met else "missed"
        return f"{self.model:13}{self.language:3}{count:9}{cells}  {verdict:7}{self.set_name}"


@dataclass(frozen=True, slots=True)
class LanguagesReport:
    """What `hive bench quality --languages` prints."""

    rows: list[Row]

    @property
    def goal_met(self) -> bool:
        """Whether every language meets every goal."""
        return all(row.goal_met for row in self.rows)

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """A table for people."""
        groups = ("MRR@10", "strong", "English answer")
        columns = ("questions", "BM25", "hive", "answer", "none", "hive", "vectors")
        return "\n".join(
            [
                " " * 25 + "".join(f"{each:>18}" for each in groups),
                " " * 16 + "".join(f"{each:>9}" for each in columns),
                *(row.line() for row in self.rows),
                f"goals: {BM25_RATIO_GOAL} x BM25; strong for {ANSWERABLE_GOAL:.0%} with an answer "
                f"and at most {UNANSWERABLE_GOAL:.0%} with none; {VECTORS_RATIO_GOAL} x vectors",
            ]
        )


def measure_languages(path: Path, models: Sequence[str]) -> LanguagesReport:
    """Every language in the directory with each of the named models."""
    sets, rows = read_parallel(path), []
    for name in models:
        embedder, config = make_embedder(name, cache_folder())
        embedder = embedder if embedder.is_reproducible else _Cached(embedder)
        rows += [judge(name, embedder, config, each) for each in sets]
    return LanguagesReport(rows)


def judge(name: str, embedder: Embedder, config: SearchIndexConfig, data: Parallel) -> Row:
    """Measures one language.

    A slow model is asked only an evenly spaced sample of the questions.
    """
    step = 1 if embedder.is_reproducible else round(len(data.questions) / TRANSFORMER_QUESTIONS_MAX)
    questions = data.questions[:: max(1, step)]
    ask, bm25 = _store(embedder, config, data.texts), _bm25(data)
    pages = [(ask(text), answer) for text, answer in questions]
    unanswerable, across, alone = [], [], []
    for half in (0, 1):
        kept = [text for at, text in enumerate(data.texts) if data.topics[at] % 2 == half]
        ask = _store(embedder, config, kept)
        unanswerable += [ask(text) for text, at in questions if data.topics[at] % 2 != half]
        if is_multilingual(embedder) and data.english and data.code != ENGLISH:
            mixed = list(data.texts)
            mixed[half::2] = data.english[half::2]
            ask, vectors = _store(embedder, config, mixed), embedder.embed(mixed).astype(np.int32)
            for text, answer in (each for each in questions if each[1] % 2 == half):
                across.append(_reciprocal(_numbers(ask(text)), answer))
                order = np.argsort(-(vectors @ embedder.embed([text])[0]), kind="stable")
                alone.append(_reciprocal(order.tolist(), answer))
    return Row(
        name,
        data.code,
        len(questions),
        fmean(_reciprocal(bm25(text), answer) for text, answer in questions),
        fmean(_reciprocal(_numbers(page), answer) for page, answer in pages),
        _strong_share(page for page, _ in pages) if data.has_real_questions else None,
        _strong_share(unanswerable),
        fmean(across) if across else None,
        fmean(alone) if alone else None,
        data.name,
    )


class _Cached:
    """Embeds each text once, although several stores hold it."""

    is_reproducible = False

    def __init__(self, embedder: Embedder) -> None:
        self.name, self.dimensions = embedder.name, embedder.dimensions
        self.languages = getattr(embedder, "languages", None)
        self._vector = cache(lambda text: embedder.embed([text])[0])

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        return np.array(list(map(self._vector, texts)))


def _store(
    embedder: Embedder, config: SearchIndexConfig, texts: Sequence[str]
) -> Callable[[str], list[Candidate]]:
    index = SearchIndex(None, embedder, config)
    index.feed(
        Entry(at + 1, at.to_bytes(32), NAMESPACE, text, Attributes(hlc=NOW_MS - 10**6 + at << 16))
        for at, text in enumerate(texts)
    )

    def ask(text: str) -> list[Candidate]:
        query = Query(text, (NAMESPACE,), PAGE_COUNT, now_ms=NOW_MS)
        return build_page(index.query, query, lambda id: texts[int.from_bytes(id)]).hits

    return ask


def _tokenizer(code: str) -> Callable[[str], list[str]]:
    if length := GRAM_LENGTHS.get(code):
        return partial(_grams, length)
    if code not in STEMMERS:
        return re.compile(r"[\w\u0900-\u0963]+").findall
    builder = tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.simple())
    return builder.filter(tantivy.Filter.stemmer(STEMMERS[code])).build().analyze


def _grams(length: int, text: str) -> list[str]:
    """The character n-grams of a text. Latin words stay whole, and punctuation is left out."""
    runs = re.findall(r"(?:[^\W\x00-\x7f]|[\u0e01-\u0e4e])+", text)
    grams = [run[at : at + length] for run in runs for at in range(max(1, len(run) - length + 1))]
    return [*re.findall("[a-z0-9]+", text), *grams]


def _bm25(data: Parallel) -> Callable[[str], list[int]]:
    """An independent BM25 ranking, with k1 = 1.2 and b = 0.75."""
    split, postings = _tokenizer(data.code), dict[str, dict[int, float]]()
    counted = [Counter(split(text.lower())) for text in data.texts]
    mean_length = fmean(each.total() for each in counted) or 1
    for at, counts in enumerate(counted):
        norm = 1.2 * (0.25 + 0.75 * counts.total() / mean_length)
        for term, count in counts.items():
            postings.setdefault(term, {})[at] = count / (count + norm)

    def rank(text: str) -> list[int]:
        scores: dict[int, float] = {}
        for rows in filter(None, map(postings.get, dict.fromkeys(split(text.lower())))):
            rarity = math.log((len(counted) + 1) / (len(rows) + 0.5))
            for at, weight in rows.items():
                scores[at] = scores.get(at, 0) + rarity * weight
        return sorted(scores, key=lambda at: -scores[at])

    return rank


def _numbers(page: list[Candidate]) -> list[int]:
    return [int.from_bytes(hit.delta_id) for hit in page]


def _reciprocal(ranked: list[int], answer: int) -> float:
    return 1 / (ranked.index(answer) + 1) if answer in ranked[:PAGE_COUNT] else 0


def _strong_share(pages: Iterable[list[Candidate]]) -> float:
    return fmean(any(hit.is_strong for hit in page) for page in pages)
