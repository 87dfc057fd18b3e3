"""Checks that a network works as before once its faults have ended.

H1: the overlay joins up and writes are accepted again. Every node must be fresh. A sample of the
nodes also write, because one write from each would cost more than the rest of the run.

H2: traffic returns to its idle level, and the faults have not multiplied the governance log's work.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from hive.protocol.certified_log.anchors.index import ANCHOR
from hive.protocol.certified_log.anchors.table import REPORT
from hive.protocol.commands import Authored, Declined
from hive.protocol.core import Effects
from hive.protocol.peer import Peer
from hive.protocol.state.place import Level
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import Inception
from hive.wire.randomness import Stream

from ..peers.governance.past import write
from ..peers.invariants.guarantees import Guarantees
from ..peers.world.federation import COMMONS
from ..peers.world.nodes import Node
from ..peers.world.simulation import World

WRITER_COUNT: Final = 2
"""Nodes that write to the commons. One node of each organisation also writes privately."""
WINDOW_S: Final = 10
"""Traffic is averaged over one interval between freshness statements."""
ANCHORS_PER_WRITE_MAX: Final = 2
"""The writer's command, and that of one node that stands in for it."""

# The most that an idle node sends, in bytes a second. They leave a margin for periodic work.
IDLE_PER_SWIM_GROUP: Final = 700
IDLE_PER_ISSUER: Final = 250
IDLE_WITH_LOG: Final = 1_000
IDLE_PER_FOLLOWING_VOTER: Final = 6_000


@dataclass(slots=True)
class _Probe:
    """A write that is repeated until it is accepted."""

    node: Node
    namespace: str
    request: int = 0
    refusal: str = "no answer"

    @property
    def is_accepted(self) -> bool:
        return isinstance(self.node.answers.get(self.request), Authored)

    def attempt(self, world: World) -> None:
        answer = self.node.answers.get(self.request)
        if isinstance(answer, Declined):
            self.refusal = answer.refusal.reason.code
        elif self.request:
            return
        text = f"probe {self.node.asked_count} of node {self.node.number}"
        self.request = world.ask(self.node, write(self.node, self.namespace, text))


class Healing:
    """Checks H1 and H2 in one run. Traffic must be idle within `idle_s` of convergence."""

    def __init__(self, world: World, guarantees: Guarantees, idle_s: int) -> None:
        self._world, self._guarantees, self._idle_s = world, guarantees, idle_s
        self._probes: list[_Probe] = []
        self._anchors: dict[tuple[bytes, str], set[bytes]] = {}
        """The signatures of the committed anchor commands, by proposer and kind."""
        world.on_start.append(self._started)

    def _started(self, peer: Peer, node: Node) -> None:
        peer.governance.listeners.append(partial(self._applied, peer))

    def _applied(self, peer: Peer, now: Now) -> Effects:
        entry = peer.governance.log.ledger.last
        for command in entry.commands if entry else ():
            if command.kind in (ANCHOR, REPORT):
                self._anchors.setdefault((command.node, command.kind), set()).add(command.signature)
        return []

    def tick(self) -> bool:
        """Called every second after the faults. Returns whether H1 does not hold yet."""
        self._probes = self._probes or self._draw_probes()
        for probe in self._probes:
            probe.attempt(self._world)
        return not all(holds for holds, _, _ in self._conditions())

    def conclude(self) -> None:
        """Checks H1, once the nodes have converged or the time limit has passed."""
        for holds, node, text in self._conditions():
            self._guarantees.expect("H1", holds, node, text)

    def check_idle(self) -> None:
        """Checks H2. It runs the world on until traffic is idle."""
        self._check_traffic()
        self._check_anchors()

    def _draw_probes(self) -> list[_Probe]:
        revoked = self._guarantees.truth.revocations
        writers = [
            node
            for node in self._guarantees.honest
            if Inception(node.identity.agents[0].record.inception) not in revoked
        ]
        Stream(self._world.seed, "healing").shuffle(writers)
        by_org = {node.identity.org: node for node in writers}
        return [
            *(_Probe(node, f"{COMMONS}/notes") for node in writers[:WRITER_COUNT]),
            *(_Probe(node, f"{org}/notes") for org, node in by_org.items()),
        ]

    def _conditions(self) -> Iterator[tuple[bool, Node, str]]:
        for probe in self._probes:
            text = f"cannot write to {probe.namespace}: {probe.refusal}"
            yield probe.is_accepted, probe.node, text
        running = [node for node in self._world.nodes if node.is_up]
        for node in running:
            if node.number not in self._guarantees.liars:
                is_fresh = node.machine.core.freshness.is_fresh(self._world.now(node))
                yield is_fresh, node, "is not fresh, so it cannot write"
        for prefix in (COMMONS, *self._world.federation.orgs):
            holders = [node for node in running if prefix in (COMMONS, node.identity.org)]
            if len(holders) > 1:
                count = _reached_count(holders, f"{prefix}/notes")
                text = f"can push {prefix} to only {count} of its {len(holders)} holders"
                yield count == len(holders), holders[0], text

    def _check_traffic(self) -> None:
        world, totals = self._world, [self._bytes_sent()]
        for _ in range(max(self._idle_s, WINDOW_S)):
            world.run(world.now_us + SECOND_US)
            totals = [*totals[-WINDOW_S:], self._bytes_sent()]
            rate = (totals[-1] - totals[0]) // WINDOW_S
            limit = sum(self._idle_rate_max(node) for node in world.nodes if node.is_up)
            if len(totals) > WINDOW_S and rate <= limit:
                break
        text = f"the nodes still send {rate:,} B/s, and idle ones at most {limit:,}"
        self._guarantees.expect("H2", rate <= limit, None, text)

    def _bytes_sent(self) -> int:
        return sum(each.bytes_count for each in self._world.network.traffic_table().values())

    def _idle_rate_max(self, node: Node) -> int:
        peer, log = node.unwrapped, node.unwrapped.governance.log
        return (
            IDLE_PER_SWIM_GROUP * sum(peer.hierarchy.group(level) is not None for level in Level)
            + IDLE_PER_ISSUER * len(peer.core.trust.freshness_issuers)
            + IDLE_WITH_LOG * log.is_enabled
            + IDLE_PER_FOLLOWING_VOTER * (log.voter is not None and not log.is_leader)
        )

    def _check_anchors(self) -> None:
        """A node's first command of each kind reports its history, so it needs no write."""
        if not self._anchors:
            return
        count = sum(len(commands) - 1 for commands in self._anchors.values())
        writes = self._world.sometimes.get("authored", 0)
        text = f"{writes} writes became {count} anchor commands"
        self._guarantees.expect("H2", count <= ANCHORS_PER_WRITE_MAX * writes, None, text)


def _reached_count(holders: Sequence[Node], namespace: str) -> int:
    """How many holders a push from the first one can reach, over links that carry the namespace."""
    reached, others = [holders[0]], {node.id: node for node in holders[1:]}
    for node in reached:
        disseminator = node.unwrapped.replication.disseminator
        for peer, link in disseminator.tree.links.items():
            if peer in others and link.wants(namespace) and disseminator.carries(peer, namespace):
                reached.append(others.pop(peer))
    return len(reached)
