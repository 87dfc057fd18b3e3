"""How often the ten links of one recall hold the chain of facts that answers a question."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass
from itertools import islice
from pathlib import Path
from typing import Final

from hive.errors import ConfigError
from hive.graph.model import Fact, Link, Origin, Scope, parse_time
from hive.graph.query.view import View
from hive.graph.recall.lookups import LinkFilter, Lookups
from hive.graph.recall.question import Question
from hive.graph.recall.selection import choose_links
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.delta import Delta, Header, Kind, Proof, commitment_of
from hive.memory.deltas.log import Held, State
from hive.search.embedders.single_words import WORD_MODEL
from hive.wire.ids import DeltaId
from hive.wire.randomness import Stream

from .graph_sets import INVERSE, GraphQuestion, read_graphs

QUESTION_COUNT: Final = 200
BATCH_COUNT: Final = 4_096
GOAL: Final = 0.9
THREE_STEP_GOAL: Final = 0.7
NOW_MS: Final = parse_time("2026", "now")
_ZERO: Final = bytes(32)
_ORIGIN: Final = Origin("bench", *["bench"] * 6)


@dataclass(frozen=True, slots=True)
class SetScore:
    """Shares of the questions, and the mean CPU time of choosing their links."""

    links_count: int
    questions_count: int
    an_answer: float
    all_answers: float
    goal: float
    cpu_ms: float


@dataclass(frozen=True, slots=True)
class GraphQuestionsReport:
    """What `hive bench quality --graphs` prints."""

    sets: dict[str, SetScore]

    @property
    def goal_met(self) -> bool:
        return all(score.an_answer >= score.goal for score in self.sets.values())

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """A table for people."""
        heading = f"{'graph questions':36}   links  questions  an answer  goal  all answers  CPU ms"
        rows = [
            f"{title:36}{score.links_count:8}{score.questions_count:11}{score.an_answer:11.1%}"
            f"{score.goal:6.0%}{score.all_answers:13.1%}{score.cpu_ms:8.1f}"
            for title, score in self.sets.items()
        ]
        return "\n".join([heading, *rows])


class Adjacency:
    """Follows the paths of a question over some facts."""

    def __init__(self, facts: Iterable[Fact | Link]) -> None:
        self._steps: dict[tuple[str, str], list[tuple[str, Fact | Link]]] = defaultdict(list)
        for fact in facts:
            self._steps[fact.subject, fact.relation].append((fact.object, fact))
            self._steps[fact.object, fact.relation + INVERSE].append((fact.subject, fact))

    def answers(self, question: GraphQuestion) -> set[str]:
        return set.intersection(
            *(self._ends(path, question.valid_at_ms) for path in question.paths)
        )

    def _ends(self, path: Sequence[str], at_ms: int | None) -> set[str]:
        """Going back over the link just taken does not count as a step."""
        start, *relations = path
        reached: set[tuple[str, Fact | Link | None]] = {(start, None)}
        for relation in relations:
            reached = {
                (far, fact)
                for name, previous in reached
                for far, fact in self._steps.get((name, relation), ())
                if fact != previous or far == name
                if at_ms is None or fact.valid_from_ms <= at_ms < fact.valid_until_ms
            }
        return {name for name, _ in reached}


def measure_graph_questions(place: Path, seed: int) -> GraphQuestionsReport:
    """Draws questions from each set, and asks them of an index with only that set's graph."""
    scores = {}
    for facts, sets in read_graphs(place):
        truth = Adjacency(facts)
        with closing(GraphIndex(None)) as index:
            load(index, facts)
            for title, questions in sets.items():
                Stream(seed.to_bytes(32), "graph questions").shuffle(questions)
                if drawn := list(islice(filter(truth.answers, questions), QUESTION_COUNT)):
                    scores[title] = _score(index, truth, drawn)
    if not scores:
        hint = "`hive bench quality --help` describes the formats"
        raise ConfigError(f"{place} has no graph with answerable questions", hint=hint)
    return GraphQuestionsReport(scores)


def load(index: GraphIndex, facts: Sequence[Fact]) -> None:
    for start in range(0, len(facts), BATCH_COUNT):
        batch = enumerate(facts[start : start + BATCH_COUNT], start + 1)
        index.add([(_unsigned(row, fact), _ORIGIN) for row, fact in batch])


def _unsigned(row: int, fact: Fact) -> Held:
    body = fact.to_body(_ZERO).to_body()
    position = row, _ZERO, row << 16, (1,), 0, ()
    fields = *position, int(Kind.LINK), (), commitment_of(body)
    header = Header(_ZERO, _ORIGIN.namespace, _ZERO, _ZERO, _ZERO, *fields)
    encoded = header.to_body()
    proof = Proof(bytes(64), 0, 0, ())
    id = DeltaId(Header.id_of(encoded))
    return Held(row, Delta(id, header, encoded, proof, body, b""), State.LIVE)


def recalled(index: GraphIndex, question: GraphQuestion) -> list[Link]:
    view = View(index, Scope(((_ORIGIN.namespace, 0),), valid_at_ms=question.valid_at_ms))
    chosen = choose_links(Lookups(view, LinkFilter(), NOW_MS), Question(question.text, WORD_MODEL))
    return [links[0] for links in chosen.facts]


def _score(index: GraphIndex, truth: Adjacency, questions: Sequence[GraphQuestion]) -> SetScore:
    recalled(index, questions[0])  # loads the model
    began_s = time.process_time()
    results = [recalled(index, question) for question in questions]
    cpu_s = time.process_time() - began_s
    answers = [
        (Adjacency(links).answers(question), truth.answers(question))
        for question, links in zip(questions, results, strict=True)
    ]
    step_count = max(len(path) - 1 for question in questions for path in question.paths)
    return SetScore(
        links_count=index.last_row,
        questions_count=len(questions),
        an_answer=sum(bool(found & right) for found, right in answers) / len(questions),
        all_answers=sum(found >= right for found, right in answers) / len(questions),
        goal=GOAL if step_count < 3 else THREE_STEP_GOAL,
        cpu_ms=1_000 * cpu_s / len(questions),
    )
