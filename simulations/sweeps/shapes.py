"""The shape of a simulated network: what a seed draws, and where each node is placed.

A case holds the scenario with its shape already drawn, so replay and shrinking need no draw.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import accumulate
from typing import Final

from hive.protocol.config import PeerConfig
from hive.wire.randomness import Stream

from ..engine.randomness import MILLION
from ..engine.topology import Place, Topology
from ..peers.governance.settings import GovernanceSettings
from .scenario import NETWORKS, SKEW_MAX, Scenario, ShapeConfig, WorldConfig

LARGE_NODE_COUNT: Final = 16
"""From about this size on, a node's neighbours are a minority of the network."""
USUAL_NODE_COUNT_MAX: Final = 22
LONG_FACTOR: Final = 3
"""Some seeds have an inject phase this many times as long, so that backoffs reach their limits."""
GOVERNANCE_WARM_S: Final = 6
"""The time to enable the log and to activate a policy."""
_BAND_STARTS: Final = {
    "nodes": (1, 10, LARGE_NODE_COUNT, 25, 41),
    "organisations": (1, 2, 6, 17),
    "clusters": (1, 2, 4),
    "voters": (0, 1, 2),
}


def with_drawn_shape(scenario: Scenario, key: bytes) -> Scenario:
    """The scenario with the world that a seed draws from its `[shape]`, if it has one."""
    shape, stream = scenario.shape, Stream(key, "shape")
    if not shape.nodes_max:
        return scenario
    nodes = _draw_node_count(stream, shape, is_large=key[-1] % 2 == 1)
    world = _draw_world(stream, scenario, nodes)
    governance = _draw_governance(stream, scenario)
    is_long = stream.below(8) == 0 and nodes <= USUAL_NODE_COUNT_MAX
    phases = replace(
        scenario.phases,
        warm_s=scenario.phases.warm_s + nodes // 5 + GOVERNANCE_WARM_S * bool(governance.voters),
        inject_s=scenario.phases.inject_s * (LONG_FACTOR if is_long else 1),
    )
    world = replace(world, small_dht=stream.below(nodes) >= 8)  # likelier in a costly network
    return replace(scenario, shape=ShapeConfig(), world=world, governance=governance, phases=phases)


def _draw_node_count(stream: Stream, shape: ShapeConfig, *, is_large: bool) -> int:
    """Draws a small or a large size. Both lean low, because cost grows with the size squared."""
    low, high = shape.nodes_min, shape.nodes_max
    if not low < LARGE_NODE_COUNT <= high:
        return _between(stream, low, high)
    if not is_large:
        return min(_between(stream, low, LARGE_NODE_COUNT - 1) for _ in range(2))
    usual_max = min(high, USUAL_NODE_COUNT_MAX)
    return _between(stream, LARGE_NODE_COUNT, high if stream.below(12) == 0 else usual_max)


def _draw_world(stream: Stream, scenario: Scenario, nodes: int) -> WorldConfig:
    shape, regions = scenario.shape, scenario.world.regions
    orgs_max = min(shape.orgs_max, nodes - scenario.liars.count)
    few, any_count = _between(stream, 2, 4), _between(stream, 1, shape.orgs_max)
    org_count = min(orgs_max, _choose(stream, (1, few, any_count)))
    clusters = min(nodes, _choose(stream, (1, _between(stream, 1, shape.clusters_max))))
    return replace(
        scenario.world,
        nodes=nodes,
        orgs=tuple(f"org-{number}" for number in range(org_count)),
        org_skew=_between(stream, 0, SKEW_MAX),
        root_holders=_choose(stream, (1, 1, 3, 5)),
        regions=regions[: _between(stream, 1, min(clusters, len(regions)))],
        clusters=clusters,
        cluster_skew=_between(stream, 0, 2),
        cells=_choose(stream, (1, 1, 1, 1, 2, 3)),
        network=_choose(stream, NETWORKS),
    )


def _draw_governance(stream: Stream, scenario: Scenario) -> GovernanceSettings:
    settings = scenario.governance
    if not settings.voters or stream.below(100) >= scenario.shape.governed_percent:
        return GovernanceSettings()
    if settings.faults or settings.liars:
        return settings
    return replace(settings, voters=_choose(stream, (1, settings.voters)))


def _between(stream: Stream, low: int, high: int) -> int:
    return low + stream.below(high - low + 1)


def _choose[T](stream: Stream, options: Sequence[T]) -> T:
    return options[stream.below(len(options))]


def with_small_dht(config: PeerConfig) -> PeerConfig:
    """Scales the DHT down to a quarter."""
    discovery = replace(
        config.discovery, k=5, alpha=3, record_paths=2, region_peers=10, diverse_min=3
    )
    return replace(config, discovery=discovery)


def org_numbers(world: WorldConfig, key: bytes) -> list[int]:
    """The index of each node's organisation, which is also the number of its issuer's node."""
    if sizes := world.org_sizes:
        turns = sorted((turn, org) for org, size in enumerate(sizes) for turn in range(size))
        return [org for _, org in turns]
    return _assign(world.nodes, len(world.orgs), world.org_skew, Stream(key, "organisations"))


def first_nodes(world: WorldConfig, count: int) -> WorldConfig:
    """The world with only its first `count` nodes, each in the same organisation as before."""
    sizes = Counter(org_numbers(world, b"")[:count] if world.org_sizes else ())
    return replace(world, nodes=count, org_sizes=tuple(sizes.values()))


def places(world: WorldConfig, key: bytes, topology: Topology) -> list[Place]:
    """The place of each node."""
    clusters = _assign(world.nodes, world.clusters, world.cluster_skew, Stream(key, "clusters"))
    sizes: Counter[int] = Counter()
    found = []
    for cluster in clusters:
        found.append(topology.place_of_turn(sizes[cluster] * world.clusters + cluster))
        sizes[cluster] += 1
    return found


def _assign(node_count: int, group_count: int, skew: int, stream: Stream) -> list[int]:
    """Gives each group one node, and the rest in turn or by Zipf's law with the exponent `skew`.

    A node's group does not depend on `node_count`, so shrinking a case moves no node.
    """
    ends = list(accumulate(MILLION // rank**skew for rank in range(1, group_count + 1)))
    return [
        bisect_right(ends, stream.below(ends[-1]))
        if skew and number >= group_count
        else number % group_count
        for number in range(node_count)
    ]


def shape_of(scenario: Scenario) -> dict[str, int]:
    """The sizes that a run reports."""
    world = scenario.world
    return {
        "nodes": world.nodes,
        "organisations": len(world.orgs),
        "regions": len(world.regions),
        "clusters": world.clusters,
        "voters": scenario.governance.voters,
        "root_holders": min(world.root_holders, len(world.orgs)),
    }


def histograms(shapes: Sequence[Mapping[str, int]]) -> dict[str, dict[str, int]]:
    """For each size that varies, the number of runs by range, as in `{"nodes": {"16-22": 9}}`."""
    found = {}
    for name, starts in _BAND_STARTS.items():
        sizes = sorted(shape[name] for shape in shapes)
        bands: dict[int, list[int]] = {}
        for size in sizes:
            bands.setdefault(bisect_right(starts, size), []).append(size)
        if sizes and sizes[0] < sizes[-1]:
            found[name] = {_range_text(band[0], band[-1]): len(band) for band in bands.values()}
    return found


def _range_text(low: int, high: int) -> str:
    return f"{low}-{high}" if low < high else str(low)
