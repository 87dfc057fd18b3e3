"""Appends a recovery to a drawn script. It has its own random stream."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.wire.randomness import Stream

from ..deployment_shapes import Deployment
from ..deployments.generator import OPENING_COUNT
from ..script import FOUNDER, Step, is_sharing

RECOVERY_PERCENT: Final = 50
_VARIANTS: Final[dict[str, tuple[dict[str, str], ...]]] = {
    "copy-home": ({}, {}, {"copy": "remount"}),
    "fork-log": ({"count": "1"}, {"count": "30"}),
    "forget-after-restore": ({},),
    "import-after-restore": ({},),
    "import-backup": ({}, {"first": "newest"}),
}


def possible_nodes(deployment: Deployment, verb: str) -> tuple[str, ...]:
    """The nodes that can take a recovery. A fork needs a witness, and so does a lost forget."""
    has_peers = len(deployment.nodes) > 1
    return {
        "copy-home": deployment.issuers,
        "fork-log": (FOUNDER,) if has_peers and not deployment.pool else (),
        "forget-after-restore": deployment.own_nodes,
        "import-after-restore": deployment.issuers if has_peers else (),
        "import-backup": deployment.own_nodes,
    }[verb]


def add_recovery(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    is_possible = len(script) >= 3 * OPENING_COUNT and not is_sharing(script)
    if not is_possible or stream.below(100) >= RECOVERY_PERCENT:
        return tuple(script)
    deployment = Deployment.of(script)
    (verb,) = stream.sample([verb for verb in _VARIANTS if possible_nodes(deployment, verb)], 1)
    (node,) = stream.sample(list(possible_nodes(deployment, verb)), 1)
    (options,) = stream.sample(list(_VARIANTS[verb]), 1)
    return (*script, Step(max(step.number for step in script) + 1, node, verb, options))
