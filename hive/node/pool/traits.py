"""What the nodes of a pool should have in common, because it changes their answers."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Sequence
from typing import Final

from hive.node.config import NodeConfig
from hive.protocol.pool import messages
from hive.protocol.pool.messages import Trait
from hive.trust.capability import Capability
from hive.trust.identity.issuing import names_of
from hive.trust.identity.standbys import without_standby_mark
from hive.trust.records import NodeRecord

SHOWN_CHARACTERS_MAX: Final = 240


def traits_of(node: NodeRecord, settings: NodeConfig) -> tuple[Trait, ...]:
    return (
        _trait("release", [f"pool protocol {messages.POOL_PROTOCOL}"]),
        _trait("region", [node.region]),
        _trait("rights", map(_right, without_standby_mark(node.capabilities))),
        _trait("interest", settings.interest),
        _trait("strict_interest", [str(settings.strict_interest).lower()]),
        _trait("namespace", [settings.namespace]),
        _trait("namespace_aliases", settings.namespace_aliases),
        _trait("residency", settings.residency),
        _trait("retention", settings.retention),
    )


def differences(own: Sequence[Trait], pool: Sequence[Trait]) -> dict[str, str]:
    """A description of each trait that differs, by name."""
    wanted = {trait.name: trait.value for trait in pool}
    return {
        trait.name: f"{trait.name} is {trait.value!r} here and {wanted[trait.name]!r} in the pool"
        for trait in own
        if wanted.get(trait.name, trait.value) != trait.value
    }


def _right(right: Capability) -> str:
    regions = f" in {','.join(sorted(right.regions))}" if right.regions else ""
    return f"{right.prefix}={','.join(names_of(right.actions))}{regions}"


def _trait(name: str, values: Iterable[str]) -> Trait:
    text = " ".join(sorted(set(values)))
    if len(text) > SHOWN_CHARACTERS_MAX:
        text = f"{text[:SHOWN_CHARACTERS_MAX]}... {hashlib.sha256(text.encode()).hexdigest()[:16]}"
    return Trait(name, text)
