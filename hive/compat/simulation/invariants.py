"""The simulator's checks as release 0.1 called them."""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module
from typing import Any

Regions = tuple[str, ...] | None


def convergence(self: Any, world: Any, nodes: Any, truth: Any, residency: Any) -> None:
    checks = import_module("hive.simulations.peers.invariants.convergence")
    ownership = checks.Ownership(world.federation.orgs)
    checks.Convergence.__init__(self, world, nodes, truth, residency, ownership)


def groups(self: Any, namespaces: Sequence[str]) -> list[tuple[Regions, list[str]]]:
    """The namespaces, grouped by the regions that may hold them. The unrestricted come first."""
    found: dict[Regions, list[str]] = {None: []}
    for namespace in namespaces:
        found.setdefault(self.regions(namespace), []).append(namespace)
    return list(found.items())
