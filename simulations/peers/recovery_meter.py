"""Measures how the membership recovers from each fault, and which death verdicts were wrong."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from hive.protocol import events as ev
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId

from ..engine.link_faults import Clog, Cut
from ..engine.measurements import Recovery
from ..engine.network import Paths
from ..engine.write_tracker import FaultEnd, WriteTracker
from .faults.catalogue import Fault, NetworkFault, NodeFault, PartialView, Revocation, Surrounded
from .invariants.guarantees import Guarantees
from .world.nodes import Node
from .world.simulation import World

PROBE_US: Final = 5 * SECOND_US
"""A suspicion this soon after a fault may come from a probe that the fault made fail."""


@dataclass(slots=True)
class _Scope:
    """Nodes, and paths between nodes."""

    nodes: set[int] = field(default_factory=set)
    paths: list[Paths] = field(default_factory=list)

    def includes(self, one: int, other: int) -> bool:
        if one in self.nodes or other in self.nodes:
            return True
        return any(paths.covers(one, other) or paths.covers(other, one) for paths in self.paths)


@dataclass(slots=True)
class _Ending:
    """The faults that ended at one time, such as the crashes of a region's nodes."""

    names: dict[str, None] = field(default_factory=dict)
    affected: _Scope = field(default_factory=_Scope)
    separated: _Scope = field(default_factory=_Scope)
    agreed_at_us: int | None = None


class RecoveryMeter:
    """Also tells the tracker when faults end, for its catch-up times."""

    def __init__(self, world: World, guarantees: Guarantees, tracker: WriteTracker) -> None:
        self._world = world
        self._guarantees = guarantees
        self._tracker = tracker
        self._endings: dict[int, _Ending] = {}
        """By time."""
        self._deaths: set[tuple[PeerId, int]] = set()
        self._justified: set[tuple[PeerId, int]] = set()
        """Both have a peer and its incarnation, so all nodes' copies of a verdict count once."""

    def fault_ended(self, fault: Fault) -> None:
        if isinstance(fault, Revocation):
            return  # it is permanent
        now_us = self._world.now_us
        if now_us not in self._endings:
            new = self._endings[now_us] = _Ending()
            end = FaultEnd(now_us, new.affected.includes, new.separated.includes)
            self._tracker.fault_ends.append(end)
        ending = self._endings[now_us]
        ending.names[fault.label] = None
        scopes = [ending.affected, ending.separated] if _separates(fault) else [ending.affected]
        for scope in scopes:
            if isinstance(fault, NetworkFault):
                scope.paths.append(Paths(fault.disturbance))
            elif isinstance(fault, NodeFault):
                scope.nodes.add(fault.node)
            elif isinstance(fault, PartialView):
                scope.nodes.add(fault.issuer(self._world).number)

    def check_membership(self) -> None:
        """Must be called after each virtual second, and when the run has converged."""
        waiting = [ending for ending in self._endings.values() if ending.agreed_at_us is None]
        if waiting and self._guarantees.agree_on_members():
            for ending in waiting:
                ending.agreed_at_us = self._world.now_us

    def recoveries(self, start_us: int) -> list[Recovery]:
        """Their times count from `start_us`."""
        return [
            Recovery(
                at_us - start_us,
                ", ".join(ending.names),
                None if ending.agreed_at_us is None else ending.agreed_at_us - at_us,
            )
            for at_us, ending in self._endings.items()
        ]

    def member_changed(self, observer: Node, news: ev.MemberNews) -> None:
        if news.state not in ("suspect", "dead"):
            return
        verdict = news.peer, news.incarnation
        if news.state == "dead":
            self._deaths.add(verdict)
        if verdict not in self._justified and self._was_unreachable(observer, news.peer):
            self._justified.add(verdict)

    @property
    def false_death_count(self) -> int:
        """The verdicts on a node that ran, and that every node which doubted it could reach."""
        return len(self._deaths - self._justified)

    def _was_unreachable(self, observer: Node, peer: PeerId) -> bool:
        world, own = self._world, observer.number
        other = world.number_of(peer)
        if other is None or not world.nodes[other].is_up:
            return True
        if world.network.is_cut(own, other) or world.network.is_cut(other, own):
            return True
        return self._tracker.was_separated(own, other, world.now_us - PROBE_US, world.now_us)


def _separates(fault: Fault) -> bool:
    """Whether the fault stops nodes or cuts them off, instead of only slowing them down."""
    if isinstance(fault, NetworkFault):
        return isinstance(fault.disturbance, Cut | Clog)
    is_down = isinstance(fault, NodeFault) and fault.keeps_down
    return is_down or isinstance(fault, Surrounded | PartialView)
