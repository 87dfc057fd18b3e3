"""The writer thread: group commit, failure isolation, queue limits and shutdown."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from hive.errors import HiveError, StateError, StoreError
from hive.memory.deltas.log import Head
from hive.protocol.ports import PutMeta, Row, Truncate, Write
from hive.store.errors import StoreFull
from hive.store.lmdb import transaction
from hive.store.lmdb.consistency import check
from hive.store.lmdb.schema import unpack_head
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from hive.store.lmdb.writer import Writer
from hive.wire.ids import Digest
from tests.support.store.store_deltas import chain_of, pen, put

Outcomes = list[HiveError | None]


class Disk:
    """A `commit` that waits for a gate, remembers its groups and fails on demand."""

    def __init__(self) -> None:
        self.gate = threading.Event()
        self.is_waiting = threading.Event()
        self.groups: list[list[str]] = []
        self.faults: dict[str, HiveError] = {}

    def __call__(self, batches: Sequence[Sequence[Write]]) -> None:
        self.is_waiting.set()
        self.gate.wait()
        names = [write.name for batch in batches for write in batch if isinstance(write, PutMeta)]
        self.groups.append(names)
        for name in names:
            if name in self.faults:
                raise self.faults[name]


def batch(name: str) -> list[Write]:
    return [PutMeta(name, b"")]


@pytest.fixture
def disk() -> Disk:
    return Disk()


@pytest.fixture
def writer(disk: Disk) -> Iterator[Writer]:
    made = Writer(disk, group_batches_max=4, queue_batches_max=8)
    yield made
    disk.gate.set()
    made.close()


def hold(writer: Writer, disk: Disk) -> Outcomes:
    """Blocks the writer in the commit of one batch."""
    outcomes: Outcomes = []
    writer.submit(batch("held"), outcomes.append)
    disk.is_waiting.wait()
    return outcomes


def test_batches_queued_during_a_sync_share_the_next_commit(writer: Writer, disk: Disk) -> None:
    outcomes = hold(writer, disk)
    for name in "abcdef":
        writer.submit(batch(name), outcomes.append)
    assert outcomes == []
    disk.gate.set()
    writer.apply(batch("last"))
    assert disk.groups[:2] == [["held"], ["a", "b", "c", "d"]]
    assert outcomes == [None] * 7


def test_a_failing_batch_does_not_fail_its_neighbours(writer: Writer, disk: Disk) -> None:
    hold(writer, disk)
    told: dict[str, HiveError | None] = {}
    disk.faults["b"] = StateError("bad")
    for name in "abcd":
        writer.submit(batch(name), lambda error, name=name: told.update({name: error}))  # type: ignore[misc]
    disk.gate.set()
    writer.apply(batch("last"))
    assert told == {"a": None, "b": disk.faults["b"], "c": None, "d": None}


def test_a_full_queue_refuses_at_once(writer: Writer, disk: Disk) -> None:
    outcomes = hold(writer, disk)
    for number in range(8):
        writer.submit(batch(str(number)), outcomes.append)
    writer.submit(batch("too many"), outcomes.append)
    assert len(outcomes) == 1
    assert isinstance(outcomes[0], StoreError)
    assert outcomes[0].hint
    disk.gate.set()


def test_after_a_full_disk_small_writes_are_still_tried(writer: Writer, disk: Disk) -> None:
    hold(writer, disk)
    disk.faults["a"] = StoreFull("the disk is full")
    outcomes: Outcomes = []
    contents = put(chain_of(1))
    for writes in (batch("a"), contents, batch("b")):
        writer.submit(writes, outcomes.append)
    disk.gate.set()
    writer.apply(batch("last"))
    assert [type(outcome) for outcome in outcomes] == [StoreFull, StoreFull, type(None)]
    assert ["b"] in disk.groups


def test_closing_commits_queued_batches_and_refuses_new_ones(disk: Disk) -> None:
    writer = Writer(disk, group_batches_max=4, queue_batches_max=8)
    outcomes = hold(writer, disk)
    for name in "abc":
        writer.submit(batch(name), outcomes.append)
    disk.gate.set()
    writer.close()
    assert outcomes == [None] * 4
    with pytest.raises(StateError, match="closed"):
        writer.submit(batch("late"), outcomes.append)


def test_a_callback_exception_spares_other_batches_and_is_raised_at_close(disk: Disk) -> None:
    writer = Writer(disk, group_batches_max=4, queue_batches_max=8)
    outcomes = hold(writer, disk)

    def fail(_: HiveError | None) -> None:
        raise RuntimeError("the driver is gone")

    writer.submit(batch("a"), fail)
    writer.submit(batch("b"), outcomes.append)
    disk.gate.set()
    with pytest.raises(StateError) as fault:
        writer.close()
    assert outcomes == [None, None]
    assert isinstance(fault.value.__cause__, RuntimeError)


def test_the_callback_runs_only_once_the_write_is_readable(tmp_path: Path) -> None:
    with LmdbStore(tmp_path) as store:
        seen: list[bool] = []
        deltas = chain_of(50)
        for delta in deltas:
            store.submit(put([delta]), lambda _, id=delta.id: seen.append(store.has(id)))  # type: ignore[misc]
        store.apply([])
        assert seen == [True] * 50


def test_many_threads_write_and_read_at_once(tmp_path: Path) -> None:
    chains = [chain_of(60, by=pen(f"author {number}")) for number in range(6)]
    faults: list[BaseException] = []
    with LmdbStore(tmp_path, LmdbStoreConfig(is_durable=False)) as store:

        def write(number: int) -> None:
            try:
                for delta in chains[number]:
                    store.apply(put([delta]))
                    held = store.delta(delta.id)
                    assert held is not None
                    assert held.delta == delta
            except BaseException as fault:  # noqa: BLE001 - shown by the test's own thread
                faults.append(fault)

        threads = [threading.Thread(target=write, args=(number,)) for number in range(6)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert faults == []
        assert len(store.rows_after(Row(0), 999)) == 360


def test_a_batch_that_cannot_be_encoded_is_refused_alone(tmp_path: Path) -> None:
    with LmdbStore(tmp_path) as store:
        with pytest.raises(HiveError):
            store.apply([PutMeta("name" * 1_000, b"")])
        store.apply([PutMeta("name", b"1")])
        assert store.meta("name") == b"1"


def test_truncating_many_logs_reads_a_linear_number_of_heads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A stolen key may leave thousands of logs, and truncating them blocks all other writes."""
    read: list[Digest] = []

    def noted(chain: Digest, value: bytes) -> tuple[int, Head]:
        read.append(chain)
        return unpack_head(chain, value)

    first = [chain_of(1, pen(namespace=f"acme/n{number}"))[0] for number in range(50)]
    with LmdbStore(tmp_path, LmdbStoreConfig(is_durable=False)) as store:
        store.apply(put(first))
        monkeypatch.setattr(transaction, "unpack_head", noted)
        store.apply([Truncate(delta.header.chain, 0) for delta in first[1:]])
        assert store.newest_hlc() == first[0].header.hlc
        assert check(store) == ()
    assert len(read) <= 2 * len(first)


def test_a_truncation_that_removes_nothing_reads_no_other_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Any peer can trigger one with a repeated fork proof, or one for a log that is not stored."""
    read: list[None] = []
    monkeypatch.setattr(
        transaction.WriteTransaction, "_newest_hlc", lambda self: read.append(None) or 0
    )
    held = chain_of(3)
    with LmdbStore(tmp_path) as store:
        store.apply(put(held))
        store.apply([Truncate(Digest(b"x" * 32), 0), Truncate(held[0].header.chain, 3)])
        assert not read
        store.apply([Truncate(held[0].header.chain, 2)])
        assert len(read) == 1


@pytest.mark.parametrize("end", ["release", "apply", "close"])
def test_held_batches_share_a_commit_but_fail_alone(disk, end):
    writer, outcomes = Writer(disk, group_batches_max=8, queue_batches_max=8), []
    disk.faults["b"] = fault = StoreError("bad")
    disk.gate.set()
    writer.hold()
    for name in "abc":
        writer.submit(batch(name), outcomes.append)
    assert not disk.is_waiting.wait(0.05)
    getattr(writer, end)(*([[]] if end == "apply" else []))
    assert disk.is_waiting.wait(60)
    writer.close()
    assert disk.groups[0] == ["a", "b", "c"]
    assert outcomes == [None, fault, None]
