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

LOOKAHEAD_US: Final = 1_000
MATRIX_SITES_MAX: Final = 4_096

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

    @property
    def entity_count(self) -> int:
        """How many entities have a place."""
        return len(self._places)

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


def matrix_of_round_trips(text: str, cluster_count: int, seed: bytes) -> list[list[int]]:
    """Draws `cluster_count` sites from a table of round trips, and returns their one-way latencies.

    The table is square, in milliseconds, with columns separated by tabs or spaces. A value of zero
    or less means "not measured", and is replaced by the reverse direction or else the median.
    Raises `ConfigError` if the table is invalid.
    """
    rows = [[_milliseconds(cell) for cell in line.split()] for line in text.splitlines() if line]
    if not 1 < len(rows) <= MATRIX_SITES_MAX or any(len(row) != len(rows) for row in rows):
        raise ConfigError(
            "a latency matrix must be a square table of round-trip times in milliseconds"
        )
    if cluster_count > len(rows):
        raise ConfigError(f"the matrix has {len(rows)} sites for {cluster_count} clusters")
    known = sorted(value for row in rows for value in row if value > 0)
    if not known:
        raise ConfigError("the latency matrix has no positive round trip")
    median = known[len(known) // 2]
    sites = Stream(seed, "matrix-sites").sample(range(len(rows)), cluster_count)
    return [
        [
            0 if a == b else max(LOOKAHEAD_US, (rows[a][b] or rows[b][a] or median) // 2)
            for b in sites
        ]
        for a in sites
    ]


def _milliseconds(cell: str) -> int:
    """Converts a table cell from milliseconds to microseconds; 0 if it was not measured."""
    try:
        value = float(cell)
    except ValueError:
        raise ConfigError(f"not a round-trip time in milliseconds: {cell[:20]}") from None
    if not value < 60_000:
        raise ConfigError(f"round-trip time in milliseconds is out of range: {cell[:20]}")
    return max(0, int(value * 1_000))
