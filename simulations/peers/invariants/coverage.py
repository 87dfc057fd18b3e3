"""Counts the situations that a run exercised.

A sweep fails if something that its scenario lists under `occurs` never happened.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.protocol import events as ev
from hive.protocol.commands import Answer, Authored, Declined
from hive.protocol.ports import Write
from hive.protocol.state.place import Level

from ..faults.byzantine import LIES
from ..faults.swarm import DRAWS
from ..world.nodes import Node
from ..world.simulation import World

SITUATIONS: Final = (
    *DRAWS,
    *(f"lie: {lie}" for lie in LIES),
    "agent revoked",
    "arrived late",
    "batches kept and not acknowledged",
    "bit flipped",
    "datagram changed",
    "datagram lost",
    "datagram repeated",
    "declined: not_fresh",
    "declined: outside_residency",
    "declined: revoked",
    "declined: store_failed",
    "declined: store_full",
    "dropped: not_authentic",
    "dropped: replayed",
    "dropped: unknown_sender",
    "dropped: wrong_boot",
    "fork found",
    "fork healed",
    "fork of what is bound, carried out",
    "kept from whom liars surround",
    "in a ring of cells",
    "in a ring of clusters",
    "member dead",
    "member left",
    "member suspect",
    "met at an older version",
    "reconciled deltas",
    "record torn",
    "refused: body_mismatch",
    "refused: forged_signature",
    "refused: not_covered",
    "refused: not_a_holder",
    "refused: outside_residency",
    "refused: residency_unlawful",
    "refused: shunned",
    "restarted",
    "store failed",
    "stopped by its disk",
    "stream broken",
    "stream closed",
    "surrounded by liars",
    "suspicion refuted",
    "taken from another cluster",
    "taken from another organisation",
    "taken from another region",
    "text kept after a cut",
    "unsynced batches lost",
    "versions apart",
    "written while a region is down",
    "written while cut off",
)
"""The names that can be counted: fault classes, attacks and their consequences."""


RINGS: Final = {Level.CLUSTER: "in a ring of cells", Level.REGION: "in a ring of clusters"}


def note_rings(world: World, node: Node) -> None:
    """Counts the super-peer rings of which a running node is a member."""
    for level, name in RINGS.items():
        if node.is_up and node.machine.hierarchy.is_in_ring(level):
            world.note(name)


class Coverage:
    """A `Watcher` that counts the situations that occur in a run."""

    def __init__(self, world: World) -> None:
        self._world = world

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """See `Watcher`."""

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """See `Watcher`."""

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """See `Watcher`."""
        note = self._world.note
        note(type(answer).__name__.lower())
        match answer:
            case Authored():
                self._written(node)
            case Declined():
                note(f"declined: {answer.refusal.reason.code}")
            case _:
                pass

    def told(self, node: Node, news: ev.Effect) -> None:
        """See `Watcher`."""
        note = self._world.note
        match news:
            case ev.RefusedNews():
                note(f"refused: {news.refusal.reason.code}", news.count)
            case ev.MemberNews() if news.peer == node.id:
                note("suspicion refuted")
            case ev.MemberNews():
                note(f"member {news.state}")
            case ev.ForkHealed():
                note("fork healed")
            case ev.ForkNews():
                note("fork found")
            case ev.ReconciledNews() if news.received:
                note("reconciled deltas", news.received)
            case ev.Admitted() if news.sender is not None:
                self._taken(node, news)
            case _:
                pass

    def _written(self, node: Node) -> None:
        """Counts an acknowledged write that was made during a partition or a region's outage."""
        world = self._world
        up = [other.number for other in world.nodes if other.is_up and other is not node]
        is_cut = world.network.is_cut
        if any(is_cut(node.number, other) or is_cut(other, node.number) for other in up):
            world.note("written while cut off")
        regions = {other.identity.region: False for other in world.nodes}
        regions.update({n.identity.region: True for n in world.nodes if n.is_up})
        if not all(regions.values()):
            world.note("written while a region is down")

    def _taken(self, node: Node, news: ev.Admitted) -> None:
        """Counts deltas that were received from another organisation, region or cluster."""
        world = self._world
        source = None if news.sender is None else world.number_of(news.sender)
        if source is None:
            return
        count = sum(run.count for run in news.runs)
        here, there = (world.network.topology.place(n) for n in (node.number, source))
        if world.nodes[source].identity.org != node.identity.org:
            world.note("taken from another organisation", count)
        if here.region != there.region:
            world.note("taken from another region", count)
        if here.cluster != there.cluster:
            world.note("taken from another cluster", count)
