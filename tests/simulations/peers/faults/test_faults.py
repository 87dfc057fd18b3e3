"""Checks that disk, build and eclipse faults take effect, and that the guarantees see them.

Each test places one fault in a small world, where it is certain to have an effect.
"""

from __future__ import annotations

import itertools
import statistics
from dataclasses import replace

import pytest

from hive.protocol.peer import Peer
from hive.protocol.ports import Row
from hive.wire.clock import SECOND_US
from hive.wire.version import OWN
from simulations.engine.link_faults import Cut
from simulations.engine.topology import Topology, TopologyConfig
from simulations.peers.faults.catalogue import (
    Absent,
    BitFlip,
    ClockFault,
    Crash,
    Disk,
    Fault,
    Leaving,
    NetworkFault,
    OtherBuild,
    OtherDisk,
    Processor,
    Surrounded,
    TornRecord,
)
from simulations.peers.faults.swarm import UP_MEAN_US, FaultScope, draw_faults
from simulations.peers.world.disks import CorruptibleStore
from simulations.peers.world.federation import START_US
from simulations.peers.world.nodes import Node
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Case, Outcome, Trial, case_of

SMALL = """
[world]
nodes = 4
orgs = ["acme", "bell"]
root_holders = 16
[phases]
warm_s = 6
inject_s = 20
converge_s = 120
[users]
writes = 40
recalls = 80
"""
ISSUER_COUNT = 2
"""The first nodes of `SMALL` are its issuers, which are fresh on their own."""
LIARS = """
[liars]
count = 2
kinds = ["eclipse"]
"""


def small(*faults: Fault, text: str = SMALL) -> Case:
    case = case_of(parse(text, "small"), 1)
    return Case(scenario=case.scenario, seed=1, faults=faults, deeds=case.deeds)


def after(*faults: Fault, text: str = SMALL) -> Outcome:
    return Trial(small(*faults, text=text)).run()


def flips(at_us: int) -> list[Fault]:
    """Flips a bit in the salt of every memory on two nodes, in a different byte on each."""
    return [
        BitFlip(name="bit flip", at_us=at_us, node=node, number=number, at=17 + number % 28)
        for node in (0, 1)
        for number in range(80)
    ]


def test_no_node_returns_a_body_with_a_flipped_bit() -> None:
    """Threat (insider or accident): Bit flip.
    Defence: Damaged entries are skipped, then repaired.
    """
    outcome = after(*flips(20 * SECOND_US))
    assert outcome.violations == ()
    assert outcome.sometimes["bit flipped"] > 40
    assert outcome.sometimes["refused: body_mismatch"] > 0
    assert outcome.converged_us is not None


def test_returning_a_corrupted_body_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("hive.protocol.recall.commitment_of", _Anything)
    outcome = after(*flips(20 * SECOND_US))
    assert {each.promise for each in outcome.violations} == {"P1"}
    assert "corrupted on its disk" in outcome.violations[0].text


def test_a_corrupted_body_does_not_block_the_replication_of_its_log() -> None:
    """The only copies are corrupted during a partition. Others then take the headers alone."""
    alone = Cut(sources=(0,), destinations=(1, 2, 3))
    cut = NetworkFault(
        name="partition", at_us=6 * SECOND_US, for_us=14 * SECOND_US, disturbance=alone
    )
    trial = Trial(small(cut, *flips(19 * SECOND_US)))
    outcome = trial.run()
    assert outcome.violations == ()
    assert outcome.converged_us is not None
    lacking = [len(node.store.missing_bodies(100)) for node in trial.world.nodes]
    assert lacking[0] == 0
    assert min(lacking[2:]) > 0


class _Anything:
    """Equals every commitment."""

    def __init__(self, body: bytes) -> None:
        self.body = body

    def __eq__(self, other: object) -> bool:
        return True

    def __hash__(self) -> int:
        return 0


def test_a_torn_record_is_skipped_and_an_empty_store_is_refilled() -> None:
    torn = TornRecord(
        name="torn record", at_us=12 * SECOND_US, for_us=8 * SECOND_US, node=1, number=0
    )
    trial = Trial(small(torn))
    outcome = trial.run()
    node = trial.world.nodes[1]
    assert outcome.violations == ()
    assert outcome.sometimes["record torn"] == 1
    assert node.identity.name == "node-1.2"
    assert not node.disk.store.is_torn
    assert outcome.converged_us is not None


def test_a_torn_record_does_not_decode_and_its_index_is_whole() -> None:
    trial = Trial(small())
    trial.run()
    node = trial.world.nodes[0]
    store = node.disk.store
    assert isinstance(store, CorruptibleStore)
    first = next(held for held in store.rows_after(Row(0), 1) if held.delta.body)
    namespaces = store.namespaces()
    lines = [store.lines(name, 0, 1 << 64, 1_000) for name in namespaces]  # type: ignore[arg-type]
    assert store.tear(0)
    assert store.delta(first.delta.id) is None
    assert first.row not in [held.row for held in store.rows_after(Row(0), 1_000)]
    assert [store.lines(name, 0, 1 << 64, 1_000) for name in namespaces] == lines  # type: ignore[arg-type]


def test_builds_of_two_versions_converge_and_agree_on_the_older() -> None:
    newer = OtherBuild(
        name="newer build",
        at_us=8 * SECOND_US,
        for_us=15 * SECOND_US,
        node=2,
        floor=OWN.floor,
        newest=OWN.newest + 1,
    )
    trial = Trial(small(newer, replace(newer, node=3)))
    seen: list[int] = []
    trial.world.watchers.append(_Versions(trial, seen))
    outcome = trial.run()
    assert outcome.violations == ()
    assert outcome.sometimes["met at an older version"] >= 4
    assert {OWN.newest, OWN.newest + 1} <= set(seen)
    assert "versions apart" not in outcome.sometimes


def overlapping(*faults: Fault) -> tuple[Trial, Node]:
    """A world whose second node had all these faults at once, after the first has ended."""
    trial = Trial(small())
    node = trial.world.nodes[1]
    trial.world.start(node)
    for fault in faults:
        fault.begin(trial.world)
    faults[0].end(trial.world)
    return trial, node


def test_a_disk_stays_full_when_its_slowness_ends() -> None:
    slow = Disk(name="slow disk", at_us=0, node=1, slowness=50)
    slower = Disk(name="slow disk", at_us=0, node=1, slowness=20)
    full = Disk(name="full disk", at_us=0, node=1, is_full=True)
    trial, node = overlapping(slow, full, slower)
    assert (node.disk.is_full, node.disk.slowness) == (True, 20)
    full.end(trial.world)
    slower.end(trial.world)
    assert (node.disk.is_full, node.disk.slowness) == (False, 1)


@pytest.mark.parametrize(
    "other",
    [
        Crash(name="crash", at_us=0, node=1),
        Leaving(name="mass leave", at_us=0, node=1),
        OtherBuild(name="newer build", at_us=0, node=1, floor=OWN.floor, newest=OWN.newest),
        OtherDisk(name="empty disk", at_us=0, node=1),
    ],
    ids=lambda fault: fault.name,
)
def test_a_node_stays_down_as_long_as_its_region_does(other: Fault) -> None:
    outage = Crash(name="region outage", at_us=0, node=1)
    trial, node = overlapping(other, outage)
    assert not node.is_up
    outage.end(trial.world)
    assert node.is_up


def test_a_clock_that_jumped_still_drifts_and_one_that_drifted_is_still_off() -> None:
    jump = ClockFault(name="clock jump", at_us=0, node=1, jump_us=5 * SECOND_US)
    drift = ClockFault(name="clock drift", at_us=0, node=1, drift_ppm=20_000)
    _, node = overlapping(jump, drift)
    assert node.clock.read(10 * SECOND_US).wall_us == START_US + 10_200_000
    _, node = overlapping(drift, jump)
    assert node.clock.read(10 * SECOND_US).wall_us == START_US + 15 * SECOND_US


def test_a_starved_node_is_still_slow_when_a_pause_ends() -> None:
    slow = Processor(name="slow node", at_us=0, node=1, cost_us=9_000)
    pause = Processor(name="pause", at_us=0, for_us=SECOND_US, node=1, is_pause=True)
    assert overlapping(pause, slow)[1].cost_us == 9_000


def drawn(name: str, node_count: int, seed: int) -> list[Crash | Absent]:
    ground = FaultScope(Topology(TopologyConfig()), node_count, 10 * SECOND_US, 7_200 * SECOND_US)
    faults = draw_faults(bytes([seed]), {name: 1_000_000}, ground)
    return [fault for fault in faults if isinstance(fault, Crash | Absent)]


def test_sessions_are_heavy_tailed() -> None:
    """A Weibull distribution of shape 1/2: its deviation is 2.2 times its mean."""
    ups = []
    for seed in range(20):
        crashes = drawn("churn", 8, seed)
        for node in dict.fromkeys(crash.node for crash in crashes):
            lives = [crash for crash in crashes if crash.node == node]
            ups += [after.at_us - one.ends_us for one, after in itertools.pairwise(lives)]
    assert len(ups) > 5_000
    mean = sum(ups) / len(ups)
    deviation = statistics.pstdev(ups)
    assert mean == pytest.approx(UP_MEAN_US, rel=0.1)
    assert 1.9 < deviation / mean < 2.4
    assert statistics.median(ups) < mean / 3
    assert max(ups) > 15 * mean


def test_a_flash_crowd_is_half_of_the_nodes_joining_for_the_first_time() -> None:
    crowd = drawn("flash crowd", 9, 1)
    assert len({fault.node for fault in crowd}) == 4
    late = [Absent(name="flash crowd", at_us=0, for_us=12 * SECOND_US, node=n) for n in (0, 2)]
    trial = Trial(small(*late))
    outcome = trial.run()
    assert outcome.violations == ()
    assert outcome.sometimes["arrived late"] == 2
    assert "restarted" not in outcome.sometimes
    assert [node.boot for node in trial.world.nodes] == [1, 1, 1, 1]


class _Versions:
    """Records the protocol versions of each node's contacts at every write."""

    def __init__(self, trial: Trial, seen: list[int]) -> None:
        self._trial = trial
        self._seen = seen

    def committed(self, *_: object) -> None:
        for node in self._trial.world.nodes:
            if isinstance(node.peer, Peer):
                known = node.peer.handshakes.known.items()
                self._seen += [each.version for _, each in known if each.is_reached]

    def answered(self, *_: object) -> None:
        """Does nothing."""

    told = failed = answered


def test_a_build_below_the_version_floor_connects_only_after_its_upgrade() -> None:
    older = OtherBuild(
        name="older build",
        at_us=8 * SECOND_US,
        for_us=15 * SECOND_US,
        node=3,
        floor=OWN.floor - 1,
        newest=OWN.floor - 1,
    )
    trial = Trial(small(older))
    outcome = trial.run()
    assert outcome.violations == ()
    assert outcome.sometimes["versions apart"] > 5
    assert outcome.converged_us is not None


def test_an_eclipsed_node_receives_nothing_and_converges_afterwards() -> None:
    text = SMALL.replace("nodes = 4", "nodes = 6").replace("inject_s = 20", "inject_s = 70") + LIARS
    quiet = Trial(small(text=text))
    victim = next(n for n in range(ISSUER_COUNT, 6) if n not in quiet.liars)
    around = Surrounded(
        name="surrounded node", at_us=8 * SECOND_US, for_us=65 * SECOND_US, node=victim
    )
    outcome = after(around, text=text)
    assert outcome.violations == ()
    assert outcome.sometimes["surrounded by liars"] == 1
    assert outcome.sometimes["kept from whom liars surround"] > 20
    assert outcome.sometimes["declined: not_fresh"] > 0
    assert outcome.sometimes["reconciled deltas"] > 0


def test_an_eclipse_needs_byzantine_nodes() -> None:
    outcome = after(
        Surrounded(name="surrounded node", at_us=8 * SECOND_US, for_us=SECOND_US, node=1)
    )
    assert "surrounded by liars" not in outcome.sometimes


@pytest.mark.parametrize(("survivors", "is_failing", "kept"), [(0, 0, 0), (1, 0, 1), (1, 1, 0)])
def test_power_is_lost_in_the_middle_of_a_write(survivors: int, is_failing: int, kept: int) -> None:
    cut = Crash(
        name="lost tail",
        at_us=8 * SECOND_US,
        for_us=10 * SECOND_US,
        node=0,
        survivors=survivors,
        at_write=True,
    )
    gone = Disk(
        name="failing disk", at_us=cut.at_us, for_us=cut.for_us, node=0, is_failing=bool(is_failing)
    )
    outcome = after(cut, gone)
    assert outcome.violations == ()
    assert outcome.sometimes["unsynced batches lost"] >= 1 - kept
    assert outcome.sometimes.get("batches kept and not acknowledged", 0) == kept
    assert outcome.sometimes["restarted"] == 1
