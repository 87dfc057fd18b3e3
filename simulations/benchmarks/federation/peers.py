"""Many peers in one process, on loopback: memory a peer, by part, and idle traffic.

Each peer is the shipped machine under the shipped driver, with sockets of its own (one subnet each,
out of 127.0.0.0/8) and a memory store. They stand in cells, cells in clusters, all in one region.
Each greets the first of its cell, of the cell before and of the cluster before; rings do the rest,
and nothing is measured before every ring is whole, outlines of all groups were told and links
rest. Verified records are interned: all peers share what one of them verified. In the DHT peers
answer, and look nothing up unless told to: each would meet hundreds of others, at 10 ms of the one
processor and 10 kB for each pair. Streams are opened as the shipped views want them, and a TLS
context is made with the first. Memory is what the process holds after it gave back what it does not
use; parts are what `tracemalloc` finds in a smaller run of the same kind.

A thousand peers share one processor, so each lives at a slower `pace` than a node. All are watched
for `quiet_s` of their own seconds, longer than it takes to declare a death, and what they say is
counted by those seconds; then once more among fewer, at a node's own pace. Bytes are those on the
wire: each datagram with its headers of IP and UDP.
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
from hive.protocol.membership.place import Level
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
"""Two sockets that listen, and both ends' files of the streams that a cell of ten keeps open."""
QUIET_S: Final = 20
PACE: Final = 8
"""What peers do for ever they do so many times as seldom as a node."""
IDLE_COUNT: Final = 100
"""Peers among whom is listened to what a node says at rest."""
LOOKUP_COUNT: Final = 0
"""Lookups in the DHT that a peer may have under way."""
WAITING_A_LOOKUP: Final = 32
"""Lookups that wait for a place, for each that a peer may have under way."""
SHARED_DIALS_MAX: Final = 16
"""Dials in progress in the whole process, which does the work of both ends."""
JOIN_S: Final = 1_800
STABLE_S: Final = 5.0
POLL_S: Final = 1.0
BYTES_GOAL: Final = 250_000
IDLE_GOAL: Final = 300
"""Bytes a second of membership that the median ordinary member sends."""


@dataclass(frozen=True, slots=True)
class Peers:
    """What many peers in one process cost."""

    peer_count: int
    cell_count: int
    cluster_count: int
    pace: int
    """What they do at rest they do so many times as seldom as a node."""
    lookup_count: int
    """Lookups in the DHT that each may have under way."""
    joined_s: float
    peer_bytes: int
    """The larger of two looks: once all had joined, and after they were watched."""
    contact_count: float
    """Contacts that a peer has on average: some 3 kB each."""
    lost_count: int
    """Peers that did not know their whole cell and all groups after that."""
    death_count: int
    """Times that anybody declared anybody dead, from the first peer's start on; nobody died."""
    watched_s: int
    busy_share: float
    """Of one processor, while they were watched."""
    paced_median: float
    """Bytes of membership that the median ordinary member of all sent in a second of its own."""
    idle_count: int
    """Among so many peers, at a node's own pace, was measured what they say at rest."""
    ordinary: dict[str, float] = field(default_factory=dict)
    """The median bytes a second of ordinary members, by what they are for."""
    super_peers: dict[str, float] = field(default_factory=dict)
    """The same of super-peers."""
    idle_most: float = 0.0
    """Bytes a second of everything that the busiest peer sends."""
    parts: dict[str, int] = field(default_factory=dict)
    """Bytes a peer, by package, of a run of `PARTS_COUNT` peers."""

    @property
    def idle_median(self) -> float:
        """Bytes a second of membership that the median ordinary member sends."""
        return self.ordinary.get("membership", 0.0)

    @property
    def goal_met(self) -> bool:
        """Whether all stayed, and memory and idle traffic are within the goals."""
        is_quiet = max(self.idle_median, self.paced_median) <= IDLE_GOAL
        is_stable = not self.lost_count and not self.death_count
        return self.peer_bytes <= BYTES_GOAL and is_quiet and is_stable

    def as_dict(self) -> dict[str, Any]:
        """Plain values, the goals beside them."""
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
    """Starts the peers, waits until all are joined and stable, and looks; then once more among few
    for what they say at rest, and once for parts."""
    _allow_files(peer_count * FILES_A_PEER)
    lookups = replace(
        INTERNET.discovery,
        lookups_max=lookup_count,
        lookups_waiting_max=lookup_count * WAITING_A_LOOKUP,
    )
    config = replace(INTERNET, discovery=lookups)
    sizes = cell_count, cluster_count
    weighed = trio.run(_weigh, peer_count, *sizes, config, pace, quiet_s)
    whole = Peers(
        peer_count=peer_count,
        cell_count=cell_count,
        cluster_count=cluster_count,
        pace=pace,
        lookup_count=lookup_count,
        idle_count=idle_count,
        **weighed,
    )
    if idle_count:
        said = trio.run(_overhear, idle_count, *sizes, config, quiet_s)
        whole = replace(whole, **said)
    parts = trio.run(_take_apart, parts_count, *sizes, config) if parts_count else {}
    return replace(whole, parts=parts)


def held_bytes() -> int:
    """What the process holds once garbage is collected and the C library gave its free pages back.

    Elsewhere than under glibc they are counted as held.
    """
    gc.collect()
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)
    return resident_bytes()


def _allow_files(count: int) -> None:
    """Raises this process's own limit of open files where it is lower and may be raised."""
    least, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if least < count:
        allowed = count if most == resource.RLIM_INFINITY else min(count, most)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(least, allowed), most))


async def _weigh(
    peer_count: int,
    cell_count: int,
    cluster_count: int,
    config: PeerConfig,
    pace: int,
    quiet_s: int,
) -> dict[str, Any]:
    """How long joining took, what each holds and says, and who was lost: fields of `Peers`."""
    realm = realm_of(peer_count, cell_count, cluster_count)
    before, began = held_bytes(), trio.current_time()
    async with residents(realm, cell_count, cluster_count, at_pace(config, pace)) as peers:
        joined_s, joined_bytes = trio.current_time() - began, held_bytes()
        watched_s, cpu_s = quiet_s * pace, process_time()
        said = await _listen(peers, watched_s)
        return {
            "joined_s": joined_s,
            "watched_s": watched_s,
            "busy_share": (process_time() - cpu_s) / watched_s,
            "peer_bytes": (max(joined_bytes, held_bytes()) - before) // peer_count,
            "contact_count": statistics.mean(len(each.peer.handshakes.known) for each in peers),
            "lost_count": sum(not _knows_everybody(each) for each in peers),
            "death_count": sum(each.driver.metrics.counts["members_dead"] for each in peers),
            "paced_median": said["ordinary"]["membership"] * pace,
        }


async def _overhear(
    peer_count: int, cell_count: int, cluster_count: int, config: PeerConfig, quiet_s: int
) -> dict[str, Any]:
    realm = realm_of(peer_count, cell_count, cluster_count)
    async with residents(realm, cell_count, cluster_count, config) as peers:
        return await _listen(peers, quiet_s)


async def _listen(peers: Sequence[InProcessPeer], seconds: int) -> dict[str, Any]:
    """What peers send at rest: fields of `Peers`."""
    sent = [each.datagrams.spoken for each in peers]
    await trio.sleep(seconds)
    rates = [
        {name: (each.datagrams.spoken[name] - then[name]) / seconds for name in PURPOSES}
        for each, then in zip(peers, sent, strict=True)
    ]
    said = list(zip(rates, (each.peer.hierarchy.is_super_peer for each in peers), strict=True))
    return {
        "ordinary": _medians([rate for rate, is_super in said if not is_super]),
        "super_peers": _medians([rate for rate, is_super in said if is_super]),
        "idle_most": max(sum(rate.values()) for rate in rates),
    }


def _medians(rates: Sequence[dict[str, float]]) -> dict[str, float]:
    """By purpose; where cells are so small that nobody is left over, nothing."""
    return {name: statistics.median([rate[name] for rate in rates] or [0.0]) for name in PURPOSES}


async def _take_apart(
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
    """A module of ours, or the package that it is not."""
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
    """A federation founded now, with the records of so many nodes, each in its cell."""
    realm = found(clocks.read().wall_us // 1_000)
    for number in range(peer_count):
        cell = number // cell_count
        realm.node(f"peer-{number}", f"cluster-{cell // cluster_count}/cell-{cell}")
    return realm


@asynccontextmanager
async def residents(
    realm: BenchFederation, cell_count: int, cluster_count: int, config: PeerConfig
) -> AsyncIterator[list[InProcessPeer]]:
    """A peer for each node of the realm, joined and stable; gone at the end.

    One cell joins after another, once nobody lags behind: thousands of first contacts at once would
    starve the pings, and who hears no answer asks again. So would the collector, which walks those
    who joined no more, as in a node that has started.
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
    """Takes what all left behind since they joined, then spares the collector all who are there."""
    gc.unfreeze()
    gc.collect()
    gc.freeze()


def _greeted(number: int, cell_count: int, cluster_count: int) -> list[int]:
    """The first of the peer's own cell, of the cell before and of the cluster before."""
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
    """Until that has been true of all of them for so many seconds; raises `StateError`."""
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
