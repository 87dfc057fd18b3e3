"""The deployments that a seed can draw. A script names its own in a first step, `deploy`.

    shape     issuers                       writer, if any
    lone      acme-1                        acme-2
    standby   acme-1, acme-2                acme-4, in another region
    remote    acme-1, and acme-2 in the EU  acme-4, in a third region
    pool      acme-1, acme-2, acme-3        acme-4, in another region

These names stand for posts: a node that takes over from another one also takes its name.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import dataclass
from typing import Final

from hive.wire.randomness import Stream

from .script import FOUNDER, GRANTED, RESTRICTED, Step

PARTNERS: Final = ("bell-1", "cora-1")
HOME_REGION: Final = "local"
_ISSUER_COUNTS: Final = {"lone": 1, "standby": 2, "remote": 2, "pool": 3}


@dataclass(frozen=True, slots=True)
class Deployment:
    """The default is that of a script without a `deploy` step."""

    shape: str = "lone"
    has_writer: bool = True
    partners: str = "follow"
    """`none`: acme is alone, and has no policy yet. `follow`: acme-1 is the only voter.
    `vote`: bell-1 is. `share`: the three organisations share the root and the votes."""

    @classmethod
    def of(cls, script: Iterable[Step], default: Deployment | None = None) -> Deployment:
        for step in script:
            if step.verb == "deploy":
                options = step.options
                return cls(options["shape"], "writer" in options, options.get("partners", "none"))
        return default or cls()

    def step(self) -> Step:
        options = {"shape": self.shape}
        if self.has_writer:
            options["writer"] = "yes"
        if self.has_partners:
            options["partners"] = self.partners
        return Step(0, FOUNDER, "deploy", options)

    @property
    def has_partners(self) -> bool:
        return self.partners != "none"

    @property
    def has_voting_pool(self) -> bool:
        """Only a pool that governs alone makes all of its nodes voters by itself."""
        return bool(self.pool) and not self.has_partners

    @property
    def issuers(self) -> tuple[str, ...]:
        """acme's first node and its standbys."""
        return tuple(f"acme-{number + 1}" for number in range(_ISSUER_COUNTS[self.shape]))

    @property
    def pool(self) -> tuple[str, ...]:
        return self.issuers if self.shape == "pool" else ()

    @property
    def writers(self) -> tuple[str, ...]:
        if not self.has_writer:
            return ()
        return ("acme-2" if self.shape == "lone" else "acme-4",)

    @property
    def own_nodes(self) -> tuple[str, ...]:
        return self.issuers + self.writers

    @property
    def second_machine(self) -> str | None:
        """A node of acme that works without the first one. Those of a pool work only together."""
        return next((node for node in self.own_nodes[1:] if node not in self.pool), None)

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.own_nodes + (PARTNERS if self.has_partners else ())

    @property
    def features(self) -> tuple[str, ...]:
        """Its rows in the table of pairs."""
        return {"lone": (), "pool": ("pool", "standby")}.get(self.shape, ("standby",))

    @property
    def restricted_region(self) -> str:
        """The only region that may hold `RESTRICTED`."""
        return self.region_of(self.issuers[-1])

    def region_of(self, node: str) -> str:
        """The name of a former or future holder of a post starts with the post's."""
        if node.startswith("acme-4"):
            return "us-east"
        return "eu-west" if self.shape == "remote" and node.startswith("acme-2") else HOME_REGION

    def may_write(self, node: str, namespace: str) -> bool:
        if namespace.startswith(RESTRICTED) and self.region_of(node) != self.restricted_region:
            return False
        return namespace.startswith(("commons", node.partition("-")[0]))

    def may_hold(self, node: str, namespace: str) -> bool:
        is_granted = namespace.startswith(GRANTED) and node.startswith("bell")
        return is_granted or self.may_write(node, namespace)

    def owners(self, namespace: str) -> list[str]:
        return [node for node in self.nodes if self.may_write(node, namespace)]


def draw_deployment(stream: Stream, without: Container[str] = ()) -> Deployment:
    shapes = [
        shape
        for shape in (*_ISSUER_COUNTS, "pool")
        if not any(feature in without for feature in Deployment(shape).features)
    ]
    (shape,) = stream.sample(shapes, 1)
    has_writer = stream.below(100) < (70 if shape == "lone" else 40)
    has_partners = stream.below(100) < (70 if shape == "lone" else 35)
    return Deployment(shape, has_writer, "follow" if has_partners else "none")
