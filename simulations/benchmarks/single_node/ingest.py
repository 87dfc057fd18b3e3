"""The cost of admitting a delta: every step of ingress, and the store.

Whole peers receive real `Deltas` messages from 20 authors at 4 nodes. A receipt covers up to 64
deltas, as under load. Before and after each run, libsodium's raw rate of verifying signatures is
measured as a baseline.

Rates are per CPU second of all threads of the process. The exception is the row for two verifying
threads, which compares their wall time with that of one thread.

The goals are stated for a machine that verifies `REFERENCE_VERIFIES` signatures a second, and are
scaled to the measured baseline.
"""

from __future__ import annotations

import gc
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from statistics import median
from time import perf_counter, process_time
from typing import Any, Final

from hive.batches import batched
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.joined import Joined, join
from hive.memory.proofs.fork import fork_proof
from hive.protocol.commands import Author
from hive.protocol.ingress.outcomes import DeltaRefused, Output
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.machine import Ticked
from hive.testbed.calibration import fdatasyncs_per_second, verifies_per_second
from hive.wire.codec import encode
from hive.wire.ids import ZERO_DIGEST, DeltaId, Inception, PeerId

from ..fixtures.federation import NAMESPACE, BenchFederation, DeltaWriter, memory, staffed
from ..fixtures.stored_peer import StoredPeer, frames, now

REFERENCE_VERIFIES: Final = 17_500
AGENTS, NODES, TOGETHER = 20, 4, 64
WRITERS: Final = 64
"""Agents that write concurrently at one node, so that their writes can share commits."""

SENDER: Final = PeerId(b"the sender's peer id")

NO_GOAL: Final = 0.0
BATCHED, THREADS = 4.0, 1.5
DUPLICATE: Final = 40.0
GOSSIP_SINGLE: Final = 5_000 / REFERENCE_VERIFIES
GOSSIP_BATCHED: Final = 30_000 / REFERENCE_VERIFIES


@dataclass(frozen=True, slots=True)
class Row:
    """A rate and its baseline, measured together. Both are medians over the rounds."""

    name: str
    per_second: float
    limit_per_second: float
    ratio: float
    goal: float

    @property
    def goal_met(self) -> bool:
        """Whether the ratio reaches the goal."""
        return self.ratio >= self.goal


@dataclass(frozen=True, slots=True)
class IngestReport:
    """What `hive bench ingest` prints."""

    deltas_count: int
    rounds_count: int
    fdatasyncs_per_second: float
    rows: tuple[Row, ...]

    @property
    def goal_met(self) -> bool:
        """Whether every row meets its goal."""
        return all(row.goal_met for row in self.rows)

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        rows = [{**asdict(row), "goal_met": row.goal_met} for row in self.rows]
        return {**asdict(self), "rows": rows, "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures as a text table."""
        return "\n".join(
            [
                f"ingest of {self.deltas_count} deltas, medians of {self.rounds_count} rounds; "
                f"bare fdatasync {self.fdatasyncs_per_second:.0f}/s",
                f"{'':34}{'per s':>10}{'us each':>9}{'limit/s':>9}{'ratio':>8}  goal",
                *map(_line, self.rows),
                f"goals: {'met' if self.goal_met else 'missed'}",
            ]
        )


def _line(row: Row) -> str:
    verdict = f"  >= {row.goal:.2f} {'met' if row.goal_met else 'missed'}" if row.goal else ""
    return (
        f"{row.name:34}{row.per_second:10.0f}{1e6 / row.per_second:9.1f}"
        f"{row.limit_per_second:9.0f}{row.ratio:8.2f}{verdict}"
    )


Round = Callable[[], tuple[float, float]]
"""The rate of one run, and of its baseline."""


def measure(deltas_count: int = 12_800, rounds_count: int = 5) -> IngestReport:
    """Measures in temporary directories, which takes about two minutes by default."""
    single, batched = _Parcel(deltas_count, 1), _Parcel(deltas_count, TOGETHER)
    rounds: list[tuple[str, float, Round]] = [
        ("single-signed, steps 0-13, stored", NO_GOAL, partial(_ingest, single)),
        (f"one signature for {TOGETHER}", BATCHED, partial(_ingest, batched)),
        ("two verify threads, against none", THREADS, partial(_threads, single)),
        ("duplicates in runs, step 4", DUPLICATE, partial(_duplicates, batched, True)),
        ("duplicates alone, step 4", DUPLICATE, partial(_duplicates, batched, False)),
        *((f"run refused in step {n}", NO_GOAL, partial(_refuse_runs, single, n)) for n in RUNS),
        *((f"refused in step {n}", NO_GOAL, partial(_refuse, single, n)) for n in REFUSED_STEPS),
        ("two peers, each signed alone", GOSSIP_SINGLE, partial(_gossip, deltas_count // 4, 1)),
        ("two peers, 64 to a signature", GOSSIP_BATCHED, partial(_gossip, deltas_count, TOGETHER)),
    ]
    with _scratch() as directory:
        syncs = fdatasyncs_per_second(directory)
    rows = tuple(_row(name, goal, act, rounds_count) for name, goal, act in rounds)
    return IngestReport(deltas_count, rounds_count, syncs, rows)


def _row(name: str, goal: float, act: Round, rounds_count: int) -> Row:
    runs = [act() for _ in range(rounds_count)]
    rate, limit = (median(run[side] for run in runs) for side in (0, 1))
    return Row(name, rate, limit, median(rate / limit for rate, limit in runs), goal)


def _beside_verify(act: Callable[[], object], count: int) -> tuple[float, float]:
    """The rate of `count` operations, and libsodium's rate just before and after them."""
    gc.collect()
    before = verifies_per_second()
    begin = process_time()
    act()
    spent = process_time() - begin
    return count / spent, (before + verifies_per_second()) / 2


class _Parcel:
    """Deltas of many authors, in alternating groups of 64, as they arrive from several peers."""

    def __init__(self, count: int, together: int) -> None:
        self.realm, scribes = staffed(AGENTS, NODES)
        self.realm.node("receiver")
        each = max(1, count // len(scribes))
        logs = [list(scribe.write_runs(each, together)) for scribe in scribes]
        self.runs = [run for several in zip(*logs, strict=True) for run in several]
        self.count = sum(run.count for run in self.runs)
        self.frames = frames([run.envelope for run in self.runs], 1)
        self.envelopes = [delta.to_bytes() for run in self.runs for delta in run.deltas]


def _ingest(parcel: _Parcel) -> tuple[float, float]:
    with _receiver(parcel.realm) as station:
        return _beside_verify(lambda: _take(station, parcel.frames), parcel.count)


def _take(station: StoredPeer, payloads: Sequence[bytes]) -> None:
    for payload in payloads:
        station.frame(SENDER, payload)
    station.settle()
    if station.refused:
        raise AssertionError(f"refused: {station.refused[0]}")


def _threads(parcel: _Parcel) -> tuple[float, float]:
    """Rates in wall time with two verifying threads, and with one thread that does everything."""
    rates = []
    for count in (2, 0):
        with _receiver(parcel.realm, threads=count) as station:
            gc.collect()
            begin = perf_counter()
            _take(station, parcel.frames)
            rates.append(parcel.count / (perf_counter() - begin))
    return rates[0], rates[1]


def _duplicates(parcel: _Parcel, is_joined: bool) -> tuple[float, float]:
    with _receiver(parcel.realm) as station:
        _take(station, parcel.frames)
        if is_joined:
            return _arrive(
                station, [run.envelope for run in parcel.runs], "duplicate", parcel.count
            )
        return _arrive(station, parcel.envelopes, "duplicate", parcel.count)


def _arrive(
    station: StoredPeer, envelopes: Sequence[bytes], code: str, count: int
) -> tuple[float, float]:
    """Measures deltas that ingress refuses, all for the given reason."""
    arrivals = [Arrival(envelope, SENDER) for envelope in envelopes]
    together = TOGETHER * len(envelopes) // count or 1
    flights = list(batched(arrivals, together))
    intake = station.peer.ingress
    outputs: list[list[Output]] = []

    def act() -> None:
        for flight in flights:
            outputs.append(intake.arrive(flight, now()))

    rates = _beside_verify(act, count)
    told = [output for some in outputs for output in some if isinstance(output, DeltaRefused)]
    reasons = {output.refusal.reason.code for output in told}
    told_count = sum(output.count for output in told)
    if reasons != {code} or told_count not in (count, len(envelopes)):
        raise AssertionError(f"{reasons} instead of {code}")
    return rates


# Refusals: for each step of ingress, a change to a delta that makes the step refuse it.


def _refuse(parcel: _Parcel, step: int) -> tuple[float, float]:
    code, spoil = REFUSED_STEPS[step]
    scribe = DeltaWriter(parcel.realm, "agent-0", "node-0")
    deltas = list(scribe.write(max(TOGETHER, len(parcel.envelopes) // 4), 1))
    with _receiver(parcel.realm) as station:
        if step == 8:
            _quarantine(station, parcel.realm, deltas[0])
        return _arrive(station, [spoil(delta) for delta in deltas], code, len(deltas))


def _refuse_runs(parcel: _Parcel, step: int) -> tuple[float, float]:
    """The same for deltas that arrive as a run."""
    code, spoil = RUNS[step]
    scribe = DeltaWriter(parcel.realm, "agent-0", "node-0")
    runs = list(scribe.write_runs(max(TOGETHER, parcel.count // 4), TOGETHER))
    with _receiver(parcel.realm) as station:
        if step == 8:
            _quarantine(station, parcel.realm, runs[0].opening)
        envelopes = [spoil(run) for run in runs]
        return _arrive(station, envelopes, code, sum(run.count for run in runs))


def _saying(run: Joined, **changes: Any) -> bytes:
    """A run in which the fields that its deltas share are changed."""
    said = (run.first_sequence, run.previous, run.columns)
    return join(run.receipt, run.signatures, run.common._replace(**changes), *said).envelope


def _unreceived(run: Joined) -> bytes:
    return replace(run, receipt=None, _envelope=None).envelope


RUNS: Final[dict[int, tuple[str, Callable[[Joined], bytes]]]] = {
    1: ("malformed", lambda run: run.envelope[:-1]),
    3: ("wrong_federation", lambda run: _saying(run, federation=ZERO_DIGEST)),
    5: ("not_covered", lambda run: _saying(run, namespace="elsewhere/notes")),
    6: ("receipt_missing", _unreceived),
    8: ("quarantined", lambda run: run.envelope),
}


def _cut_short(delta: Delta) -> bytes:
    return delta.to_bytes()[:-1]


def _widened(delta: Delta) -> bytes:
    return b"\xdc\x00\x04" + delta.to_bytes()[1:]


def _with_header(delta: Delta, header: Header) -> bytes:
    body = header.to_body()
    return replace(
        delta, id=DeltaId(Header.id_of(body)), header=header, header_bytes=body
    ).to_bytes()


def _of_other_federation(delta: Delta) -> bytes:
    return _with_header(delta, replace(delta.header, federation=ZERO_DIGEST))


def _elsewhere(delta: Delta) -> bytes:
    return _with_header(delta, replace(delta.header, namespace="elsewhere/notes"))


def _without_receipt(delta: Delta) -> bytes:
    return encode((delta.header_bytes, delta.proof.to_plain(), delta.body, b""))


REFUSED_STEPS: Final[dict[int, tuple[str, Callable[[Delta], bytes]]]] = {
    1: ("malformed", _cut_short),
    2: ("not_canonical", _widened),
    3: ("wrong_federation", _of_other_federation),
    5: ("not_covered", _elsewhere),
    6: ("receipt_missing", _without_receipt),
    8: ("quarantined", Delta.to_bytes),
}
"""The ingress steps whose refusals are measured.

Step 4 has its own row. Step 7 refuses nothing: it voids deltas, which step 10 must still verify.
"""


def _quarantine(station: StoredPeer, realm: BenchFederation, delta: Delta) -> None:
    """The author forked, so another delta has this one's position."""
    other = DeltaWriter(realm, "agent-0", "node-0")
    other.begin_at(1)
    station.peer.core.quarantine.add(fork_proof(delta, next(other.write(1, 1))), 0, b"")


# Two peers: signed at one, gossiped, verified and stored at both.


def _gossip(count: int, together: int) -> tuple[float, float]:
    realm, _ = staffed(WRITERS, NODES)
    agents = tuple(realm.agents)
    with _scratch() as directory:
        author = StoredPeer(realm, "node-0", directory, agents=(*agents, "issuer"))
        with author, StoredPeer(realm, "node-1", directory) as reader:
            author.post(Ticked())
            author.settle()
            author.meet(reader.id)
            reader.meet(author.id)
            rates = _beside_verify(lambda: _converse(author, reader, count, together), count)
            if reader.store.last_row() != author.store.last_row() or reader.refused:
                raise AssertionError("the reader is missing deltas that the author wrote")
    return rates


def _converse(author: StoredPeer, reader: StoredPeer, count: int, together: int) -> None:
    agents = [Inception(signed.record.inception) for signed in author.realm.agents.values()]
    for first in range(0, count, together * len(agents)):
        for place, agent in enumerate(agents):
            start = first + place * together
            drafts = [memory(start + n) for n in range(min(together, max(0, count - start)))]
            author.ask(Author(agent, NAMESPACE, tuple(drafts)))
        author.settle()
        sent, author.sent = author.sent, []
        for payload in sent:
            reader.frame(author.id, payload)
    reader.settle()


@contextmanager
def _receiver(realm: BenchFederation, threads: int = 0) -> Iterator[StoredPeer]:
    with (
        _scratch() as directory,
        StoredPeer(realm, "receiver", directory, threads=threads) as station,
    ):
        station.meet(SENDER)
        yield station


@contextmanager
def _scratch() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as name:
        yield Path(name)
