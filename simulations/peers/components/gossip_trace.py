"""The reference run that the compiled dissemination kernel must reproduce.

Deltas spread over a stable `overlay`, with streams and ingress modelled as in `gossip`. The trace
covers each frame's size and fields and every delivery. Shuffles, churn, regions, namespaces, relay
probes, credit and reconciliation are left out, and dropping a neighbour ends the run.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

from hive.errors import StateError
from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.dissemination.events import DeltasStored, Pushed, StoredDelta
from hive.protocol.dissemination.flow import Outflow
from hive.protocol.dissemination.messages import ID_BYTES, Graft, IHave, Prune, Sent, ids_in
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.messages import Push
from hive.wire.clock import Now
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

from ...engine.harness import EngineHarness
from ...engine.network import Network
from ...engine.randomness import Draws, entity_key
from ...engine.scheduler import Engine
from .gossip import INGRESS_US
from .gossip_figures import one_site
from .overlay import OverlayConfig, build_overlay, clock

NAMESPACE: Final = "commons/x"
PUSH, IHAVE, GRAFT, PRUNE, TICK, STORE = range(1, 7)


@dataclass(slots=True)
class _Node:
    number: int
    peer: PeerId
    machine: Disseminator
    drops: Draws
    arrived: dict[int, tuple[int, int]] = field(default_factory=dict)
    """For each delta, the time at which it was stored and the hop count of its push."""
    is_up: bool = True
    tick_at: int | None = None
    bytes_sent: int = 0


@dataclass(frozen=True, slots=True)
class _Incoming:
    """Deltas that are passing through ingress. `source` is None for a local write."""

    source: int | None
    hops: int
    deltas: tuple[int, ...]

    @property
    def sender(self) -> int:
        """The source as it is hashed into the trace: -1 for a local write."""
        return -1 if self.source is None else self.source


class _OpenOutflow(Outflow):
    """The sending end of a link whose receiver takes every push at once."""

    def is_window_full(self, now_us: int) -> bool:
        return False


class TreesWorld(EngineHarness[_Node]):
    """One cell of production dissemination machines."""

    tick_mark = TICK

    def __init__(self, config: OverlayConfig, seed: bytes) -> None:
        self.config = config
        topology = one_site()
        topology.add_spread(config.peer_count)
        self.network = Network(topology, seed)
        self.engine = Engine(self._deliver, config.peer_count)
        self.copies = [0] * config.written_count
        """The number of payloads received, by delta."""
        made = build_overlay(config, seed)
        for machine in made.machines:
            for link in machine.tree.links.values():
                link.outflow = _OpenOutflow()
        self.nodes = [
            _Node(number, peer, machine, Draws(seed, "full outbox", entity_key(number)))
            for number, (peer, machine) in enumerate(zip(made.peers, made.machines, strict=True))
        ]
        self._numbers = {peer: number for number, peer in enumerate(made.peers)}
        self._written = config.written(seed)
        for delta, (at_us, author) in enumerate(self._written):
            self._schedule_store(at_us, author, _Incoming(None, 0, (delta,)))

    def run(self) -> None:
        """Runs until `config.end_us`. Raises `StateError` if a node's neighbours change."""
        self.engine.run(self.config.end_us)

    def _deliver(self, destination: int, source: int, event: Any) -> None:
        node = self.nodes[destination]
        if isinstance(event, _Incoming):
            self._store(node, event)
        elif isinstance(event, Ticked):
            self._receive(node, event)
        else:
            self._frame(node, source, event)

    def _now(self, node: _Node) -> Now:
        return clock(self.engine.now_us)

    def _perform_one(self, node: _Node, effect: Any) -> None:
        if not isinstance(effect, Send):
            raise StateError(f"static views do not support {type(effect).__name__}")
        if label_of_untrusted(effect.payload) != Sent.LABEL:
            self._send(node, self._numbers[effect.receiver], effect.payload)

    def _set_timer(self, node: _Node, delay_us: int) -> None:
        if self.engine.now_us + delay_us < self.config.end_us:
            super()._set_timer(node, delay_us)

    def _send(self, node: _Node, receiver: int, payload: bytes) -> None:
        node.bytes_sent += len(payload)
        if self.config.loss_ppm and node.drops.hits(self.config.loss_ppm):
            return
        now_us = self.engine.now_us
        packet = self.network.frame(node.number, receiver, len(payload), now_us)
        self.engine.post(packet.at_us - now_us, receiver, node.number, payload, mark_of(payload))

    # Payloads.

    def _frame(self, node: _Node, source: int, payload: bytes) -> None:
        sender = self.nodes[source].peer
        if label_of_untrusted(payload) != Push.LABEL:
            self._feed(node, Received(sender, payload))
            return
        push = Push.from_body_untrusted(payload)
        ids = tuple(envelope[:ID_BYTES] for envelope in push.envelopes)
        self._feed(node, Pushed(sender, push.hops, bool(push.is_aside), push.gateway, ids))
        deltas = tuple(map(number_of, ids))
        for delta in deltas:
            self.copies[delta] += 1
        fresh = tuple(delta for delta in deltas if delta not in node.arrived)
        if fresh:
            self._schedule_store(INGRESS_US, node.number, _Incoming(source, push.hops, fresh))

    def _schedule_store(self, wait_us: int, number: int, incoming: _Incoming) -> None:
        mark = hash((STORE, incoming.sender, incoming.hops, *incoming.deltas))
        self.engine.post(wait_us, number, number, incoming, mark)

    def _store(self, node: _Node, incoming: _Incoming) -> None:
        """Stores the deltas, except those that another push has delivered in the meantime."""
        now_us, traces = self.engine.now_us, self.engine.traces
        fresh = [delta for delta in incoming.deltas if delta not in node.arrived]
        for delta in fresh:
            node.arrived[delta] = now_us, incoming.hops
            fields = (traces[node.number], now_us, delta, incoming.sender, incoming.hops)
            traces[node.number] = hash(fields)
        if fresh:
            source = None if incoming.source is None else self.nodes[incoming.source].peer
            self._feed(node, DeltasStored(tuple(map(self._stored, fresh)), source))

    def _stored(self, delta: int) -> StoredDelta:
        envelope = envelope_of(delta, self.config.payload_bytes)
        made_at_us = clock(self._written[delta][0]).wall_us
        return StoredDelta(envelope[:ID_BYTES], NAMESPACE, (), made_at_us, envelope)


def envelope_of(delta: int, size: int) -> bytes:
    """A placeholder delta of `size` bytes: its number as the id, and then padding."""
    return delta.to_bytes(ID_BYTES, "big") + bytes(size - ID_BYTES)


def number_of(id: bytes) -> int:
    """The delta number that an id encodes."""
    return int.from_bytes(id, "big")


def mark_of(payload: bytes) -> int:
    """Hashes a frame's size, kind and fields for the trace."""
    fields: list[int]
    match label_of_untrusted(payload):
        case Push.LABEL:
            push = Push.from_body_untrusted(payload)
            ids = [number_of(envelope[:ID_BYTES]) for envelope in push.envelopes]
            fields = [PUSH, push.hops, push.is_aside, len(push.gateway), *ids]
        case IHave.LABEL:
            digest = IHave.from_body_untrusted(payload)
            fields = [IHAVE, *map(number_of, ids_in(digest.ids)), *digest.hops]
        case Graft.LABEL:
            fields = [GRAFT, *map(number_of, ids_in(Graft.from_body_untrusted(payload).ids))]
        case _:
            Prune.from_body_untrusted(payload)
            fields = [PRUNE]
    return hash((len(payload), *fields))
