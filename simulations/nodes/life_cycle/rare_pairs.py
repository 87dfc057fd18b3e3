"""Draws an ending for a script in which rare features meet the outbox and coordination.

Random steps bring some of these pairs together only once in hundreds of seeds. The ending queues a
put, makes its namespace coordinated, applies some of the features to that key, and erases it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.wire.randomness import Stream

from ..script import Step, parse_step

_SCOPE: Final = "in={namespace} scope=bo"
_KEY: Final = f"{_SCOPE} key=gate"
CALLS: Final = (
    f"claim {_KEY} then=release",
    "snoop of={put}",
    f"put {_KEY} size=over-quota",
    "remove of={put}",
)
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
    stream: Stream, script: Sequence[Step], node: str, namespaces: Sequence[str]
) -> list[Step]:
    """Steps that replace the script's last ones. Most scripts get none."""
    if any(step.verb in ("coordinate", "retire") for step in script):
        return []  # the put might be refused instead of queued
    (namespace,) = stream.sample(namespaces, 1)
    (fault,) = stream.sample(FAULTS, 1)
    put = f"put {_KEY} tag=red about=Ivor queue=yes" + (" by=temp" if "revoke" in fault else "")
    lines = [
        "settle",
        "policy in={namespace} audit=reads",
        "offline at=start",
        put,
        "settle",
        "coordinate in={namespace}",
        *(call for call in CALLS if stream.below(2)),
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
