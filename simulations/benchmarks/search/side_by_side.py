"""Recall time and quality of hive and other search systems. `hive bench compare` has the method."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import fmean, median
from typing import Final, TypeAlias

from hive.batches import batched
from hive.client.client import Client, connect
from hive.errors import ConfigError
from hive.node.home import initialise

from ..fixtures.homes import running
from ..fixtures.program import cpu_s
from ..fixtures.search_peers import CHROMADB, LANCEDB, LANCEDB_HNSW, Answer, SearchPeer, search_peer
from .latency import BATCH_COUNT, numbered_item
from .question_sets import Collection, Question, Text, read_locomo
from .recall import memories

TURN_COUNT: Final = 20
"""Queries in one system's turn. LanceDB advises `optimize` after this many writes."""
WRITE_COUNT_MAX: Final = 100
HIT_COUNT: Final = 10


@dataclass(frozen=True, slots=True)
class Timing:
    """The median elapsed time and the mean CPU time of a recall."""

    p50_ms: float
    cpu_ms: float


@dataclass(frozen=True, slots=True)
class SystemResult:
    """One system's figures."""

    name: str
    plain: Timing
    after_write: Timing
    locomo_any_at_10: float | None
    """The share of LoCoMo's questions with an answer among the hits; None without the data set."""

    def text(self) -> str:
        timings = (self.plain, self.after_write)
        cells = "".join(f"{timing.p50_ms:10.1f}{timing.cpu_ms:10.1f}" for timing in timings)
        score = "-" if self.locomo_any_at_10 is None else f"{self.locomo_any_at_10:.1%}"
        return f"{self.name:42}{cells}{score:>10}"


@dataclass(frozen=True, slots=True)
class SearchComparison:
    """The figures of all systems, on the same texts and questions."""

    memories_count: int
    question_count: int
    systems: list[SystemResult]

    def lines(self) -> list[str]:
        size = f"{self.memories_count:,} memories, {self.question_count:,} questions"
        columns = ("p50 ms", "CPU ms", "p50 ms", "CPU ms", "any@10")
        return [
            f"{'':42}{'recall':>20}{'after a write':>20}{'LoCoMo':>10}",
            f"{size:42}" + "".join(f"{column:>10}" for column in columns),
            *(system.text() for system in self.systems),
        ]


class _Hive:
    """A node process. A query's CPU time is that of the client and the node together."""

    def __init__(self, client: Client, pid: int) -> None:
        self._client = client
        self._pid = pid
        self._numbers: dict[str, int] = {}

    def add(self, texts: Sequence[Text]) -> None:
        items = [
            {"text": text.text, "source": text.source, "created_at_ms": text.created_at_ms}
            for text in texts
        ]
        for id in self._client.remember_many(items):
            self._numbers[id] = len(self._numbers)

    def update_indexes(self) -> None:
        self._client.recall("a recall waits for the index")

    def query(self, text: str) -> Answer:
        used_s = self._cpu_s()
        started = time.perf_counter()
        hits = self._client.recall(text, count=HIT_COUNT)["hits"]
        wall_ms = 1_000 * (time.perf_counter() - started)
        cpu_ms = 1_000 * (self._cpu_s() - used_s)
        return Answer(wall_ms, cpu_ms, [self._numbers[hit["id"]] for hit in hits])

    def _cpu_s(self) -> float:
        return time.process_time() + cpu_s(self._pid)


_System: TypeAlias = _Hive | SearchPeer


def compare_search(memories_count: int, call_count: int, locomo: Path | None) -> SearchComparison:
    """Asks all of LoCoMo's questions, or else `call_count` generated ones."""
    conversations = pooled(read_locomo(locomo) if locomo else [])
    turn_count = len(conversations.texts)
    if turn_count > memories_count:
        raise ConfigError(
            f"{locomo} has {turn_count:,} turns, which is more than {memories_count:,} memories",
            hint=f"use --set memories_count={turn_count} or more",
        )
    write_count = min(call_count, WRITE_COUNT_MAX)
    filler, queries = memories(memories_count - turn_count + write_count, call_count)
    texts = conversations.texts + [Text(**numbered_item(*pair)) for pair in enumerate(filler)]
    queries = [question.text for question in conversations.questions] or queries
    spaced = [queries[number * len(queries) // write_count] for number in range(write_count)]
    with ExitStack() as stack:
        systems = _start(stack)
        _fill(systems, texts[:memories_count], warm_up=filler[:TURN_COUNT])
        plain = _in_turns(systems, queries)
        after_write = _in_turns(systems, spaced, writes=texts[memories_count:])
    results = [
        SystemResult(
            name,
            _timing(plain[name]),
            _timing(after_write[name]),
            _score(conversations.questions, plain[name]) if locomo else None,
        )
        for name in systems
    ]
    return SearchComparison(memories_count, len(queries), results)


def pooled(conversations: Sequence[Collection]) -> Collection:
    """All conversations in one collection. Each keeps sources of its own."""
    texts: list[Text] = []
    questions: list[Question] = []
    for number, conversation in enumerate(conversations):
        for question in conversation.questions:
            answers = frozenset(len(texts) + answer for answer in question.answers)
            questions.append(replace(question, answers=answers))
        texts += [replace(turn, source=f"c{number}-{turn.source}") for turn in conversation.texts]
    return Collection(texts, questions)


def _start(stack: ExitStack) -> dict[str, _System]:
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-")))
    home = folder / "home"
    initialise(home, listen="127.0.0.1:0")
    pid = stack.enter_context(running(home))
    systems: dict[str, _System] = {"hive": _Hive(stack.enter_context(connect(home)), pid)}
    for number, setup in enumerate((LANCEDB, LANCEDB_HNSW, CHROMADB)):
        if peer := stack.enter_context(search_peer(setup, str(folder / f"peer-{number}"))):
            systems[setup.name] = peer
    return systems


def _add(system: _System, texts: Sequence[Text]) -> None:
    if isinstance(system, _Hive):
        system.add(texts)
    else:
        system.add([text.text for text in texts])


def _fill(systems: Mapping[str, _System], texts: Sequence[Text], warm_up: Sequence[str]) -> None:
    for batch in batched(texts, BATCH_COUNT):
        for system in systems.values():
            _add(system, batch)
    for system in systems.values():
        system.update_indexes()
    _in_turns(systems, warm_up)


def _in_turns(
    systems: Mapping[str, _System], queries: Sequence[str], writes: Sequence[Text] = ()
) -> dict[str, list[Answer]]:
    """Each system's answers. With `writes`, one precedes each query, and is not timed."""
    answers: dict[str, list[Answer]] = {name: [] for name in systems}
    for first in range(0, len(queries), TURN_COUNT):
        for name, system in systems.items():
            if writes and first:
                system.update_indexes()
            for number, query in enumerate(queries[first : first + TURN_COUNT], first):
                if writes:
                    _add(system, [writes[number]])
                answers[name].append(system.query(query))
    return answers


def _timing(answers: Sequence[Answer]) -> Timing:
    p50_ms = median(answer.wall_ms for answer in answers)
    return Timing(p50_ms, fmean(answer.cpu_ms for answer in answers))


def _score(questions: Sequence[Question], answers: Sequence[Answer]) -> float:
    pairs = zip(questions, answers, strict=True)
    return fmean(not question.answers.isdisjoint(answer.numbers) for question, answer in pairs)
