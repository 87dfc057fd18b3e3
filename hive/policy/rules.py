"""The residency and retention settings of a node."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import permutations

from hive.errors import ConfigError
from hive.trust.capability import covers_namespace
from hive.wire.ids import Inception


class CapabilityRules:
    """Residency and retention by namespace prefix.

    `residency` names the regions that may hold what lies under a prefix; every node of a
    federation must have the same. `lives_ms` says how long after its signed time a delta expires.
    Where prefixes nest, all of them apply, so the shortest retention counts.
    """

    name = "capability rules only"

    def __init__(
        self,
        residency: Mapping[str, tuple[str, ...]] | None = None,
        lives_ms: Mapping[str, int] | None = None,
    ) -> None:
        self._residency = dict(residency or {})
        self._lives_ms = dict(lives_ms or {})
        for inner, outer in permutations(self._residency, 2):
            if covers_namespace(outer, inner) and not self.regions(inner):
                raise ConfigError(
                    f"no region may hold {inner}: {outer} allows none of its regions",
                    hint="give the inner prefix at least one of the outer prefix's regions",
                )
        if not all(self._residency.values()) or min(self._lives_ms.values(), default=1) < 1:
            raise ConfigError(
                "a rule has no region or no retention period",
                hint="remove the rule for this prefix",
            )

    def regions(self, namespace: str) -> tuple[str, ...]:
        """The regions that may hold the namespace, sorted; empty: all."""
        if not self._residency:
            return ()
        bounds = [
            regions
            for prefix, regions in self._residency.items()
            if covers_namespace(prefix, namespace)
        ]
        if not bounds:
            return ()
        return tuple(sorted(r for r in bounds[0] if all(r in bound for bound in bounds)))

    def admissible_sets(self, prefix: str) -> tuple[tuple[str, ...], ...]:
        """Every answer of `regions` for the prefix or anything below it, once, sorted."""
        below = [name for name in self._residency if covers_namespace(prefix, name)]
        return tuple(sorted(dict.fromkeys(map(self.regions, (prefix, *below)))))

    def extra_holders(self, namespace: str) -> tuple[Inception, ...]:
        """None: without a policy only the owners hold a namespace."""
        return ()

    def region_prefixes(self) -> tuple[str, ...]:
        """Every prefix at which the answer of `regions` changes."""
        return tuple(self._residency)

    def holder_prefixes(self) -> tuple[str, ...]:
        """None, as `extra_holders` is the same everywhere."""
        return ()

    def life_ms(self, namespace: str) -> int:
        """How long after its signed time a delta of the namespace expires; 0: never."""
        if not self._lives_ms:
            return 0
        lives = (ms for prefix, ms in self._lives_ms.items() if covers_namespace(prefix, namespace))
        return min(lives, default=0)
