"""Calls and routine jobs in a large shared namespace. `hive bench latency` has the method."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import asdict, dataclass, field
from functools import partial
from operator import eq
from pathlib import Path
from statistics import fmean, median
from typing import Any, Final, NamedTuple

from hive.batches import batched
from hive.client.client import Client
from hive.decoding import decode_text
from hive.errors import ConfigError
from hive.node import clocks
from hive.testbed.federation import COMMONS
from hive.wire.randomness import Stream

from ..fixtures.call_counter import CallCounter
from ..fixtures.program import BASELINE_GOAL, cpu_s, heap_bytes, programs
from ..fixtures.python_calls import Counts, by_operation, call_lines, calls_per_round
from ..fixtures.search_peers import LANCEDB_CUSTOMERS, SearchPeer, search_peer
from ..fixtures.shared_store import BATCH_COUNT, CUSTOMER_COUNT, TAG_COUNT, SharedStore, repeating

TURN_COUNT: Final = 5
"""Recalls that one system answers before the next has its turn."""
SAMPLE_COUNT: Final = 20
"""The questions of a warm-up, and of a figure that does not get all questions."""
RESTART_COUNT: Final = 3
EXACT_COUNT: Final = 50
BULK_DIVISOR: Final = 50
"""The bulk write adds this fraction of the memories."""
OVERLAP_GOAL: Final = 0.97
READ_GOAL_S: Final = 1.0
BASELINE_FIGURES: Final = ("recall_cpu_ms", "valid_now_cpu_ms", "private_mb")
"""These must stay within `BASELINE_GOAL`."""
LANCEDB_TARGET: Final = 0.9
"""The ratio to LanceDB's CPU time that each recall aims for. It is not required."""
SENTENCE_COUNT: Final = 6
"""In a long prompt."""

Figures = dict[str, float]
Question = tuple[str, int]
"""A text and a customer."""
Chosen = dict[str, list[set[str]]]
"""For each kind of `context` call: the texts that it chose for each prompt."""


class Cost(NamedTuple):
    """The elapsed time of each call, and the CPU time of all."""

    times_ms: list[float]
    cpu_ms: float


Turn = Callable[[Sequence[Question]], Cost]


class Filter(NamedTuple):
    """One condition, as the arguments of `recall` and as LanceDB's SQL."""

    arguments: dict[str, Any]
    sql: str


def _many_customers(customer: int) -> Filter:
    """From a quarter to three quarters of them."""
    end = CUSTOMER_COUNT // 4 + customer // 2
    return Filter({"where": {"customer": {"$lt": end}}}, f"customer < {end}")


def _one_tag(customer: int) -> Filter:
    tag = f"t{customer % TAG_COUNT}"
    return Filter({"tags": [tag]}, f"tag = '{tag}'")


def _valid_now(customer: int) -> Filter:
    now_ms = clocks.read().wall_us // 1_000
    return Filter({"valid_at": "now"}, f"valid_from <= {now_ms} AND valid_until > {now_ms}")


RECALLS: Final[dict[str, Callable[[int], Filter]]] = {
    "recall": lambda customer: Filter({}, ""),
    "customer_recall": lambda customer: Filter(
        {"where": {"customer": customer}}, f"customer = {customer}"
    ),
    "tag_recall": _one_tag,
    "broad_recall": _many_customers,
    "valid_now": _valid_now,
}
"""The recalls that LanceDB answers too. A question's customer decides its filter."""


@dataclass(frozen=True, slots=True)
class LargeStoreReport:
    """The figures of `hive`, and of `baseline` and `lancedb` if they took part."""

    systems: Mapping[str, Figures]
    python_calls: Counts = field(default_factory=dict)

    @property
    def missed(self) -> list[str]:
        """The figures that miss a required goal."""
        own = self.systems["hive"]
        missed = [name for name in own if "slowest_read" in name and own[name] > READ_GOAL_S]
        if own.get("exact_overlap", 1) < OVERLAP_GOAL:
            missed.append("exact_overlap")
        if baseline := self.systems.get("baseline"):
            missed += [
                name for name in BASELINE_FIGURES if own[name] > BASELINE_GOAL * baseline[name]
            ]
        return missed

    @property
    def lancedb_ratios(self) -> Figures:
        """hive's CPU time for each recall, divided by LanceDB's."""
        peer = self.systems.get("lancedb", {})
        names = [name for name in peer if name.endswith("_cpu_ms")]
        return {name: self.systems["hive"][name] / peer[name] for name in names}

    @property
    def goal_met(self) -> bool:
        return not self.missed

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "lancedb_ratios": self.lancedb_ratios, "goal_met": self.goal_met}

    def text(self) -> str:
        """The report as a table."""
        lines = [f"{'':30}" + "".join(f"{system:>14}" for system in self.systems)]
        for name in self.systems["hive"]:
            values = [figures.get(name) for figures in self.systems.values()]
            cells = [f"{'-':>14}" if value is None else f"{value:14,.2f}" for value in values]
            lines.append(f"{name:30}{''.join(cells)}{'  MISSED' if name in self.missed else ''}")
        for name, ratio in self.lancedb_ratios.items():
            verdict = "reached" if ratio <= LANCEDB_TARGET else "not reached"
            lines.append(f"{name}: {ratio:.2f} of LanceDB; target {LANCEDB_TARGET}, {verdict}")
        return "\n".join(lines + call_lines(self.python_calls))


def measure_large(
    file: Path | None,
    count: int,
    query_count: int,
    keep: Path | None,
    baseline: Path | None = None,
    *,
    calls_only: bool = False,
) -> LargeStoreReport:
    """The systems take turns, so that all see the same machine load.

    Restarts, routine jobs and the bulk write are too long for turns, so only hive's are measured.
    """
    if file is None:
        raise ConfigError("--keep needs --texts", hint="name a file with one text on each line")
    texts = read_texts(file, count)
    questions = draw_questions(texts[:count], SAMPLE_COUNT + query_count)
    with ExitStack() as stack:
        folder = keep or Path(
            stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-"))
        )
        stores = {}
        for name, program in programs(baseline).items():
            stores[name] = stack.enter_context(closing(SharedStore(folder / name, program, texts)))
            stores[name].fill(count, is_replicated=not calls_only)
        systems: dict[str, Figures] = {
            name: {"memories_count": store.count} for name, store in stores.items()
        }
        if not calls_only:
            if baseline:  # or its memory would include what filling has left
                _restart(stores["baseline"], questions[0][0])
                stores["baseline"].await_indexes(stores["baseline"].node)
            systems["hive"] |= _restarts(stores["hive"], questions[0][0])
        chosen: dict[str, Chosen] = {name: {} for name in stores}
        callers = {name: _node_calls(store, chosen[name]) for name, store in stores.items()}
        if peer := stack.enter_context(search_peer(LANCEDB_CUSTOMERS, str(folder / "lancedb"))):
            callers["lancedb"] = _lancedb_calls(peer, texts[:count], questions)
            overlaps = [peer.call("exact_overlap", text) for text, _ in questions[:SAMPLE_COUNT]]
            systems["lancedb"] = {
                "memories_count": peer.call("count"),
                "exact_overlap": fmean(overlaps),
            }
        with ExitStack() as writing:
            for store in () if calls_only else stores.values():
                writing.enter_context(_writing_partner(store))
            for call in callers["hive"]:
                for name, figures in _in_turns(callers, call, questions).items():
                    systems[name] |= figures
            for name, store in stores.items():
                systems[name]["private_mb"] = heap_bytes(store.node.pid) / 1e6
            overlaps = [_overlap(stores["hive"], text) for text, _ in questions[:EXACT_COUNT]]
            systems["hive"]["exact_overlap"] = fmean(overlaps)
        counts: Counts = {}
        if baseline:
            systems["hive"] |= _agreements(chosen["hive"], chosen["baseline"])
            by_program = {name: _count_calls(store, questions) for name, store in stores.items()}
            counts = by_operation(by_program)
            stores["baseline"].close()
        if not calls_only:
            with _writing_partner(stores["hive"]):
                systems["hive"] |= _routine_jobs(stores["hive"])
            systems["hive"] |= _bulk(stores["hive"])
    return LargeStoreReport(systems, counts)


def read_texts(file: Path, count_min: int) -> list[str]:
    """The lines of a Unicode file that are not blank."""
    try:
        lines = decode_text(file.read_bytes()).splitlines()
    except (OSError, UnicodeError) as error:
        raise ConfigError(f"cannot read {file}: {error}", hint="name a UTF-8 file") from None
    texts = list(filter(None, map(str.strip, lines)))
    if len(texts) < count_min:
        raise ConfigError(
            f"{file} has {len(texts):,} texts, but {count_min:,} are needed",
            hint="add lines, or lower memories_count",
        )
    return texts


def draw_questions(texts: Sequence[str], count: int, seed: bytes = b"bench") -> list[Question]:
    """Up to six words of a random text, without its first."""
    stream = Stream(seed, "large store")
    drawn = [texts[stream.below(len(texts))] for _ in range(count)]
    customer_count = min(CUSTOMER_COUNT, len(texts))
    return [(" ".join(text.split()[1:7]) or text, stream.below(customer_count)) for text in drawn]


def _long_prompt(texts: Sequence[str], seed: str) -> str:
    questions = draw_questions(texts, SENTENCE_COUNT, seed.encode())
    return " ".join(f"{text.capitalize()}." for text, _ in questions)


def _agreements(own: Chosen, baseline: Chosen) -> Figures:
    """The share of the prompts for which both programs chose the same memories."""
    return {
        f"{name}_agreement": fmean(map(eq, own[name], baseline[name], strict=False)) for name in own
    }


def _writing_partner(store: SharedStore) -> AbstractContextManager[object]:
    stream = Stream(b"bench", "partner")
    written: list[str] = []

    def write_and_forget(partner: Client) -> None:
        text = store.texts[stream.below(len(store.texts))]
        written.append(partner.remember(text, namespace=COMMONS)["id"])
        if len(written) > 2:
            partner.forget([written.pop(0)])

    return repeating(store.partner, write_and_forget, 1)


def _restarts(store: SharedStore, question: str) -> Figures:
    rounds = [_restart(store, question) for _ in range(RESTART_COUNT)]
    store.await_indexes(store.node)
    return {figure: median(found[figure] for found in rounds) for figure in rounds[0]}


def _restart(store: SharedStore, question: str) -> Figures:
    store.stop(store.node)
    started = time.perf_counter()
    store.start(store.node)
    store.node.call("recall", text="pump", prefix="acme")
    private_s = time.perf_counter() - started
    store.node.call("recall", text=question)
    return {
        "restart_private_recall_s": private_s,
        "restart_shared_recall_s": time.perf_counter() - started,
        "restart_cpu_s": cpu_s(store.node.pid),
    }


def _node_calls(store: SharedStore, chosen: Chosen) -> dict[str, Turn]:
    def turn(ask: Callable[[str, dict[str, Any]], object], questions: Sequence[Question]) -> Cost:
        before_s = cpu_s(store.node.pid)
        times_ms = []
        for text, customer in questions:
            started = time.perf_counter()
            ask(text, {"customer": customer})
            times_ms.append(1_000 * (time.perf_counter() - started))
        return Cost(times_ms, 1_000 * (cpu_s(store.node.pid) - before_s))

    def context(name: str, prompt: str) -> None:
        memories = call("context", prompt=prompt)["memories"]
        chosen.setdefault(name, []).append({memory["text"] for memory in memories})

    def recall(name: str, text: str, where: dict[str, Any]) -> None:
        call("recall", text=text, **RECALLS[name](where["customer"]).arguments)

    call = store.node.call
    calls: dict[str, Callable[[str, dict[str, Any]], object]] = {
        **{name: partial(recall, name) for name in RECALLS},
        "context": lambda text, where: context("context", text),
        "long_context": lambda text, where: context(
            "long_context", _long_prompt(store.texts, text)
        ),
        "search": lambda text, where: call("search", text=text),
        "page": lambda text, where: call("list"),
        "customer_page": lambda text, where: call("list", where=where),
        "once": lambda text, where: call("remember", text=text, namespace=COMMONS, once=True),
        "status": lambda text, where: call("status"),
    }
    return {name: partial(turn, ask) for name, ask in calls.items()}


def _count_calls(store: SharedStore, questions: Sequence[Question]) -> dict[str, int]:
    """Restarts the node to count the Python calls of each kind of call, and again without that."""

    def restart(program: Sequence[str]) -> None:
        store.stop(store.node)
        store.start(store.node, program)
        store.await_indexes(store.node)

    def ask(turn: Turn, number: int) -> None:
        turn([questions[number % len(questions)]])

    counts = {}
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        counter = CallCounter(store.program, Path(folder, "calls"))
        restart(counter.program)
        for call, turn in _node_calls(store, {}).items():
            (counts[call],) = calls_per_round([counter], partial(ask, turn))
        restart(store.program)
    return counts


def _lancedb_calls(
    peer: SearchPeer, texts: Sequence[str], questions: Sequence[Question]
) -> dict[str, Turn]:
    """Completes the table, and asks every question once, so that its indexes are loaded."""

    def turn(name: str, asked: Sequence[Question]) -> Cost:
        answers = [
            peer.call_each("recall", [(text, RECALLS[name](customer).sql)])
            for text, customer in asked
        ]
        times_ms = [answer.wall_ms for answer in answers]
        return Cost(times_ms, sum(answer.cpu_ms for answer in answers))

    for numbers in batched(range(peer.call("count"), len(texts)), BATCH_COUNT):
        customers = [number % CUSTOMER_COUNT for number in numbers]
        tags = [f"t{number % TAG_COUNT}" for number in numbers]
        peer.call("add", [texts[number] for number in numbers], customers, tags)
    peer.call("update_indexes")
    turn("recall", questions)
    return {name: partial(turn, name) for name in RECALLS}


def _in_turns(
    callers: Mapping[str, Mapping[str, Turn]], call: str, questions: Sequence[Question]
) -> dict[str, Figures]:
    """The first turn is a warm-up. Only the recalls and `context` get all questions."""
    warm_up = questions[:SAMPLE_COUNT]
    measured = questions[SAMPLE_COUNT:]
    if call in (*RECALLS, "context"):
        turns = [warm_up, *batched(measured, TURN_COUNT)]
    else:
        turns = [warm_up[:1], *batched(measured[:SAMPLE_COUNT], 1)]
    costs: dict[str, list[Cost]] = {name: [] for name, calls in callers.items() if call in calls}
    for asked in turns:
        for name, own in costs.items():
            own.append(callers[name][call](asked))
    systems = {}
    for name, (_, *timed) in costs.items():
        times_ms = [time_ms for cost in timed for time_ms in cost.times_ms]
        cpu_ms = sum(cost.cpu_ms for cost in timed) / len(times_ms)
        systems[name] = {f"{call}_p50_ms": median(times_ms), f"{call}_cpu_ms": cpu_ms}
    return systems


def _overlap(store: SharedStore, text: str) -> float:
    found = {hit["id"] for hit in store.node.call("recall", text=text)["hits"]}
    exact = store.node.call("recall", text=text, exact=True)["hits"]
    return fmean([hit["id"] in found for hit in exact] or [1])


def _private_recall(client: Client) -> None:
    client.recall("pump", prefix="acme")


def _routine_jobs(store: SharedStore) -> Figures:
    node = store.node
    secret = node.call("remember", text="The gate code is 4711", key="gate", namespace=COMMONS)
    node.call("recall", text="gate code")
    node.call("forget", ids=[secret["id"]])
    figures = {}
    with tempfile.TemporaryDirectory(dir=store.folder) as folder:
        for name, command in {"erasure": ["compact"], "backup": ["backup", f"{folder}/b"]}.items():
            started = time.perf_counter()
            with repeating(node, _private_recall, 0.25) as times_s:
                store.command(node, *command)
            figures[f"{name}_s"] = time.perf_counter() - started
            figures[f"{name}_slowest_read_s"] = max(times_s)
    return figures


def _bulk(store: SharedStore) -> Figures:
    """Each figure covers a whole process, so that work which is left for its stop counts too."""
    node = store.node
    partner = store.partner
    store.await_replicas()
    for member in (partner, node):
        store.command(member, "compact")  # or the next start would finish the erasures
        store.stop(member)
    count = max(1, store.count // BULK_DIVISOR)
    store.start(node)
    store.await_indexes(node)
    before_s = cpu_s(node.pid)
    with repeating(node, _private_recall, 1) as times_s:
        store.write(node, store.count + count)
        node.call("search", text="pump")
    store.await_indexes(node)
    figures = {
        "bulk_count": count,
        "bulk_per_cpu_s": count / (cpu_s(node.pid) - before_s),
        "bulk_longest_recall_s": max(times_s),
        "bulk_written_mb": store.stop(node) / 1e6,
    }
    store.start(node)
    store.start(partner)
    store.await_replicas()
    store.await_indexes(partner)
    return figures | {"catch_up_written_mb": store.stop(partner) / 1e6}
