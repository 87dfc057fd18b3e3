"""The memory and idle traffic of a peer, among many peers in one process.

Each peer is the production state machine and driver, with a store in memory and its own sockets in
its own subnet of 127.0.0.0/8. The peers form cells, and the cells form clusters in one region. Each
peer contacts the first peer of its cell, of the previous cell and of the previous cluster. The
measurement starts when every super-peer ring is complete, every peer has a summary of every group,
and the idle links have closed their streams.

All peers share one set of verified trust records. They answer DHT requests, but make lookups only
with `lookup_count`: each peer would meet hundreds of others, at 10 ms of CPU time and 10 kB for
each pair. A peer opens streams as a node does, and creates its TLS context with the first.

Memory is the resident size of the process after it has returned its free pages. The breakdown by
module comes from `tracemalloc`, in a smaller run.

A thousand peers share one core, so their timers are slowed by the factor `pace`. They are observed
for `quiet_s` times `pace` seconds, which is longer than it takes to declare a peer dead, and their
traffic is scaled to normal speed. Traffic is then measured again among fewer peers at normal speed.
It includes IP and UDP headers.
"""

from __future__ import annotations

import ctypes
import gc
import resource
import statistics
import tracemalloc
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from time import process_time
from typing import Any, Final

import trio

from hive.errors import StateError
from hive.node import clocks
from hive.node.runtime.driver import YIELD_EVERY
from hive.protocol.config import PeerConfig
from hive.protocol.state.place import Level
from hive.trust.verification.state import TrustState
from hive.wire.clock import SECOND_US

from ..fixtures.federation import BenchFederation, found
from ..fixtures.in_process_peer import INTERNET, PURPOSES, REST_US, InProcessPeer, at_pace
from ..fixtures.program import resident_bytes

PEER_COUNT: Final = 1_000
CELL_COUNT: Final = 10
"""Peers of one cell."""
CLUSTER_COUNT: Final = 10
"""Cells of one cluster."""
PARTS_COUNT: Final = 20
FILES_A_PEER: Final = 24
"""File descriptors: two listening sockets, and both ends of the streams in a cell of ten."""
QUIET_S: Final = 20
PACE: Final = 8
"""The factor by which the peers' periodic timers are slower than a node's."""
IDLE_COUNT: Final = 100
"""The number of peers in the run that measures idle traffic at normal speed."""
LOOKUP_COUNT: Final = 0
"""The most DHT lookups that a peer may have in progress."""
WAITING_A_LOOKUP: Final = 32
"""The length of a peer's queue of lookups, as a multiple of `lookup_count`."""
SHARED_DIALS_MAX: Final = 16
"""Dials in progress in the whole process, which does the work of both ends."""
JOIN_S: Final = 1_800
STABLE_S: Final = 5.0
POLL_S: Final = 1.0
BYTES_GOAL: Final = 250_000
IDLE_GOAL: Final = 300
"""The most membership traffic, in bytes per second, for the median ordinary member."""


@dataclass(frozen=True, slots=True)
class Peers:
    """What many peers in one process cost."""

    peer_count: int
    cell_count: int
    cluster_count: int
    pace: int
    """The factor by which their periodic timers are slower than a node's."""
    lookup_count: int
    """The most DHT lookups that each may have in progress."""
    joined_s: float
    peer_bytes: int
    """Memory per peer after joining or after the observation, whichever is larger."""
    contact_count: float
    """The mean number of contacts of a peer. Each takes about 3 kB."""
    lost_count: int
    """Peers that lacked a member of their cell or a group's summary after the observation."""
    death_count: int
    """How often a peer was declared dead. No peer stops, so each is a false positive."""
    watched_s: int
    busy_share: float
    """The fraction of one core that the process used during the observation."""
    paced_median: float
    """Membership bytes per second of the median ordinary member, scaled to normal speed."""
    idle_count: int
    """The number of peers in the run that measured idle traffic at normal speed."""
    ordinary: dict[str, float] = field(default_factory=dict)
    """The median bytes a second of ordinary members, by purpose."""
    super_peers: dict[str, float] = field(default_factory=dict)
    """The same for super-peers."""
    idle_most: float = 0.0
    """All traffic that the busiest idle peer sends, in bytes per second."""
    parts: dict[str, int] = field(default_factory=dict)
    """Memory per peer in bytes, by package, from a run of `PARTS_COUNT` peers."""

    @property
    def idle_median(self) -> float:
        """The membership traffic of the median ordinary member, in bytes per second."""
        return self.ordinary.get("membership", 0.0)

    @property
    def goal_met(self) -> bool:
        """Whether no peer was lost, and memory and idle traffic are within the goals."""
        is_quiet = max(self.idle_median, self.paced_median) <= IDLE_GOAL
        is_stable = not self.lost_count and not self.death_count
        return self.peer_bytes <= BYTES_GOAL and is_quiet and is_stable

    def as_dict(self) -> dict[str, Any]:
        """The figures and their goals, for `--json`."""
        plain = {name: getattr(self, name) for name in self.__slots__}
        goals = {"peer_bytes_goal": BYTES_GOAL, "idle_goal": IDLE_GOAL}
        return {**plain, "idle_median": self.idle_median, **goals, "goal_met": self.goal_met}

    def text(self) -> str:
        """What was measured, beside the goals."""
        lines = [
            f"{self.peer_count:,} peers in cells of {self.cell_count}, clusters of "
            f"{self.cluster_count} cells; each slowed by a factor of {self.pace}, with "
            f"{self.lookup_count or 'no'} lookups in progress",
            f"joined          {self.joined_s:8.0f} s",
            f"observed        {self.watched_s:8} s    {self.lost_count} lost, {self.death_count} "
            f"declared dead, {self.busy_share:.0%} of a core",
            f"idle membership {self.paced_median:8.0f} B     in {self.pace} s, goal {IDLE_GOAL}",
            f"memory per peer {self.peer_bytes / 1e3:8.1f} kB    goal {BYTES_GOAL / 1e3:.0f}, "
            f"with {self.contact_count:.0f} contacts",
        ]
        at_rest = [
            f"idle traffic of {self.idle_count} peers at normal speed:",
            f"idle membership {self.idle_median:8.0f} B/s   goal {IDLE_GOAL}",
            f"ordinary member {_listed(self.ordinary)}",
            f"super-peer      {_listed(self.super_peers)}",
            f"busiest, all    {self.idle_most:8.0f} B/s",
        ]
        lines += at_rest if self.idle_count else []
        lines += ["memory by component, kB per peer:"] if self.parts else []
        lines += [f"  {name:32} {size / 1e3:8.1f}" for name, size in self.parts.items()]
        return "\n".join(lines)


def _listed(rates: dict[str, float]) -> str:
    return ", ".join(f"{name} {rate:.0f}" for name, rate in rates.items()) + " B/s"


def measure(
    peer_count: int = PEER_COUNT,
    cell_count: int = CELL_COUNT,
    cluster_count: int = CLUSTER_COUNT,
    quiet_s: int = QUIET_S,
    parts_count: int = PARTS_COUNT,
    pace: int = PACE,
    idle_count: int = IDLE_COUNT,
    lookup_count: int = LOOKUP_COUNT,
) -> Peers:
    """Runs the full size, then smaller runs for idle traffic and for the memory by module."""
    _allow_files(peer_count * FILES_A_PEER)
    lookups = replace(
        INTERNET.discovery,
        lookups_max=lookup_count,
        lookups_waiting_max=lookup_count * WAITING_A_LOOKUP,
    )
    config = replace(INTERNET, discovery=lookups)
    sizes = cell_count, cluster_count
    figures = trio.run(_measure_full_size, peer_count, *sizes, config, pace, quiet_s)
    whole = Peers(
        peer_count=peer_count,
        cell_count=cell_count,
        cluster_count=cluster_count,
        pace=pace,
        lookup_count=lookup_count,
        idle_count=idle_count,
        **figures,
    )
    if idle_count:
        traffic = trio.run(_measure_idle, idle_count, *sizes, config, quiet_s)
        whole = replace(whole, **traffic)
    parts = trio.run(_memory_by_module, parts_count, *sizes, config) if parts_count else {}
    return replace(whole, parts=parts)


def held_bytes() -> int:
    """Resident memory after a garbage collection and `malloc_trim`.

    Without glibc, the allocator's free pages are included.
    """
    gc.collect()
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)
    return resident_bytes()


def _allow_files(count: int) -> None:
    """Raises this process's limit of open files to `count`, as far as the hard limit allows."""
    least, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if least < count:
        allowed = count if most == resource.RLIM_INFINITY else min(count, most)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(least, allowed), most))


async def _measure_full_size(
    peer_count: int,
    cell_count: int,
    cluster_count: int,
    config: PeerConfig,
    pace: int,
    quiet_s: int,
) -> dict[str, Any]:
    """Measures joining time, memory, traffic and lost peers. Returns fields of `Peers`."""
    realm = realm_of(peer_count, cell_count, cluster_count)
    before, began = held_bytes(), trio.current_time()
    async with residents(realm, cell_count, cluster_count, at_pace(config, pace)) as peers:
        joined_s, joined_bytes = trio.current_time() - began, held_bytes()
        watched_s, cpu_s = quiet_s * pace, process_time()
        traffic = await _traffic(peers, watched_s)
        return {
            "joined_s": joined_s,
            "watched_s": watched_s,
            "busy_share": (process_time() - cpu_s) / watched_s,
            "peer_bytes": (max(joined_bytes, held_bytes()) - before) // peer_count,
            "contact_count": statistics.mean(len(each.peer.handshakes.known) for each in peers),
            "lost_count": sum(not _knows_everybody(each) for each in peers),
            "death_count": sum(each.driver.metrics.counts["members_dead"] for each in peers),
            "paced_median": traffic["ordinary"]["membership"] * pace,
        }


async def _measure_idle(
    peer_count: int, cell_count: int, cluster_count: int, config: PeerConfig, quiet_s: int
) -> dict[str, Any]:
    realm = realm_of(peer_count, cell_count, cluster_count)
    async with residents(realm, cell_count, cluster_count, config) as peers:
        return await _traffic(peers, quiet_s)


async def _traffic(peers: Sequence[InProcessPeer], seconds: int) -> dict[str, Any]:
    """Measures idle traffic. Returns fields of `Peers`."""
    sent = [each.datagrams.spoken for each in peers]
    await trio.sleep(seconds)
    rates = [
        {name: (each.datagrams.spoken[name] - then[name]) / seconds for name in PURPOSES}
        for each, then in zip(peers, sent, strict=True)
    ]
    traffic = list(zip(rates, (each.peer.hierarchy.is_super_peer for each in peers), strict=True))
    return {
        "ordinary": _medians([rate for rate, is_super in traffic if not is_super]),
        "super_peers": _medians([rate for rate, is_super in traffic if is_super]),
        "idle_most": max(sum(rate.values()) for rate in rates),
    }


def _medians(rates: Sequence[dict[str, float]]) -> dict[str, float]:
    """The median rate for each purpose. It is 0 if there are no peers of this kind."""
    return {name: statistics.median([rate[name] for rate in rates] or [0.0]) for name in PURPOSES}


async def _memory_by_module(
    peer_count: int, cell_count: int, cluster_count: int, config: PeerConfig
) -> dict[str, int]:
    realm = realm_of(peer_count, cell_count, cluster_count)
    gc.collect()
    tracemalloc.start()
    try:
        async with residents(realm, cell_count, cluster_count, config):
            gc.collect()
            traces = tracemalloc.take_snapshot().statistics("filename")
    finally:
        tracemalloc.stop()
    sizes: Counter[str] = Counter()
    for trace in traces:
        sizes[_part(trace.traceback[0].filename)] += trace.size
    return {
        name: size // peer_count for name, size in sizes.most_common() if size > peer_count * 100
    }


def _part(filename: str) -> str:
    """The name of a hive module, or of the third-party package that has this file."""
    path = Path(filename)
    parts = path.with_suffix("").parts
    if "hive" in parts and "site-packages" not in parts:
        return ".".join(parts[len(parts) - parts[::-1].index("hive") :])
    if "site-packages" in parts:
        return parts[parts.index("site-packages") + 1]
    return path.parent.name or "generated code"


def realm_of(
    peer_count: int, cell_count: int = CELL_COUNT, cluster_count: int = CLUSTER_COUNT
) -> BenchFederation:
    """A federation founded now, with `peer_count` node records that are assigned to cells."""
    realm = found(clocks.read().wall_us // 1_000)
    for number in range(peer_count):
        cell = number // cell_count
        realm.node(f"peer-{number}", f"cluster-{cell // cluster_count}/cell-{cell}")
    return realm


@asynccontextmanager
async def residents(
    realm: BenchFederation, cell_count: int, cluster_count: int, config: PeerConfig
) -> AsyncIterator[list[InProcessPeer]]:
    """Starts a peer for each node, yields them once all have joined, and stops them on exit.

    A cell joins only when no earlier peer has a backlog. Thousands of handshakes at once would
    delay the pings, and the retries would add more load. Garbage collection would delay them too,
    so the objects of joined peers are frozen, as in a node that has started.
    """
    trust = TrustState(realm.federation, config.trust)
    dials = trio.CapacityLimiter(SHARED_DIALS_MAX)
    peers = [
        InProcessPeer(realm, number, name, config, issues=number == 0, trust=trust, dials=dials)
        for number, name in enumerate(realm.nodes)
    ]
    _tell_groups(peers)
    try:
        async with trio.open_nursery() as nursery:
            for number, each in enumerate(peers):
                first = number - number % cell_count
                greeted = _greeted(number, cell_count, cluster_count)
                await each.join(nursery, [peers[other].carrier.address for other in greeted])
                if number == first + cell_count - 1:
                    await _until(_knows_its_cell, peers[first : number + 1], 0)
                    await _until(_keeps_up, peers[: number + 1], 0)
                    gc.collect()
                    gc.freeze()
            await _until(_knows_everybody, peers, STABLE_S)
            await trio.sleep(2 * REST_US / SECOND_US)
            _collect()
            yield peers
            nursery.cancel_scope.cancel()
    finally:
        gc.unfreeze()
        for each in peers:
            each.carrier.close()


def _collect() -> None:
    """Collects the garbage of all peers, and then freezes the remaining objects again."""
    gc.unfreeze()
    gc.collect()
    gc.freeze()


def _greeted(number: int, cell_count: int, cluster_count: int) -> list[int]:
    """The first peers of this peer's cell, of the previous cell and of the previous cluster."""
    wide = cell_count * cluster_count
    own, cluster = number - number % cell_count, number - number % wide
    firsts = dict.fromkeys((own, max(0, own - cell_count), max(0, cluster - wide)))
    return [first for first in firsts if first != number]


def _tell_groups(peers: Sequence[InProcessPeer]) -> None:
    places = Counter(each.peer.hierarchy.place for each in peers)
    clusters = {place.cluster: place for place in places}
    for each in peers:
        own = each.peer.hierarchy.place
        near = [place for place in places if place.shares_cluster(own) and place != own]
        far = [place for name, place in clusters.items() if name != own.cluster]
        each.groups = {Level.CLUSTER: near, Level.REGION: far}
        each.mates_count = places[own] - 1


def _knows_its_cell(each: InProcessPeer) -> bool:
    return each.alive_count >= each.mates_count


def _keeps_up(each: InProcessPeer) -> bool:
    return len(each.driver.inbox) < YIELD_EVERY


def _knows_everybody(each: InProcessPeer) -> bool:
    return _knows_its_cell(each) and each.has_outlines


async def _until(
    is_joined: Callable[[InProcessPeer], bool], peers: Sequence[InProcessPeer], stable_s: float
) -> None:
    """Waits until `is_joined` has held for all peers for `stable_s`. Raises `StateError`."""
    with trio.move_on_after(JOIN_S):
        since = trio.current_time()
        while True:
            if not all(map(is_joined, peers)):
                since = trio.current_time()
            elif trio.current_time() - since >= stable_s:
                return
            await trio.sleep(POLL_S)
    missing = sum(not is_joined(each) for each in peers)
    raise StateError(f"{missing} peers did not join", hint="try again on a less busy machine")
