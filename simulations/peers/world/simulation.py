"""Simulates whole peers with real bytes and signatures under virtual time.

Effects are performed as in a real driver: a `Store` and everything after it wait for the disk, and
events queue in the node's `Inbox` while the CPU is busy. Faults and user actions run between engine
steps, so they do not reorder events.

A watcher sees durable writes, replies, reports and exceptions. A node that raised stays down.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, Protocol

from hive.errors import StoreError
from hive.node.concurrency.origins import origin_of
from hive.node.runtime.inbox import TICK_WAIT_US_MAX, Inbox
from hive.policy.durability import ReplicatedDurability
from hive.policy.epochs import OneEpoch
from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Answer, Command, Join, Recall, Subscribe
from hive.protocol.config import PeerConfig, PeerPorts
from hive.protocol.core import OwnNode
from hive.protocol.machine import SignatureMade, Ticked, Verified, Verify
from hive.protocol.peer import Peer
from hive.protocol.peer_records import SignedRecord
from hive.protocol.ports import LawPort, Write
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import OwnIdentity
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import DeltaId, FederationId, PeerId

from ...engine.network import Network, NetworkConfig
from ...engine.scheduler import Engine, Journal
from ...engine.topology import Place, Topology
from .disks import SYNC_US, PendingBatch
from .events import Alarm, CpuFree, LinkTimer, LocalEvent, NodeEvent, PowerCut, Synced, mark_of
from .federation import Federation, own_node, peer_record
from .links import Links
from .livelock import StormDetector
from .nodes import Custody, Identity, Machine, Node
from .ports import ports_without_node
from .recall import answer_recall
from .shaping import Shaper
from .signatures import InlineChecks, SignatureCache

VERIFY_US: Final = 60
SIGN_US: Final = 25
"""The virtual time that a node takes to verify a signature, and to make one."""
INBOX_COUNT_MAX: Final = 4_096
"""The size of the real driver's queue. Network events beyond it are dropped and counted."""

Wrap = Callable[[Peer, Node], Machine]


class PeerFactory(Protocol):
    """A peer factory, with the signature of `Peer`'s constructor."""

    def __call__(
        self,
        config: PeerConfig,
        federation: FederationId,
        own: OwnNode,
        own_record: SignedRecord,
        ports: PeerPorts,
        *,
        seed: bytes,
    ) -> Peer:
        """Builds a peer that has not yet recovered its state."""


class Watcher(Protocol):
    """An observer that checks guarantees during a run."""

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """Called when writes have become durable at a node."""

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """Called when a node answers a user's request."""

    def told(self, node: Node, news: ev.Effect) -> None:
        """Called for each notification that a peer emits."""

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """Called when a peer raises an exception."""


class Listener(Protocol):
    """An observer of every message, after decryption."""

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        """Called just before a peer receives a frame or a decrypted datagram."""


class World:
    """Simulated nodes, the network between them, and virtual time."""

    def __init__(
        self,
        federation: Federation,
        topology: Topology,
        seed: bytes,
        *,
        network: NetworkConfig | None = None,
        config: PeerConfig | None = None,
        datagrams: DatagramConfig | None = None,
        law: LawPort | None = None,
        make: PeerFactory = Peer,
        journal: Journal | None = None,
    ) -> None:
        self.federation = federation
        self.network = Network(topology, seed, network)
        self.engine = Engine(self._deliver, journal=journal)
        self.shaper = Shaper(self)
        self.links = Links(self, datagrams or DatagramConfig())
        self.nodes: list[Node] = []
        self.sometimes: dict[str, int] = {}
        self.verdicts = SignatureCache()
        self.inline_checks = InlineChecks()
        self.watchers: list[Watcher] = []
        self.listeners: list[Listener] = []
        self.performing: ev.Effect | None = None
        """The effect that causes the packets which are being sent, if a peer asked for them."""
        self.wraps: dict[int, Wrap] = {}
        self.on_start: list[Callable[[Peer, Node], None]] = []
        """Called with each new peer before it recovers."""
        self.on_ask: list[Callable[[Node, int, Command], None]] = []
        """Called with each command and the number of its request."""
        self.surrounded: dict[int, None] = {}
        self.flipped: dict[DeltaId, None] = {}
        self.seed = seed
        self.law: LawPort = law or CapabilityRules()
        self._config = config or PeerConfig()
        self._make = make
        self._numbers: dict[PeerId, int] = {}

    # Node life cycle.

    def add(self, identity: Identity, place: Place) -> Node:
        """Adds a node without starting it."""
        number = self.engine.add_entity()
        assert self.network.topology.add(place) == number
        org = self.federation.orgs[identity.org]
        signers = [org.key(identity.name)]
        signers += [org.key(agent.record.name) for agent in identity.agents]
        if identity.is_issuer:
            signers.append(org.issuer_key)
        node = Node(
            number=number,
            identity=identity,
            id=own_node(identity.record, 1).peer,
            custody=Custody(*signers),
            records=(identity.record.to_bytes(), *self.federation.chain(identity.org)),
            watch=StormDetector(number),
        )
        self.nodes.append(node)
        self._numbers[node.id] = number
        self.links.add(node)
        return node

    def rename(self, node: Node, identity: Identity) -> None:
        """Gives a stopped node a new identity. It keeps the keys of its agents."""
        del self._numbers[node.id]
        for other in self.nodes:
            other.admitted.pop(node.number, None)
        node.identity = identity
        node.id = own_node(identity.record, 1).peer
        signer = self.federation.orgs[identity.org].key(identity.name)
        node.custody.by_digest[signer.public.digest] = signer
        node.records = (identity.record.to_bytes(), *node.records[1:])
        self._numbers[node.id] = node.number

    def start(self, node: Node, bootstrap: Sequence[ev.Endpoint] = ()) -> None:
        """Starts a node from the durable content of its disk."""
        node.boot += 1
        self.inline_checks.restart(node)
        own = own_node(node.identity.record, node.boot)
        org = self.federation.orgs[node.identity.org]
        key = org.datagram_key(node.identity.name)
        shown = OwnIdentity(
            own.peer, key, node.records[0], node.records[1:], node.boot, node.versions
        )
        signed = peer_record(own, org.key(node.identity.name), node.identity.endpoint)
        ports = self._ports(node)
        seed = self.seed + node.boot.to_bytes(4, "big")
        self.links.begin(node, shown, seed)
        peer = self._make(self._config, self.federation.id, own, signed, ports, seed=seed)
        core = peer.core
        node.lanes = Inbox(
            partial(self.now, node),
            core.budgets.org_of,
            partial(origin_of, core),
            is_paused=lambda flow: False,
        )
        for started in self.on_start:
            started(peer, node)
        wrap, node.unwrapped = self.wraps.get(node.number), peer
        node.peer = peer if wrap is None else wrap(peer, node)
        self.inline_checks.node = node
        try:
            node.peer.recover(self.now(node))
        except Exception as error:  # noqa: BLE001 (told to the watchers)
            # A node must be able to start from whatever it stored, so this is a violation.
            self._report_failure(node, Ticked(), error)
            return
        finally:
            self.inline_checks.node = None
        agents = (agent.to_bytes() for agent in node.identity.agents)
        known = (*self.federation.records, node.records[0], *agents)
        self.ask(node, AdmitRecords(known))
        self.put(0, node.number, node.number, LocalEvent(node.boot, Ticked()))
        if bootstrap:
            self.ask(node, Join(tuple((at.host, at.port) for at in bootstrap)))

    def _ports(self, node: Node) -> PeerPorts:
        return ports_without_node(
            reader=node.store,
            custody=node.custody,
            epochs=OneEpoch(),
            law=self.law,
            durability=ReplicatedDurability(),
            has_queued_pushes=lambda peer: node.lanes.has_pushes_of(peer),
        )

    def stop(self, node: Node, survivors: int = 0) -> int:
        """Crashes a node, and returns the number of lost batches.

        Its memory is lost, and so are its unsynced batches except the first `survivors`.
        """
        self.links.end(node)
        node.peer = None
        lost, kept = node.disk.crash(survivors)
        for writes in kept:
            self._watch_commit(node, writes)
        if kept:
            self.note("batches kept and not acknowledged", len(kept))
        return lost

    def cut_power(self, node: Node, survivors: int) -> None:
        """Crashes a node during a write. Batches that reached the disk stay, unacknowledged."""
        self.note("unsynced batches lost", self.stop(node, survivors))

    def note(self, name: str, count: int = 1) -> None:
        """Counts an occurrence, so that a sweep can check that its scenario covered it."""
        self.sometimes[name] = self.sometimes.get(name, 0) + count

    # Time.

    @property
    def now_us(self) -> int:
        """Virtual time."""
        return self.engine.now_us

    def now(self, node: Node) -> Now:
        """The node's own clocks."""
        return node.clock.read(self.engine.now_us)

    def put(self, delay_us: int, destination: int, source: int, what: NodeEvent) -> None:
        """Schedules an event at a node."""
        self.engine.post(delay_us, destination, source, what, mark_of(what))

    def run(self, until_us: int) -> None:
        """Runs virtual time forward."""
        self.engine.run(until_us)

    def number_of(self, peer: PeerId) -> int | None:
        """The node number of a peer, or None if it is unknown."""
        return self._numbers.get(peer)

    def issuer_of(self, number: int) -> Node:
        """The node that holds the issuer key of a node's organisation."""
        org = self.nodes[number].identity.org
        return next(x for x in self.nodes if x.identity.is_issuer and x.identity.org == org)

    # Event delivery.

    def _deliver(self, destination: int, source: int, what: NodeEvent) -> None:
        if type(what) is LinkTimer:
            what.action()
            return
        node = self.nodes[destination]
        if node.peer is None:
            return
        node.watch.happens(what, self.engine.now_us)
        if isinstance(what, PowerCut):
            if what.boot == node.boot:
                self.cut_power(node, what.survivors)
        elif isinstance(what, CpuFree):
            if what.boot == node.boot:
                self._drain_inbox(node)
        elif node.is_draining or node.free_us > self.engine.now_us:
            self._queue_in_inbox(node, source, what)
        else:
            self._dispatch(node, source, what)

    def _queue_in_inbox(self, node: Node, source: int, what: NodeEvent) -> None:
        is_full = len(node.inbox) + len(node.lanes) >= INBOX_COUNT_MAX
        if is_full and not isinstance(what, LocalEvent | Alarm | Synced):
            node.dropped_count += 1
            return
        if not node.is_draining:
            node.is_draining = True
            self.put(
                node.free_us - self.engine.now_us, node.number, node.number, CpuFree(node.boot)
            )
        node.inbox.append((source, what))

    def _drain_inbox(self, node: Node) -> None:
        """Works as the driver does: reads the sockets, handles an event, and runs due timers."""
        while node.inbox or node.lanes or node.tick_by_us is not None:
            if node.free_us > self.engine.now_us:
                left = node.free_us - self.engine.now_us
                self.put(left, node.number, node.number, CpuFree(node.boot))
                return
            while node.inbox:
                self._dispatch(node, *node.inbox.popleft())
            if (event := node.lanes.take()) is not None:
                self._handle_now(node, event)
            if node.tick_by_us is None or (
                node.lanes.has_marked and self.engine.now_us < node.tick_by_us
            ):
                continue
            node.tick_by_us = None
            node.alarm_us = None
            self._wake(node)
        node.is_draining = False

    def _spend(self, node: Node, event: ev.Event, effects: Sequence[ev.Effect]) -> None:
        """Keeps the CPU busy for the time that the event has cost."""
        cost_us = node.cost_us
        if isinstance(event, ev.FrameReceived):
            cost_us += node.frame_cost_us
        for effect in effects if node.delta_cost_us else ():
            if isinstance(effect, ev.Admitted):
                cost_us += node.delta_cost_us * sum(run.count for run in effect.runs)
            elif isinstance(effect, ev.TrustNews):
                cost_us += node.delta_cost_us
        if cost_us:
            node.cpu_us += cost_us
            node.free_us = max(node.free_us, self.engine.now_us) + cost_us

    def _on_alarm(self, node: Node) -> None:
        if not node.is_draining:
            node.alarm_us = None
            self._wake(node)
        elif node.tick_by_us is None:
            node.tick_by_us = self.engine.now_us + TICK_WAIT_US_MAX
            node.lanes.mark_datagrams()

    def _dispatch(self, node: Node, source: int, what: NodeEvent) -> None:
        match what:
            case LocalEvent():
                if what.boot == node.boot:
                    self.handle(node, what.event)
            case Alarm():
                is_stale = node.alarm_us is None or node.alarm_us > self.engine.now_us
                if what.boot == node.boot and not is_stale:
                    self._on_alarm(node)
            case Synced():
                if what.boot == node.boot:
                    self._synced(node)
            case CpuFree() | PowerCut() | LinkTimer():
                pass
            case _:
                self.links.arrived(node, source, what)

    def handle(self, node: Node, event: ev.Event) -> None:
        """Passes an event to the node's peer, at once unless others are waiting."""
        if node.is_draining:
            node.lanes.put(event)
        else:
            self._handle_now(node, event)

    def _handle_now(self, node: Node, event: ev.Event) -> None:
        if node.peer is None:
            return
        if isinstance(event, ev.FrameReceived | ev.DatagramOpened):
            for listener in self.listeners:
                listener.delivered(node, event.sender, event.untrusted_payload)
        self.inline_checks.node = node
        try:
            effects = node.peer.handle(event, self.now(node))
            deadline = node.peer.deadline
        except Exception as error:  # noqa: BLE001 (told to the watchers)
            # An exception violates P13. The watchers report it, and the node crashes.
            self._report_failure(node, event, error)
            return
        finally:
            self.inline_checks.node = None
        self._spend(node, event, effects)
        self._perform(node, effects)
        self.arm(node, deadline)

    def _report_failure(self, node: Node, event: ev.Event, error: Exception) -> None:
        for watcher in self.watchers:
            watcher.failed(node, event, error)
        self.stop(node)

    def _wake(self, node: Node) -> None:
        """Handles a timer: ticks the peer, the datagram machine or both, whichever is due."""
        node.watch.wakes(node.machine, self.engine.now_us, self.now(node).monotonic_us)
        deadline = node.machine.deadline
        if deadline is None or deadline <= self.now(node).monotonic_us:
            self._handle_now(node, Ticked())
        else:
            self.arm(node, deadline)
        self.links.tick(node)

    def arm(self, node: Node, deadline: MonotonicUs | None) -> None:
        """Sets the node's timer for the deadline, unless an earlier timer is set."""
        if deadline is None:
            return
        delay_us = node.clock.delay_us(deadline, self.engine.now_us)
        due_us = self.engine.now_us + delay_us
        if node.alarm_us is None or due_us < node.alarm_us:
            node.alarm_us = due_us
            self.put(delay_us, node.number, node.number, Alarm(node.boot))

    # Effects.

    def _perform(self, node: Node, effects: Sequence[ev.Effect]) -> None:
        for position, effect in enumerate(effects):
            if isinstance(effect, ev.Store):
                self._write(node, PendingBatch(effect, tuple(effects[position + 1 :])))
                return
            self._perform_one(node, effect)

    def _write(self, node: Node, waiting: PendingBatch) -> None:
        self._sync(node, node.disk.submit(waiting))
        if node.power_cut is not None:
            cut, node.power_cut = PowerCut(node.boot, node.power_cut), None
            self.put(SYNC_US * node.disk.slowness // 2, node.number, node.number, cut)

    def _sync(self, node: Node, delay_us: int | None) -> None:
        if delay_us is not None:
            self.put(delay_us, node.number, node.number, Synced(node.boot))

    def _synced(self, node: Node) -> None:
        for waiting in node.disk.synced():
            token = waiting.store.token
            error = node.disk.commit(waiting.store.writes)
            if error is not None:
                self.note("store failed")
                self._post_local(node, ev.StoreFailed(token, node.disk.is_full, str(error)))
                continue
            self._watch_commit(node, waiting.store.writes)
            self._perform(node, waiting.behind)
            self._post_local(node, ev.Stored(token))
        self._sync(node, node.disk.next_sync_us())

    def _watch_commit(self, node: Node, writes: Sequence[Write]) -> None:
        for watcher in self.watchers:
            watcher.committed(node, writes)

    def _post_result(self, node: Node, result: ev.Event, delay_us: int) -> None:
        """Returns the result of a computation.

        A busy node with a cost for deltas pays for it there, and gets it before its next frame.
        Otherwise it would take its whole backlog at no cost, which the driver cannot.
        """
        if node.is_draining and node.delta_cost_us:
            node.lanes.put(result)
        else:
            self._post_local(node, result, delay_us)

    def _post_local(self, node: Node, event: ev.Event, delay_us: int = 0) -> None:
        self.put(delay_us, node.number, node.number, LocalEvent(node.boot, event))

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        match effect:
            case Verify():
                verdicts = tuple(self.verdicts.of(check) for check in effect.checks)
                node.verified_count += len(verdicts)
                delay_us = VERIFY_US * len(verdicts)
                self._post_result(node, Verified(effect.token, verdicts), delay_us)
            case ev.SignAs():
                signer = node.custody.by_digest.get(effect.key)
                signature = b"" if signer is None else signer.sign(effect.label, effect.digest)
                node.signed_count += signer is not None
                made = SignatureMade(effect.token, signature)
                if node.agent_sign_us and effect.key == node.identity.agents[0].record.key.digest:
                    self._post_local(node, made, node.agent_sign_us)
                    node.agent_sign_us = 0
                else:
                    self._post_result(node, made, SIGN_US)
            case ev.Reply():
                node.answers[effect.request] = effect.answer
                for watcher in self.watchers:
                    watcher.answered(node, effect.request, effect.answer)
            case ev.IssuersChanged():
                pass
            case _ if not self._perform_on_links(node, effect):
                for watcher in self.watchers:
                    watcher.told(node, effect)

    def _perform_on_links(self, node: Node, effect: ev.Effect) -> bool:
        self.performing = effect
        is_performed = self.links.perform(node, effect)
        self.performing = None
        return is_performed

    # User requests.

    def ask(self, node: Node, command: Command) -> int:
        """Sends a command to a running node. Returns the key of its answer in `node.answers`."""
        node.asked_count += 1
        request = ev.RequestId(node.asked_count)
        for asked in self.on_ask:
            asked(node, request, command)
        self._post_local(node, ev.Asked(request, command))
        return request

    def recall(self, node: Node, asked: Recall) -> int:
        """Recalls at once, outside the state machine; the answer is then in `node.answers`."""
        if asked.prefix:
            self.ask(node, Subscribe(asked.agent, asked.prefix))
        node.asked_count += 1
        request = ev.RequestId(node.asked_count)
        try:
            self._perform(node, answer_recall(node.unwrapped, request, asked, self.now(node)))
        except StoreError:
            self.note("search failed")  # the caller gets the error, and the node keeps running
        return request
