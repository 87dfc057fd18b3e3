"""Finds the partners who share a project in another namespace than this person does.

If ann and bob invite each other and both accept, they only swap namespaces. So a person who changes
from one shared namespace to another writes a marker in the new one, whose targets are derived from
those that they left. Only the new namespace's holders see it. It says where its own organisation
writes, and changes nobody's binding.

Where a log has no marker, its writes show the same.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.memory.deltas.bodies import TARGET_COUNT_MAX
from hive.memory.deltas.delta import Kind
from hive.node.projects.layouts import Layout
from hive.node.projects.markers import markers_of, write_marker
from hive.node.projects.writer import Relocating
from hive.wire.clock import hlc_wall_us
from hive.wire.ids import DeltaId, RecordId, digest

REASON: Final = "sharing moved here"
_RECENT_COUNT: Final = 8
"""How far back in a log to look for an entry that is no forget."""


async def mark_move(node: Relocating, layout: Layout) -> None:
    """Tells the partners who also hold a namespace that the project left. Raises a `HiveError`."""
    partners = _partners(node, layout.home)
    left = [name for name in layout.closed if partners & _partners(node, name)]
    if left:
        await write_marker(node, layout.home, list(map(_target, left))[:TARGET_COUNT_MAX], REASON)


def moves_from(node: Relocating, namespace: str) -> dict[bytes, str]:
    """Where each partner has gone who left a namespace and has not returned."""
    markers = markers_of(node.store, _target(namespace))
    latest = {org: header for org, header, _ in sorted(markers, key=lambda m: m.header.hlc)}
    return {
        org: header.namespace
        for org, header in latest.items()
        if org in _partners(node, namespace)
        if _last_use_us(node, org, namespace, header.namespace) < hlc_wall_us(header.stamp)
    }


def partners_elsewhere(node: Relocating, layout: Layout) -> Iterator[tuple[bytes, str]]:
    """The partners whose hosts do not use the project's home, each with their namespace."""
    yield from moves_from(node, layout.home).items()
    left_us = layout.sharing.changed_ms * 1_000
    for namespace in layout.closed:
        for org in sorted(_partners(node, layout.home) & _partners(node, namespace)):
            there_us = _last_use_us(node, org, namespace, layout.home)
            if there_us > left_us and there_us > _last_use_us(node, org, layout.home, namespace):
                yield org, namespace


def _last_use_us(node: Relocating, org: bytes, namespace: str, other: str) -> int:
    """When an organisation last wrote in a namespace, or moved there from `other`; 0 if never."""
    store = node.store
    markers = markers_of(store, _target(other))
    headers = [marker.header for marker in markers if marker.header.namespace == namespace]
    for head in store.heads(namespace):
        first = max(1, head.sequence - _RECENT_COUNT + 1)
        recent = (held.delta.header for held in store.chain_slice(head.chain, first, _RECENT_COUNT))
        headers += [header for header in recent if header.kind != Kind.FORGET]
    its_own = (header for header in headers if node.trust.org_of(RecordId(header.leaf)) == org)
    return max((hlc_wall_us(header.stamp) for header in its_own), default=0)


def _partners(node: Relocating, namespace: str) -> set[bytes]:
    return {org for org in node.facades.access.receivers(namespace) if org != node.own.org}


def _target(namespace: str) -> DeltaId:
    return DeltaId(digest("hive/move-marker", namespace.encode()))
