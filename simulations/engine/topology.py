"""Regions, clusters and zones, and the latencies between them.

Latencies between clusters are generated or read from measurements. All are at least `LOOKAHEAD_US`,
which lets processes simulate clusters in parallel.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hive.errors import ConfigError
from hive.wire.randomness import Stream

from .latency_matrix import parse_round_trips

LOOKAHEAD_US: Final = 1_000

REGIONS: Final = ("eu", "us", "ap")
ONE_WAY_US: Final = ((0, 42_000, 110_000), (42_000, 0, 85_000), (110_000, 85_000, 0))
"""One-way latencies between the three regions: half of typical public-cloud round trips."""
ON_ONE_CONTINENT_US: Final = 10_000


def default_one_way_us(region_count: int) -> tuple[tuple[int, ...], ...]:
    """Latencies between regions that lie on the three continents of `ONE_WAY_US` in turn."""
    regions, count = range(region_count), len(ONE_WAY_US)
    return tuple(
        tuple(
            0 if a == b else ONE_WAY_US[a % count][b % count] or ON_ONE_CONTINENT_US
            for b in regions
        )
        for a in regions
    )


@dataclass(frozen=True, slots=True)
class Place:
    """An entity's location. Clusters and zones are numbered globally, cells within a cluster."""

    region: int
    cluster: int
    zone: int
    cell: int = 0

    @property
    def cell_name(self) -> str:
        """The cell as node records name it."""
        return f"cluster-{self.cluster}/cell-{self.cell}"


@dataclass(frozen=True, slots=True, kw_only=True)
class TopologyConfig:
    """The regions, clusters and zones of a world, and their latencies.

    `regions`: the names of the regions.
    `cluster_count`: clusters in total, which are assigned to the regions in turn.
    `zone_count`, `cell_count`: zones and cells per cluster.
    `in_zone_us`, `between_zones_us`, `between_clusters_us`: one-way latencies within a region.
    `one_way_us`: the matrix of one-way latencies between regions.
    """

    regions: tuple[str, ...] = REGIONS
    cluster_count: int = 3
    zone_count: int = 3
    cell_count: int = 1
    in_zone_us: int = 100
    between_zones_us: int = 600
    between_clusters_us: int = 1_500
    one_way_us: tuple[tuple[int, ...], ...] = ONE_WAY_US

    def __post_init__(self) -> None:
        if not 1 <= len(self.regions) <= self.cluster_count or self.zone_count < 1:
            raise ConfigError("every region needs a cluster and every cluster a zone")
        if any(len(row) < len(self.regions) for row in self.one_way_us[: len(self.regions)]):
            raise ConfigError("the matrix of regions has too few columns")
        if len(self.one_way_us) < len(self.regions):
            raise ConfigError("the matrix of regions has too few rows")
        if self.between_clusters_us < LOOKAHEAD_US or min(self.in_zone_us, 0) < 0:
            raise ConfigError(f"clusters must be at least {LOOKAHEAD_US} us apart")


class Topology:
    """The places of all entities and the latency between any two."""

    __slots__ = ("_config", "_matrix", "_places", "regions")

    def __init__(
        self, config: TopologyConfig, matrix: Sequence[Sequence[int]] | None = None
    ) -> None:
        self.regions = config.regions
        self._config = config
        self._matrix = [list(row) for row in matrix or _generated(config)]
        self._places: list[Place] = []

    @property
    def cluster_count(self) -> int:
        """How many clusters there are, in all regions."""
        return self._config.cluster_count

    def add(self, place: Place) -> int:
        """Adds an entity at a place, and returns its number."""
        self._places.append(place)
        return len(self._places) - 1

    def add_spread(self, count: int) -> None:
        """Adds entities round-robin over clusters, then over zones, and then over cells."""
        for _ in range(count):
            self.add(self.place_of_turn(len(self._places)))

    def place_of_turn(self, turn: int) -> Place:
        """The place that the `turn`-th of evenly spread entities gets."""
        config = self._config
        in_cluster, cluster = divmod(turn, config.cluster_count)
        in_zone, zone = divmod(in_cluster, config.zone_count)
        zone += cluster * config.zone_count
        return Place(self.region_of(cluster), cluster, zone, in_zone % config.cell_count)

    def region_of(self, cluster: int) -> int:
        """The region of a cluster."""
        return cluster % len(self.regions)

    def place(self, entity: int) -> Place:
        """Where an entity is."""
        return self._places[entity]

    def base_us(self, source: int, destination: int) -> int:
        """The one-way latency between two entities without jitter."""
        here, there = self._places[source], self._places[destination]
        if here.zone == there.zone:
            return self._config.in_zone_us
        if here.cluster == there.cluster:
            return self._config.between_zones_us
        return self._matrix[here.cluster][there.cluster]

    def within(self, *, region: int | None = None, cluster: int | None = None) -> tuple[int, ...]:
        """The entities of a region or a cluster, in order."""
        return tuple(
            entity
            for entity, place in enumerate(self._places)
            if region in (None, place.region) and cluster in (None, place.cluster)
        )


def _generated(config: TopologyConfig) -> list[list[int]]:
    count, regions = config.cluster_count, len(config.regions)
    rows = []
    for one in range(count):
        row = []
        for other in range(count):
            far = config.one_way_us[one % regions][other % regions]
            row.append(0 if one == other else max(far, config.between_clusters_us))
        rows.append(row)
    return rows


def matrix_of_clusters(text: str, regions: Sequence[str], cluster_count: int) -> list[list[int]]:
    """The one-way latencies between clusters, from a table of round trips.

    Rows with names are regions, and so are as many unnamed rows as there are regions. Otherwise row
    N is cluster N. A region's round trip to itself, if given, separates its clusters. Raises
    `ConfigError` if the table is invalid or too small.
    """
    table, clusters = parse_round_trips(text), range(cluster_count)
    if table.names:
        sites = [table.site_of(regions[cluster % len(regions)]) for cluster in clusters]
    elif len(table.rows_us) == len(regions):
        sites = [cluster % len(regions) for cluster in clusters]
    else:
        _require_sites(len(table.rows_us), cluster_count)
        sites = list(clusters)
    return _one_way(table.rows_us, sites)


def matrix_of_round_trips(text: str, cluster_count: int, seed: bytes) -> list[list[int]]:
    """Like `matrix_of_clusters`, but the seed draws each cluster's row, as older cases expect."""
    rows_us = parse_round_trips(text).rows_us
    _require_sites(len(rows_us), cluster_count)
    sites = Stream(seed, "matrix-sites").sample(range(len(rows_us)), cluster_count)
    return _one_way(rows_us, sites)


def _require_sites(site_count: int, cluster_count: int) -> None:
    if cluster_count > site_count:
        hint = "give it one row for each region, or for each cluster"
        said = f"the matrix has {site_count} sites for {cluster_count} clusters"
        raise ConfigError(said, hint=hint)


def _one_way(rows_us: Sequence[Sequence[int]], sites: Sequence[int]) -> list[list[int]]:
    nearby_us = 2 * TopologyConfig().between_clusters_us
    return [
        [
            0 if one == other else max(LOOKAHEAD_US, (rows_us[a][b] or nearby_us) // 2)
            for other, b in enumerate(sites)
        ]
        for one, a in enumerate(sites)
    ]
