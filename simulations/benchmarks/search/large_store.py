"""Calls and routine jobs in a large shared namespace. `hive bench latency` has the method."""

from __future__ import annotations

import json
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import fmean, median
from typing import Any, Final

from hive.client.client import Client
from hive.errors import ConfigError
from hive.testbed.federation import COMMONS
from hive.wire.randomness import Stream

from ..fixtures.program import cpu_s, heap_bytes, programs
from ..fixtures.search_peers import CUSTOMER_COUNT, LANCEDB_CUSTOMERS, search_peer
from ..fixtures.shared_store import BATCH_COUNT, SharedStore, repeating

OTHER_CALL_COUNT: Final = 20
EXACT_COUNT: Final = 50
BULK_DIVISOR: Final = 10
"""The bulk write adds this fraction of the memories."""
OVERLAP_GOAL: Final = 0.97
READ_GOAL_S: Final = 1.0
RATIO_GOALS: Final = {
    "recall_cpu_ms": 1 / 4,
    "customer_recall_cpu_ms": 1 / 5,
    "private_mb": 1 / 3,
    "restart_shared_recall_s": 1 / 3,
    "bulk_written_mb": 1 / 5,
    "catch_up_written_mb": 1 / 5,
}
"""The largest ratios to release 0.8, at a million memories."""

Figures = dict[str, float]
Question = tuple[str, int]
"""A text and a customer."""


@dataclass(frozen=True, slots=True)
class LargeStoreReport:
    """The figures of `hive`, and of `baseline` and `lancedb` if they took part."""

    systems: Mapping[str, Figures]

    @property
    def missed(self) -> list[str]:
        """The figures that miss a required goal."""
        own = self.systems["hive"]
        missed = [name for name in own if "slowest_read" in name and own[name] > READ_GOAL_S]
        if own["exact_overlap"] < OVERLAP_GOAL:
            missed.append("exact_overlap")
        if baseline := self.systems.get("baseline"):
            missed += [
                name for name, goal in RATIO_GOALS.items() if own[name] > goal * baseline[name]
            ]
        return missed

    @property
    def goal_met(self) -> bool:
        return not self.missed

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The report as a table."""
        lines = [f"{'':30}" + "".join(f"{system:>14}" for system in self.systems)]
        for name in self.systems["hive"]:
            values = [figures.get(name) for figures in self.systems.values()]
            cells = [f"{'-':>14}" if value is None else f"{value:14,.2f}" for value in values]
            lines.append(f"{name:30}{''.join(cells)}{'  MISSED' if name in self.missed else ''}")
        return "\n".join(lines)


def measure_large(
    file: Path | None, count: int, query_count: int, keep: Path | None, baseline: Path | None = None
) -> LargeStoreReport:
    """Measures one system after the other."""
    if file is None:
        raise ConfigError("--keep needs --texts", hint="name a file with one text on each line")
    texts = read_texts(file, count)
    questions = draw_questions(texts[:count], query_count)
    systems = {}
    with ExitStack() as stack:
        folder = keep or Path(
            stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-"))
        )
        for name, program in programs(baseline).items():
            with closing(SharedStore(folder / name, program, texts)) as store:
                store.fill(count)
                systems[name] = _measure_node(store, questions)
        if figures := measure_lancedb(folder / "lancedb", texts[:count], questions):
            systems["lancedb"] = figures
    return LargeStoreReport(systems)


def read_texts(file: Path, count_min: int) -> list[str]:
    """The lines of a Unicode file that are not blank."""
    try:
        content = file.read_bytes()
        lines = content.decode(json.detect_encoding(content)).splitlines()
    except (OSError, UnicodeError) as error:
        raise ConfigError(f"cannot read {file}: {error}", hint="name a UTF-8 file") from None
    texts = list(filter(None, map(str.strip, lines)))
    if len(texts) < count_min:
        raise ConfigError(
            f"{file} has {len(texts):,} texts, but {count_min:,} are needed",
            hint="add lines, or lower memories_count",
        )
    return texts


def draw_questions(texts: Sequence[str], count: int) -> list[Question]:
    """Up to six words of a random text, without its first."""
    stream = Stream(b"bench", "large store")
    drawn = [texts[stream.below(len(texts))] for _ in range(count)]
    customer_count = min(CUSTOMER_COUNT, len(texts))
    return [(" ".join(text.split()[1:7]) or text, stream.below(customer_count)) for text in drawn]


def _measure_node(store: SharedStore, questions: Sequence[Question]) -> Figures:
    stream = Stream(b"bench", "partner")
    written: list[str] = []

    def write_and_forget(partner: Client) -> None:
        text = store.texts[stream.below(len(store.texts))]
        written.append(partner.remember(text, namespace=COMMONS)["id"])
        if len(written) > 2:
            partner.forget([written.pop(0)])

    figures: Figures = {"memories_count": store.count}
    figures |= _restart(store, questions[0][0])
    store.await_indexes()
    with repeating(store.partner, write_and_forget, 1):
        figures |= _calls(store, questions)
        figures["private_mb"] = heap_bytes(store.node.pid) / 1e6
        overlaps = [_overlap(store, text) for text, _ in questions[:EXACT_COUNT]]
        figures["exact_overlap"] = fmean(overlaps)
        figures |= _routine_jobs(store)
    return figures | _bulk(store)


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


def _calls(store: SharedStore, questions: Sequence[Question]) -> Figures:
    call = store.node.call
    calls: dict[str, Callable[[str, dict[str, Any]], object]] = {
        "recall": lambda text, where: call("recall", text=text),
        "customer_recall": lambda text, where: call("recall", text=text, where=where),
        "page": lambda text, where: call("list"),
        "customer_page": lambda text, where: call("list", where=where),
        "once": lambda text, where: call("remember", text=text, namespace=COMMONS, once=True),
        "status": lambda text, where: call("status"),
    }
    figures = {}
    for name, ask in calls.items():
        ask("a first call", {"customer": 0})
        before_s = cpu_s(store.node.pid)
        times_s = []
        for text, customer in questions if "recall" in name else questions[-OTHER_CALL_COUNT:]:
            started = time.perf_counter()
            ask(text, {"customer": customer})
            times_s.append(time.perf_counter() - started)
        figures[f"{name}_p50_ms"] = 1_000 * median(times_s)
        figures[f"{name}_cpu_ms"] = 1_000 * (cpu_s(store.node.pid) - before_s) / len(times_s)
    return figures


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
    store.await_indexes()
    before_s = cpu_s(node.pid)
    with repeating(node, _private_recall, 1) as times_s:
        store.write(node, store.count + count)
        node.call("search", text="pump")
    store.await_indexes()
    figures = {
        "bulk_count": count,
        "bulk_per_cpu_s": count / (cpu_s(node.pid) - before_s),
        "bulk_longest_recall_s": max(times_s),
        "bulk_written_mb": store.stop(node) / 1e6,
    }
    store.start(node)
    store.start(partner)
    store.await_replicas()
    partner.call("kg_links")
    return figures | {"catch_up_written_mb": store.stop(partner) / 1e6}


def measure_lancedb(folder: Path, texts: Sequence[str], questions: Sequence[Question]) -> Figures:
    """Continues the table in `folder`. Returns nothing unless LanceDB is installed."""
    with search_peer(LANCEDB_CUSTOMERS, str(folder)) as peer:
        if peer is None:
            return {}
        for first in range(peer.count(), len(texts), BATCH_COUNT):
            peer.add(texts[first : first + BATCH_COUNT])
        peer.update_indexes()
        figures: Figures = {"memories_count": peer.count()}
        for name, is_filtered in (("recall", False), ("customer_recall", True)):
            answers = [
                peer.query(text, customer if is_filtered else None)
                for text, customer in (*questions, *questions)
            ][len(questions) :]  # the first round loads its indexes
            figures[f"{name}_p50_ms"] = median(answer.wall_ms for answer in answers)
            figures[f"{name}_cpu_ms"] = fmean(answer.cpu_ms for answer in answers)
        return figures
