"""What its past costs a store: `hive bench storage --set ended_count=100000`.

Two homes have the same live memories. In the aged one, each live memory was written in one batch
with ten that have ended since: four expired, and six were forgotten. Of those six, one in ten had
been updated, and one in a hundred had a forget of its own. Both homes are then compacted.

    calls   the node's CPU time for each call, as the median of rounds that alternate between homes.
            An import includes its command. A start ends with the answer to the first recall
    bytes   the difference between the homes' files, divided by the number of ended memories
    memory  the node's anonymous resident memory after a tenth of `call_count` mixed calls, and
            after all of them. The calls leave the number of live memories as it is
"""

from __future__ import annotations

import resource
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass
from itertools import count, islice
from pathlib import Path
from pydoc_data.topics import topics
from statistics import median
from typing import Final, NamedTuple

from hive.client.client import Client, connect
from hive.node.home import initialise
from hive.wire.randomness import Stream

from ..fixtures.homes import running
from ..fixtures.program import THIS_VERSION, cpu_s, heap_bytes, is_idle, run

RATIO_GOAL: Final = 1.5
BYTES_GOAL: Final = 250
MEMORY_GOAL: Final = 1.1
ENDED_PER_LIVE: Final = 10
EXPIRED_PER_LIVE: Final = 4
WORD_COUNT: Final = 20
ROUND_COUNT: Final = 5
CALLS_PER_ROUND: Final = 10
_LIVE_PER_BATCH: Final = 100
_SEED: Final = bytes(32)
_FOLDERS: Final = ("store", "graph", "imports", "recall")
_WORDS: Final = [word for word in " ".join(topics.values()).split() if word.isalpha()]


@dataclass(frozen=True, slots=True)
class CallCost:
    name: str
    new_ms: float
    aged_ms: float

    @property
    def ratio(self) -> float:
        return self.aged_ms / self.new_ms


@dataclass(frozen=True, slots=True)
class AgedReport:
    """`kept_bytes` is for each ended memory, by folder. `heap_bytes` is empty without calls."""

    live_count: int
    ended_count: int
    calls: tuple[CallCost, ...]
    kept_bytes: dict[str, float]
    call_count: int
    heap_bytes: tuple[int, ...]

    @property
    def goal_met(self) -> bool:
        is_steady = not self.heap_bytes or self.heap_bytes[1] <= MEMORY_GOAL * self.heap_bytes[0]
        is_fast = all(call.ratio <= RATIO_GOAL for call in self.calls)
        return is_steady and is_fast and sum(self.kept_bytes.values()) <= BYTES_GOAL

    def as_dict(self) -> dict[str, object]:
        return {**asdict(self), "calls": [{**asdict(x), "ratio": x.ratio} for x in self.calls]}

    def text(self) -> str:
        kept = ", ".join(f"{name} {size:.0f}" for name, size in self.kept_bytes.items())
        lines = [
            f"{self.live_count:,} live memories, new and after {self.ended_count:,} have ended",
            *(
                f"{call.name:12}{call.new_ms:9.2f} ms{call.aged_ms:9.2f} ms{call.ratio:6.2f} x"
                f"  goal {RATIO_GOAL}"
                for call in self.calls
            ),
            f"bytes for each ended memory: {kept}  goal {BYTES_GOAL} in all",
        ]
        if self.heap_bytes:
            early, late = (size / (1 << 20) for size in self.heap_bytes)
            lines.append(
                f"private memory: {early:.1f} MiB, and {late:.1f} MiB after {self.call_count:,} "
                f"calls  goal {MEMORY_GOAL} x"
            )
        return "\n".join(lines)


class _Node(NamedTuple):
    home: Path
    pid: int
    client: Client


def measure_aged(ended_count: int, call_count: int) -> AgedReport:
    """Fills both homes in a temporary directory, which takes minutes for 100,000 memories."""
    live_count = max(1, ended_count // ENDED_PER_LIVE)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        homes = Path(folder, "new"), Path(folder, "aged")
        ids = [_fill(home, live_count, is_aged=home.name == "aged") for home in homes]
        kept_bytes = {
            name: (_bytes_in(homes[1] / name) - _bytes_in(homes[0] / name))
            / (live_count * ENDED_PER_LIVE)
            for name in _FOLDERS
        }
        calls = (_start_cost(homes), *_call_costs(homes, ids))
        shutil.rmtree(homes[1])
        heap = _heap_bytes(homes[0], call_count) if call_count else ()
    return AgedReport(live_count, live_count * ENDED_PER_LIVE, calls, kept_bytes, call_count, heap)


def _texts(name: str) -> Iterator[str]:
    stream = Stream(_SEED, name)
    while True:
        yield " ".join(_WORDS[stream.below(len(_WORDS))] for _ in range(WORD_COUNT))


@contextmanager
def _started(home: Path) -> Iterator[_Node]:
    with running(home) as pid, connect(home, opens_store=False) as client:
        yield _Node(home, pid, client)


def _fill(home: Path, live_count: int, *, is_aged: bool) -> list[str]:
    """Returns the ids of the live memories."""
    initialise(home, listen="127.0.0.1:0")
    live_texts, other_texts = _texts("live"), _texts("ended")
    ids: list[str] = []
    with connect(home) as client:
        while texts := list(islice(live_texts, min(_LIVE_PER_BATCH, live_count - len(ids)))):
            if is_aged:
                ids += _write_among_ended(client, texts, other_texts)
            else:
                ids += client.remember_many([{"text": text} for text in texts])
        client.recall("the index is up to date")
    run(THIS_VERSION, home, "compact")
    with connect(home) as client:
        client.recall("the index is up to date")
        client.call("compact")
    return ids


def _write_among_ended(client: Client, live: Sequence[str], others: Iterator[str]) -> list[str]:
    items: list[dict[str, object]] = []
    for text in live:
        items.append({"text": text})
        items += ({"text": x, "ttl_s": 1} for x in islice(others, EXPIRED_PER_LIVE))
        items += ({"text": x} for x in islice(others, ENDED_PER_LIVE - EXPIRED_PER_LIVE))
    ids = client.remember_many(items)
    step = 1 + ENDED_PER_LIVE
    forgotten = [id for at, id in enumerate(ids) if at % step > EXPIRED_PER_LIVE]
    for id in forgotten[::10]:
        client.update(id, text=next(others))
    alone = forgotten[1::100]
    for id in alone:
        client.forget([id])
    client.forget([id for id in forgotten if id not in alone])
    return ids[::step]


def _bytes_in(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def _start_cost(homes: Sequence[Path]) -> CallCost:
    def start_ms(home: Path) -> float:
        with _started(home) as node:
            node.client.recall("the first question")
            return cpu_s(node.pid) * 1_000

    rounds = [[start_ms(home) for home in homes] for _ in range(ROUND_COUNT)]
    return CallCost("start", *map(median, zip(*rounds, strict=True)))


def _call_costs(homes: Sequence[Path], ids: Sequence[Sequence[str]]) -> Iterator[CallCost]:
    with ExitStack() as stack:
        nodes = [stack.enter_context(_started(home)) for home in homes]
        calls = [_everyday_calls(node, own) for node, own in zip(nodes, ids, strict=True)]
        for node in nodes:
            node.client.recall("the index is loaded")
            while not is_idle(node.pid):
                pass
        for name in calls[0]:
            call_count = 1 if name == "import" else CALLS_PER_ROUND
            pairs = [(node.pid, own[name]) for node, own in zip(nodes, calls, strict=True)]
            rounds = [[_cpu_ms(*pair, call_count) for pair in pairs] for _ in range(ROUND_COUNT)]
            yield CallCost(name, *map(median, zip(*rounds, strict=True)))


def _everyday_calls(node: _Node, ids: Sequence[str]) -> dict[str, Callable[[], object]]:
    """A forget takes one of the memories that `remember` has added."""
    client, texts, numbers = node.client, _texts("calls"), count()
    stream = Stream(_SEED, "ids")
    added: list[str] = []

    def import_line() -> None:
        file = node.home.with_name(f"{node.home.name}-{next(numbers)}.txt")
        file.write_text(next(texts), encoding="utf-8")
        run(THIS_VERSION, node.home, "import", str(file))

    return {
        "get": lambda: client.get(ids[stream.below(len(ids))]),
        "list": client.list,
        "recall": lambda: client.recall(" ".join(next(texts).split()[:5])),
        "context": lambda: client.call("context"),
        "remember": lambda: added.append(client.remember(next(texts))["id"]),
        "update": lambda: client.update(ids[stream.below(len(ids))], text=next(texts)),
        "forget": lambda: client.forget([added.pop()]),
        "import": import_line,
    }


def _cpu_ms(pid: int, call: Callable[[], object], call_count: int) -> float:
    """Of the node, and of the commands that the calls run."""

    def used_s() -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return cpu_s(pid) + commands.ru_utime + commands.ru_stime

    before_s = used_s()
    for _ in range(call_count):
        call()
    return (used_s() - before_s) * 1_000 / call_count


def _heap_bytes(home: Path, call_count: int) -> tuple[int, int]:
    def after(calls: Iterator[object], more_count: int) -> int:
        for _ in islice(calls, more_count):
            pass
        return heap_bytes(node.pid)

    with _started(home) as node:
        calls = _mixed_calls(node.client)
        return after(calls, call_count // 10), after(calls, call_count - call_count // 10)


def _mixed_calls(client: Client) -> Iterator[object]:
    """Makes one call for each item. Every memory, claim and token that it adds ends soon."""
    texts = _texts("mixed")
    for number in count():
        ids = []
        for turn in range(10):
            yield client.remember(next(texts), ttl_s=1)
            yield (written := client.remember(next(texts), key=f"key {number} {turn}"))
            yield client.get(written["id"])
            yield client.get(key=f"key {number} {turn}")
            yield (claim := client.call("claim", name=f"task {number} {turn}"))
            yield client.call("claim_release", name=claim["name"], fence=claim["fence"])
            ids.append(written["id"])
        yield client.recall(" ".join(next(texts).split()[:5]))
        yield client.list(count=10)
        yield client.call("context")
        yield client.update(ids[0], text=next(texts))
        yield client.call("token_create", expires_in_s=1)
        yield client.forget(ids)
