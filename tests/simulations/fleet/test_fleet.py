"""Fleets: whole peers in settled cells, their deliveries and their one history."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from typing import Self
from zlib import crc32

import pytest

from hive.errors import ConfigError, StateError
from hive.protocol.messages import StatementsWanted
from hive.wire.clock import SECOND_US
from hive.wire.schema import label_of_untrusted
from simulations.engine.scheduler import Item
from simulations.fleet import deliveries, runner
from simulations.fleet.roster import FleetConfig
from simulations.fleet.runner import RunOptions, run_fleet
from simulations.fleet.shards import Shard
from simulations.fleet.simulation import Fleet
from simulations.fleet.warm_start import contacts_of
from tests.simulations.fleet.helpers import SMALL, TALKING


@pytest.mark.slow
def test_every_delta_reaches_all_who_want_it_and_nobody_that_runs_is_declared_dead() -> None:
    report = run_fleet(TALKING, seed=1, seconds=40)
    assert report.written_count == 3
    assert report.delivered_count == 3 * 11
    assert report.across_count == 2 * 60
    assert (report.ring_count, report.formed_ring_count) == (4, 4)
    assert (report.missed_count, report.false_death_count) == (0, 0)
    assert report.is_good
    assert not replace(report, written_count=0).is_good, "what was never written misses nobody"
    assert 0 < report.delivery_p50_ms <= report.delivery_p99_ms
    assert 42 < report.across_p50_ms <= report.across_p99_ms


@pytest.mark.slow
@pytest.mark.release
def test_what_was_written_just_before_the_end_is_not_missed(monkeypatch) -> None:
    # No link between regions is as fast as 30 ms.
    monkeypatch.setattr(deliveries, "WRITES_FROM_US", 25 * SECOND_US - 30_000)
    monkeypatch.setattr(deliveries, "WRITES_WITHIN_US", 1_000)
    report = run_fleet(TALKING, seed=1, seconds=25)
    assert report.missed_count > 0
    assert report.is_good
    assert "deliveries were in flight at the end" in report.text()
    assert not replace(report, seconds=40, written_count=report.author_count).is_good


@pytest.mark.slow
@pytest.mark.release
def test_reconciliation_brings_what_full_outboxes_dropped() -> None:
    report = run_fleet(replace(TALKING, author_every=4, loss_ppm=100_000), seed=1, seconds=120)
    assert report.written_count == 18
    assert report.repaired_count > 0
    assert report.missed_count == 0


@pytest.mark.slow
@pytest.mark.release
def test_cells_apart_have_one_history_in_any_portions_and_processes() -> None:
    alone = run_fleet(SMALL, 2, 12, RunOptions(portion_peers=48))
    shared = run_fleet(SMALL, 2, 12, RunOptions(worker_count=2, portion_peers=16))
    assert alone.digest == shared.digest
    assert (alone.peers_at_once, shared.peers_at_once) == (48, 32)
    assert (shared.is_apart, shared.ring_count, shared.across_count) == (True, 0, 0)
    assert run_fleet(SMALL, 3, 12, RunOptions(portion_peers=48)).digest != alone.digest


def test_a_run_goes_on_from_its_checkpoint_and_gives_the_same_report(tmp_path: Path) -> None:
    manner = RunOptions(portion_peers=16, checkpoint=tmp_path / "fleet.jsonl")
    whole = run_fleet(SMALL, 2, 12, manner)
    lines = (tmp_path / "fleet.jsonl").read_bytes().splitlines(keepends=True)
    assert len(lines) == 1 + 3
    (tmp_path / "fleet.jsonl").write_bytes(b"".join(lines[:2]) + lines[2][:40])
    fresh: list[int] = []
    again = run_fleet(SMALL, 2, 12, manner, on_progress=fresh.append)
    assert fresh == [16 * 12] * 3
    assert (again.digest, again.event_count) == (whole.digest, whole.event_count)
    resumed = (tmp_path / "fleet.jsonl").read_bytes().splitlines(keepends=True)
    assert resumed[:2] == lines[:2]
    assert len(resumed) == 1 + 3


def test_another_build_does_not_go_on_from_a_checkpoint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    manner = RunOptions(portion_peers=16, checkpoint=tmp_path / "fleet.jsonl")
    run_fleet(SMALL, 2, 1, manner)
    monkeypatch.setattr(runner, "build", lambda: "another")
    with pytest.raises(ConfigError, match="not a checkpoint of this run"):
        run_fleet(SMALL, 2, 1, manner)


def test_a_fleet_whose_cells_talk_has_no_checkpoint(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="checkpoints are not supported"):
        RunOptions(checkpoint=tmp_path / "fleet.jsonl")


def test_a_fleet_that_exceeds_the_memory_is_refused_unless_its_cells_run_apart() -> None:
    config = FleetConfig(peer_count=100_000)
    with pytest.raises(ConfigError, match="100,000 peers need about"):
        runner.require_room(config, RunOptions(), 10**9)
    runner.require_room(config, RunOptions(portion_peers=125), 10**9)


def test_no_delivery_time_is_printed_without_a_delivery() -> None:
    assert "p50" not in run_fleet(FleetConfig(peer_count=2, cell_size=2), 1, 1).text()


class Dying:
    """A part of the world whose process ends in its second window."""

    def __init__(self, share: Shard) -> None:
        self.windows = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None: ...

    def advance(self, until_us: int, arrived: list[Item]) -> tuple[list[Item], int | None]:
        self.windows += 1
        if self.windows == 2:
            os._exit(3)
        return [], until_us

    def result(self) -> None: ...


def test_a_worker_that_dies_is_told_with_its_seed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "FleetPart", Dying)
    with pytest.raises(StateError, match=r"seed 7: a worker died with exit code 3"):
        run_fleet(TALKING, 7, 10, RunOptions(worker_count=2))


def test_a_dead_peer_is_noticed_in_its_own_cell_only() -> None:
    fleet = Fleet(replace(SMALL, is_apart=True), b"deaths")
    fleet.run(5 * SECOND_US)
    fleet.kill(3)
    fleet.run(30 * SECOND_US)
    dead = fleet.hosts[3].id
    for number, host in fleet.hosts.items():
        if number == 3:
            continue
        member = host.peer.hierarchy.cell.view.get(dead)
        assert (member is not None) == (number < 16)
        assert member is None or not member.is_live
    assert fleet.death_count == 15


def test_contacts_are_mutual_and_never_oneself() -> None:
    for count in (7, 16, 125):
        for place in range(count):
            contacts = contacts_of(place, count, 6)
            assert place not in contacts
            assert all(place in contacts_of(other, count, 6) for other in contacts)


@pytest.mark.parametrize(
    "wrong",
    [
        {"cell_size": 1},
        {"contact_count": 3},
        {"author_every": 0},
        {"peer_count": 10},
        {"loss_ppm": 1_000_000},
    ],
)
def test_an_impossible_fleet_is_refused(wrong: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        FleetConfig(**{"peer_count": 48, "cell_size": 16, **wrong})


def test_the_smallest_fleet_has_an_author_who_writes_for_all() -> None:
    config = FleetConfig(peer_count=48, cell_size=16)
    assert list(config.authors) == [47]
    assert config.writes_for_all(47)


@pytest.mark.parametrize(("peers", "cell"), [(2, 2), (5, 2), (7, 7)])
def test_the_smallest_fleets_run(peers: int, cell: int) -> None:
    report = run_fleet(FleetConfig(peer_count=peers, cell_size=cell), seed=1, seconds=40)
    assert (report.author_count, report.written_count) == (1, 1)
    assert report.delivered_count + report.across_count == peers - 1
    assert report.is_good


@pytest.mark.slow
@pytest.mark.release
def test_a_quiet_cell_hears_every_issuer_without_asking_again() -> None:
    fleet = Fleet(replace(SMALL, peer_count=100, cell_size=100, contact_count=10), b"quiet")
    asked: list[int] = []

    def overhear(payload: bytes) -> int:
        if label_of_untrusted(payload) == StatementsWanted.LABEL:
            asked.append(StatementsWanted.from_body_untrusted(payload).is_wanted)
        return crc32(payload)

    fleet.run(15 * SECOND_US)
    fleet._mark_of = overhear
    fleet.run(60 * SECOND_US)
    assert asked.count(1) == 0
