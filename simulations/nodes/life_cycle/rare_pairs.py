"""Draws an ending for a script in which rare features meet the required rows of the table of pairs.

Random steps bring some of these pairs together only once in hundreds of seeds. The ending puts a
key, through the outbox if the node has one, and makes its namespace coordinated. It then applies
some of the features to that key, and erases it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.wire.randomness import Stream

from ..deployment_shapes import Deployment
from ..script import FOUNDER, Step, parse_step

_SCOPE: Final = "in={namespace} scope=bo"
_KEY: Final = f"{_SCOPE} key=gate"
CALLS: Final = (
    f"claim {_KEY} then=release",
    "snoop of={put}",
    f"put {_KEY} size=over-quota",
    f"sync {_SCOPE}",
    "remove of={put}",
    "order strike=full-disk",
)
CALL_PERCENT: Final = 65
FAULTS: Final = (
    ("revoke",),
    ("skew clock=+2",),
    ("jump days=2",),
    ("backup", "restore-backup"),
)
ERASURES: Final = (
    f"retire {_SCOPE}",
    f"forget-tag {_SCOPE} tag=red",
    f"forget-scope {_SCOPE}",
    f"forget-key {_KEY}",
    "erase-subject about=Ivor",
)


def draw_ending(
    stream: Stream, script: Sequence[Step], deployment: Deployment, namespaces: Sequence[str]
) -> list[Step]:
    """Steps that replace the script's last ones. Most scripts get none."""
    if any(step.verb in ("coordinate", "retire") for step in script):
        return []  # the put might be refused instead of queued
    (namespace,) = stream.sample(namespaces, 1)
    node = [name for name in deployment.own_nodes if deployment.may_write(name, namespace)][-1]
    has_outbox = node not in (FOUNDER, *deployment.pool)
    (fault,) = stream.sample(FAULTS, 1)
    put = f"put {_KEY} tag=red about=Ivor queue=yes" + (" by=temp" if "revoke" in fault else "")
    lines = [
        "settle",
        "policy in={namespace} audit=reads",
        *(("offline at=start", put, "settle") if has_outbox else (put,)),
        "coordinate in={namespace}",
        "token",
        *(call for call in CALLS if stream.below(100) < CALL_PERCENT),
        *fault,
        "settle",
        *stream.sample(ERASURES, 1),
    ]
    if 2 * len(lines) > len(script):
        return []
    first = len(script) - len(lines) + 1
    values = {"namespace": namespace, "put": first + lines.index(put)}
    return [
        parse_step(f"{number} {node} {line.format_map(values)}")
        for number, line in enumerate(lines, first)
    ]
