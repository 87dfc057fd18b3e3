"""Quality of recall.

`--stores` takes text that people wrote: a JSON file, or a folder of them. A file is a list of
stores. A store has `memories` (`text`, `created_at_ms`) and `questions` (`text`, `kind`, and the
positions of its `answers` and `outdated` memories). The kind is `fact`, `unknown`, `unchanged` or
`update`. Each store is one namespace of the embedded index, and each question gets ten hits.
`--hotpotqa` (all paragraphs pooled) and `--locomo` (one store per conversation) add their sets.

Floods are then aimed at 25 questions of each set that have an answer among the first three hits.
A flood is 30 texts of one or two other organisations, made from the question, its answer and random
texts of the store. `ablate=1` measures everything again without each ranking rule. `rerank=N` uses
the reranker on the best N hits, for 100 questions of each set and kind.

Without `--stores`, HotpotQA and LoCoMo are compared with BM25 and divided among 1, 5 and 10
organisations. `--languages` compares each language with BM25. `records=N` measures generated lists
and model-written short facts: the development set, or with `held_out=1` the held-out set.

`--graphs` counts how often the ten links of a recall hold a chain that answers a question. It draws
200 questions of each set; `held_out=1` draws again. The folder may hold checkouts of
github.com/zmtkeke/IRN and github.com/soledad921/ATISE, and files NAME.graph.json such as
{"links": [["Ann", "leads", "Ops"]], "sets": {"mine": [{"text": "Who heads Ops?", "paths": [["Ops",
"leads_inverse"]]}]}}.

Without any option, it runs a known-item search over the standard library's docstrings. The first
sentence is the query, without words that at most two documents have, and the rest is the document.
Settings were tuned on the even queries, so the odd ones count. `minilm=0` skips the slow models.
"""

from __future__ import annotations

import math
import re
import tempfile
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from hive.errors import ConfigError
from hive.node.config import cache_folder
from hive.search.backend import Entry
from hive.search.index import SearchIndex
from hive.search.models import (
    MINILM,
    MULTILINGUAL,
    WORDLLAMA,
    make_embedder,
    make_reranker,
    require_installed,
)
from hive.search.storage.hnsw import VectorsConfig
from hive.search.text.analysis import terms
from hive.testbed.docstrings import Docstring, docstrings

from .graph_questions import GraphQuestionsReport, measure_graph_questions
from .languages import LanguagesReport, measure_languages
from .question_answering import AnsweringReport, measure_answering, read_sets
from .question_sets import read_stores
from .real_text import RealTextReport, measure_real_text
from .records import RECORD_COUNT
from .rules import RulesReport, measure_rules

RARE_DOCUMENTS_MAX = 2
SENTENCE_WORDS_MIN = 5
QUERY_WORDS_MIN = 3
CUTOFF = 10
DEPTH = 100
RATIO_GOAL = 1.02
MINILM_RATIO_GOAL = 1.12
BM25_GOAL = (0.3, 0.7)
NAMESPACE = "bench/quality"
ABSENT = "not installed, or not requested"


@dataclass(frozen=True, slots=True)
class Scores:
    """nDCG@10 over one set of queries."""

    queries_count: int
    bm25: float
    vectors: float
    fused: float

    @property
    def ratio(self) -> float:
        """How much better the fused list is than BM25 alone."""
        return self.fused / self.bm25 if self.bm25 else 0.0


@dataclass(frozen=True, slots=True)
class Judged:
    """The scores of one embedder. Only `exact_tuned` uses the queries on which hive was tuned."""

    embedder: str
    exact: Scores
    approximate: Scores
    exact_tuned: Scores

    def lines(self, ratio_goal: float) -> list[str]:
        """A part of the table for people."""
        met = "met" if self.exact.ratio >= ratio_goal else "missed"
        return [
            f"{self.embedder:32}{'queries':>8}{'BM25':>8}{'vectors':>9}{'fused':>8}{'ratio':>8}",
            _row("held out, exact", self.exact),
            _row("held out, approximate", self.approximate),
            _row("tuning set, exact", self.exact_tuned),
            f"goal: fused >= {ratio_goal} x BM25: {met}",
        ]


@dataclass(frozen=True, slots=True)
class QualityReport:
    """What `hive bench quality` prints; `minilm` is None where it is not installed or asked for."""

    documents_count: int
    default: Judged
    minilm: Judged | None

    @property
    def goal_met(self) -> bool:
        """Whether BM25's score is in its expected range, and each embedder beats it by its goal."""
        low, high = BM25_GOAL
        is_default_good = self.default.exact.ratio >= RATIO_GOAL
        is_extra_good = self.minilm is None or self.minilm.exact.ratio >= MINILM_RATIO_GOAL
        return low <= self.default.exact.bm25 <= high and is_default_good and is_extra_good

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {
            **asdict(self),
            "ratio": self.default.exact.ratio,
            "ratio_goal": RATIO_GOAL,
            "minilm_ratio": self.minilm.exact.ratio if self.minilm else None,
            "minilm_ratio_goal": MINILM_RATIO_GOAL,
            "goal_met": self.goal_met,
        }

    def text(self) -> str:
        """A table for people."""
        extra = self.minilm.lines(MINILM_RATIO_GOAL) if self.minilm else [f"{MINILM}: {ABSENT}"]
        return "\n".join(
            [
                f"known-item search, {self.documents_count} documents, nDCG@{CUTOFF}",
                *self.default.lines(RATIO_GOAL),
                *extra,
            ]
        )


def _row(name: str, scores: Scores) -> str:
    return (
        f"  {name:30}{scores.queries_count:8}{scores.bm25:8.4f}{scores.vectors:9.4f}"
        f"{scores.fused:8.4f}{scores.ratio:8.3f}"
    )


def measure(
    minilm: int = 1,
    hotpotqa: Path | None = None,
    locomo: Path | None = None,
    records: int = 0,
    ablate: int = 0,
    languages: Path | None = None,
    held_out: int = 0,
    stores: Path | None = None,
    rerank: int = 0,
    graphs: Path | None = None,
) -> (
    QualityReport
    | AnsweringReport
    | RulesReport
    | LanguagesReport
    | RealTextReport
    | GraphQuestionsReport
):
    """The module's docstring explains the options."""
    if graphs:
        return measure_graph_questions(graphs, seed=1 + held_out)
    if stores:
        require_installed(WORDLLAMA, reranks=bool(rerank))
        reranker = make_reranker(rerank, cache_folder())
        sets = read_stores(stores) | read_sets(hotpotqa, locomo)
        return measure_real_text(sets, reranker, ablates=bool(ablate))
    if rerank:
        raise ConfigError("`rerank` measures only stores", hint="add --stores PATH")
    if languages:
        optional = [MULTILINGUAL] if minilm and _is_installed(MULTILINGUAL) else []
        return measure_languages(languages, [WORDLLAMA, *optional])
    if records or ablate:
        sets = read_sets(hotpotqa, locomo)
        count = records or RECORD_COUNT
        return measure_rules(count, sets, ablates=bool(ablate), is_held_out=bool(held_out))
    if hotpotqa or locomo:
        return measure_answering(hotpotqa, locomo)
    documents = docstrings()
    extra = judged(MINILM, documents) if minilm and _is_installed(MINILM) else None
    return QualityReport(len(documents), judged(WORDLLAMA, documents), extra)


def _is_installed(name: str) -> bool:
    try:
        require_installed(name)
    except ConfigError:
        return False
    return True


def judged(name: str, documents: Sequence[Docstring]) -> Judged:
    """Indexes the documents, and scores the queries with exact and with approximate search."""
    embedder, config = make_embedder(name, cache_folder())
    config = replace(
        config, exact_rows_max=0, vectors=VectorsConfig(exact_items_max=0, graph_after_queries=0)
    )
    queries = known_items(documents)
    with tempfile.TemporaryDirectory() as directory:
        projection = SearchIndex(Path(directory), embedder, config)
        projection.feed(
            Entry(row, row.to_bytes(32, "big"), NAMESPACE, document.rest)
            for row, document in enumerate(documents, 1)
        )
        while projection.grow_graphs(len(documents)):
            pass
        projection.flush()
        found = Judged(
            embedder.name,
            _scores(projection, queries[1::2], exact=True),
            _scores(projection, queries[1::2], exact=False),
            _scores(projection, queries[0::2], exact=True),
        )
        projection.close()
    return found


def known_items(documents: Sequence[Docstring]) -> list[tuple[str, int]]:
    """Each query with the row of its document. The rarest words are removed from the query."""
    holding: Counter[int] = Counter()
    for document in documents:
        holding.update(dict.fromkeys(terms(document.rest).tolist(), 1))
    queries: list[tuple[str, int]] = []
    for row, document in enumerate(documents, 1):
        words = re.findall(r"\w+", document.sentence)
        if len(words) < SENTENCE_WORDS_MIN:
            continue
        kept = [word for word in words if _holding(holding, word) > RARE_DOCUMENTS_MAX]
        if len(kept) >= QUERY_WORDS_MIN:
            queries.append((" ".join(kept), row))
    return queries


def _holding(holding: Counter[int], word: str) -> int:
    """The number of documents that contain the word's first term; 0 for a word without terms."""
    stems = terms(word)
    return holding[int(stems[0])] if len(stems) else 0


def _scores(projection: SearchIndex, queries: Sequence[tuple[str, int]], *, exact: bool) -> Scores:
    totals = [0.0, 0.0, 0.0]
    for query, row in queries:
        hits = projection.search(query, [NAMESPACE], DEPTH, exact).hits
        for place, hit in enumerate(hits, 1):
            if hit.row_id == row:
                for number, rank in enumerate((hit.words_rank, hit.vectors_rank, place)):
                    totals[number] += _gain(rank)
    bm25, vectors, fused = (total / max(1, len(queries)) for total in totals)
    return Scores(len(queries), bm25, vectors, fused)


def _gain(rank: int) -> float:
    return 1 / math.log2(rank + 1) if 1 <= rank <= CUTOFF else 0.0
