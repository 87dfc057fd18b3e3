"""Trees: the kernel's history is the real machines', to the bit, and a changed line shows.

The trace covers event order, every field of every frame and every delivery (`gossip_trace`).
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from pathlib import Path

import numpy as np
import pytest
from click.testing import CliRunner

from cli.main import main
from hive.errors import ConfigError, StateError
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US
from simulations.engine.runs.rows import read
from simulations.kernels import tree_tables as tables
from simulations.kernels.compiled import Overflow
from simulations.kernels.dissemination import COUNTED, TreesTwin, run_trees
from simulations.kernels.tree_frames import NODE_BITS, POSTED_BITS
from simulations.peers.components.gossip_trace import TreesWorld
from simulations.peers.components.overlay import SECONDS_MAX, OverlayConfig
from simulations.sweeps.experiments.dissemination_kernel import run_trees_twin
from simulations.sweeps.report.document import report_of
from tests.simulations.kernels.changed_lines import Change, interpreted

# Compiling a kernel takes about a minute, so only the release tier does it. Every run of CI
# compares the kernel as plain Python with the real state machines.
pytestmark = pytest.mark.slow

RASH = TreeConfig(
    reply_interval_us=50 * MILLISECOND_US,
    graft_first_us=5 * MILLISECOND_US,
    graft_next_us=3 * MILLISECOND_US,
    digest_interval_us=2 * MILLISECOND_US,
    cache_us=200 * MILLISECOND_US,
    message_bytes_max=2_000,
    link_burst_bytes=5_000,
    link_refill_bytes_per_s=20_000,
    failure_max=64,
    children_max=3,
    repair_us=10 * MILLISECOND_US,
)
SMALL = OverlayConfig(
    peer_count=24,
    neighbour_count=5,
    warm_count=2,
    delta_count=30,
    at_once=5,
    interval_us=20 * MILLISECOND_US,
    loss_ppm=200_000,
    tree=RASH,
)
QUIET = OverlayConfig(peer_count=100, delta_count=10)
BURST = replace(QUIET, delta_count=60, at_once=20, interval_us=50 * MILLISECOND_US)
CASES = {
    "quiet": QUIET,
    "one author": replace(QUIET, author_count=1, warm_count=0),
    "the smallest cell": OverlayConfig(peer_count=10, delta_count=5),
    "three neighbours": replace(QUIET, neighbour_count=3),
    "five neighbours": replace(QUIET, neighbour_count=5),
    "four neighbours": replace(QUIET, neighbour_count=4, loss_ppm=50_000),
    "a burst": BURST,
    "a burst into full outboxes": replace(BURST, loss_ppm=100_000),
    "large batches": replace(BURST, peer_count=30, author_count=2, payload_bytes=12_000),
    "links that afford little": SMALL,
    "rash, and many": replace(SMALL, peer_count=100, warm_count=5),
}


def real(config: OverlayConfig, seed: bytes = b"twin") -> TreesWorld:
    world = TreesWorld(config, seed)
    world.run()
    return world


@cache
def small_digest() -> str:
    return real(SMALL).engine.digest()


@pytest.mark.parametrize("name", CASES)
@pytest.mark.release
def test_the_kernel_of_trees_gives_the_history_of_the_real_machines(name: str) -> None:
    world, twin = real(CASES[name]), TreesTwin(CASES[name], b"twin").run()
    assert twin.traces == world.engine.traces
    assert twin.digest() == world.engine.digest()
    assert twin.event_count == world.engine.event_count
    assert twin.bytes_sent == [node.bytes_sent for node in world.nodes]
    assert twin.copies == world.copies
    for name in COUNTED:
        counted = [getattr(node.machine.tree.counts, name) for node in world.nodes]
        assert twin.counts[name] == sum(counted)
    for node in world.nodes:
        for delta, (at_us, hops) in node.arrived.items():
            assert twin.arrived_at_us[node.number, delta] == at_us
            assert twin.hops[node.number, delta] == hops


@pytest.mark.release
def test_the_cases_of_trees_exercise_what_they_are_about() -> None:
    counts = TreesTwin(CASES["rash, and many"], b"twin").run().counts
    assert min(counts[name] for name in COUNTED) >= 10


@pytest.mark.release
def test_a_large_overlay_has_one_history_by_machines_and_by_the_kernel() -> None:
    config = OverlayConfig(peer_count=300, warm_count=3, delta_count=5, loss_ppm=10_000)
    report = run_trees_twin(config, seed=1, is_beside_real=True)
    assert report.real_digest == report.digest
    assert report.is_equal
    assert report.missed_count == 0
    assert run_trees_twin(config, seed=2).digest != report.digest


@pytest.mark.release
def test_the_command_says_both_histories_and_its_row_is_one_of_the_report(tmp_path: Path) -> None:
    rows = str(tmp_path / "kernel.jsonl")
    words = ["simulate", "kernel", "dissemination", "--peers", "12", "--deltas", "2"]
    done = CliRunner().invoke(main, [*words, "--beside-real", "--rows", rows])
    assert done.exit_code == 0, done.output
    assert "(goal 0.1)" in done.stdout
    assert ": equal" in done.stdout
    made = report_of(read(tmp_path))
    assert "Dissemination kernel" not in [section.title for section in made.empty]
    assert "| equal |" in made.markdown


# A deliberate divergence is caught.

KERNELS = "simulations/kernels"
MACHINES = "hive/protocol/dissemination"
CHANGES = (
    Change(f"{KERNELS}/plumtree.py", "if 2 * late_us > patience:", "if late_us > patience:"),
    Change(f"{KERNELS}/edges.py", "if not c.m[i, t.HAS_ANNOUNCED]:", "if False:"),
    Change(f"{KERNELS}/missing.py", "unqueue(c, i, k, ids[at])", "pass"),
    Change(f"{KERNELS}/pacing.py", "if link[t.QUEUED] or ", "if "),
    Change(f"{KERNELS}/missing.py", "wait = 0", "pass"),
    Change(f"{KERNELS}/ranked_trees.py", "count > c.s[t.S_CHILDREN]", "False"),
    Change(f"{KERNELS}/ranked_trees.py", "-link[t.REFUSED_AT],", "0,"),
    Change(f"{KERNELS}/ranked_trees.py", "elif first >= 0 and", "elif False and"),
    Change(f"{KERNELS}/ranked_trees.py", "t.without(runs[t.ANNOUNCERS], k) << 4 | ", ""),
    Change(f"{MACHINES}/missing.py", "2 * late_us > self.patience_us", "False"),
    Change(f"{MACHINES}/ranked_trees.py", "LIFE_FACTOR * tree.", "tree."),
    Change(f"{MACHINES}/plumtree.py", "if hops < HOPS_MAX:", "if False:"),
)
PROGRAM = f"""
from hive.protocol.settings.dissemination import TreeConfig
from simulations.peers.components.overlay import OverlayConfig
from simulations.kernels.dissemination import TreesTwin
from simulations.peers.components.gossip_trace import TreesWorld
config = {SMALL!r}
"""
BY_KERNEL = f"{PROGRAM}print(TreesTwin(config, b'twin').run().digest())"
BY_MACHINES = f"""{PROGRAM}
world = TreesWorld(config, b'twin')
world.run()
print(world.engine.digest())
"""


def test_the_kernel_of_trees_as_plain_python_checks_its_bounds_and_has_the_same_history(
    tmp_path: Path,
) -> None:
    assert interpreted(tmp_path, BY_KERNEL) == small_digest()


@pytest.mark.parametrize("change", CHANGES, ids=str)
@pytest.mark.release
def test_one_changed_line_of_trees_or_of_their_twin_is_caught(
    change: Change, tmp_path: Path
) -> None:
    program = BY_KERNEL if change.path.startswith(KERNELS) else BY_MACHINES
    assert interpreted(tmp_path, program, change) != small_digest()


# What is not covered ends the run.


def half(config: OverlayConfig = QUIET) -> tables.Tables:
    """The tables right after the first delta was written."""
    c = TreesTwin(config, b"twin").settle()
    run_trees(c, 505 * MILLISECOND_US)
    assert c.g[tables.G_HEAP] > config.written_count
    return c


@pytest.mark.release
def test_a_full_queue_ends_the_run_of_trees() -> None:
    c = half()
    full = c._replace(heap=c.heap[: c.g[tables.G_HEAP]].copy())
    with pytest.raises(Overflow, match="event queue"):
        run_trees(full, SECOND_US)


@pytest.mark.release
def test_frames_that_were_written_over_end_the_run_of_trees() -> None:
    c = half()
    c.g[tables.G_ARENA] += 2 * len(c.arena)
    with pytest.raises(Overflow, match="in-flight"):
        run_trees(c, SECOND_US)


@pytest.mark.release
def test_a_delta_from_too_far_ends_the_run_of_trees() -> None:
    c = half()
    c.arena[:, 1] = tables.HOPS_MAX + 1
    with pytest.raises(Overflow, match="hop count"):
        run_trees(c, SECOND_US)


@pytest.mark.release
def test_more_links_than_slots_end_the_run_of_trees() -> None:
    crowd = np.array([(0, other) for other in range(1, 99)])
    with pytest.raises(Overflow, match="more links"):
        tables.link_neighbours(half(), crowd)


@pytest.mark.release
def test_more_events_than_numbers_end_the_run_of_trees() -> None:
    c = half()
    c.m[:, tables.POSTED] = 1 << POSTED_BITS
    with pytest.raises(Overflow, match="counter overflowed"):
        run_trees(c, SECOND_US)


@pytest.mark.release
def test_a_neighbour_that_would_lose_its_place_ends_both_runs() -> None:
    impatient = replace(SMALL, loss_ppm=300_000, tree=replace(RASH, failure_max=1))
    with pytest.raises(StateError):
        real(impatient)
    with pytest.raises(Overflow, match="evicting a neighbour"):
        TreesTwin(impatient, b"twin").run()


def test_more_nodes_than_the_kernel_numbers_are_refused() -> None:
    with pytest.raises(ConfigError):
        TreesTwin(OverlayConfig(peer_count=(1 << NODE_BITS) + 1), b"twin")


@pytest.mark.parametrize(
    "wrong",
    [
        {"peer_count": 9},
        {"neighbour_count": 2},
        {"neighbour_count": 7},
        {"delta_count": 0},
        {"delta_count": 250},
        {"loss_ppm": -1},
        {"payload_bytes": 15},
        {"interval_us": SECONDS_MAX * SECOND_US},
    ],
)
def test_an_impossible_grove_is_refused(wrong: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        replace(OverlayConfig(), **wrong)  # type: ignore[arg-type]
