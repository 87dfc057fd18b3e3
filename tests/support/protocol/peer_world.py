"""A virtual world: real peers and signatures, virtual time and in-memory stores.

It performs effects in the driver's order, and delivers frames and datagrams after a latency. Links
can be broken, and nodes stopped and restarted.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from hive.errors import HiveError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody, MemoryBody
from hive.memory.deltas.delta import Kind
from hive.policy.durability import ReplicatedDurability
from hive.policy.epochs import OneEpoch
from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Answer, Author, Command, Join, Recall, Subscribe
from hive.protocol.config import PeerConfig
from hive.protocol.ingress.checks import STEPS
from hive.protocol.ingress.verdicts import Step
from hive.protocol.machine import Ticked, Verify
from hive.protocol.peer import Peer
from hive.protocol.state.digests import replica_digest
from hive.store.memory_store import MemoryStore
from hive.trust.capability import covers_namespace
from hive.trust.crypto.keys import SigningKey
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import NodePlace
from hive.trust.records import AgentRecord
from hive.wire.clock import HOUR_US, MILLISECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import DeltaId, Inception, PeerId
from simulations.engine.harness import QueueHarness
from simulations.peers.world.federation import START_US, Federation, own_node, peer_record
from simulations.peers.world.nodes import Custody
from simulations.peers.world.ports import ports_without_node
from simulations.peers.world.recall import answer_recall
from simulations.peers.world.signatures import SignatureCache
from tests.support.protocol.peer_federation import found, key

LATENCY_US = 5 * MILLISECOND_US


@dataclass
class Node:
    """One peer of the world and what the driver keeps for it."""

    name: str
    peer: Peer
    store: MemoryStore
    keys: Custody
    endpoint: ev.Endpoint
    records: tuple[bytes, ...]
    datagram_key: bytes
    is_up: bool = True
    skew_us: int = 0
    admitted: dict[PeerId, bytes] = field(default_factory=dict)
    answers: dict[int, Answer] = field(default_factory=dict)
    news: list[ev.Effect] = field(default_factory=list)
    store_fails: bool = False
    tick_at: int | None = None

    @property
    def machine(self) -> Peer:
        return self.peer


class Grants(CapabilityRules):
    """A policy that adds holder organisations under some prefixes."""

    def __init__(self, federation: Federation, grants: dict[str, Sequence[str]]) -> None:
        super().__init__()
        self.federation, self.grants = federation, grants

    def extra_holders(self, namespace: str) -> tuple[Inception, ...]:
        granted = (orgs for at, orgs in self.grants.items() if covers_namespace(at, namespace))
        return tuple(
            self.federation.orgs[org].record.record.inception for orgs in granted for org in orgs
        )

    def holder_prefixes(self) -> tuple[str, ...]:
        return tuple(self.grants)


class World(QueueHarness[Node]):
    """Simulated nodes, the links between them, and a virtual clock."""

    def __init__(self, federation: Federation) -> None:
        self.federation = federation
        self.nodes: dict[PeerId, Node] = {}
        self.cut: dict[tuple[PeerId, PeerId], None] = {}
        self.streams: dict[tuple[PeerId, PeerId], None] = {}
        self.verdicts = SignatureCache()
        super().__init__(self.nodes)
        self._request = 0
        self._greetings: dict[bytes, tuple[PeerId, PeerId]] = {}

    # Building.

    def add(
        self,
        org: str,
        name: str,
        region: str = "eu",
        agents: Sequence[Signed[AgentRecord]] = (),
        is_issuer: bool = False,
        steps: tuple[Step, ...] = STEPS,
        config: PeerConfig | None = None,
        store: MemoryStore | None = None,
        boot: int = 1,
        skew_us: int = 0,
        is_recovered: bool = False,
        is_restored: bool = False,
        law: CapabilityRules | None = None,
        cell: str = "cell-1",
    ) -> Node:
        """A node of an org with its agents' keys, knowing the federation's records."""
        record = self.federation.orgs[org].node(name, NodePlace(region, "zone-a", cell))
        signers: list[SigningKey] = [key(name), *(key(a.record.name) for a in agents)]
        if is_issuer:
            signers.append(self.federation.orgs[org].issuer_key)
        endpoint = ev.Endpoint(name, 7000)
        store = store or MemoryStore()
        keys = Custody(*signers)
        own = own_node(record, boot)
        signed = peer_record(own, key(name), endpoint)
        ports = ports_without_node(
            reader=store,
            custody=keys,
            epochs=OneEpoch(),
            law=law or CapabilityRules(),
            durability=ReplicatedDurability(),
        )
        peer = Peer(
            config or PeerConfig(),
            self.federation.id,
            own,
            signed,
            ports,
            seed=name.encode(),
            steps=steps,
        )
        records = (record.to_bytes(), *self.federation.chain(org))
        node = Node(name, peer, store, keys, endpoint, records, record.record.datagram_key)
        node.skew_us = skew_us
        self.nodes[own.peer] = node
        peer.recover(self.now(node), is_restored=is_restored)
        if not is_recovered:
            known = (*self.federation.records, record.to_bytes(), *(a.to_bytes() for a in agents))
            self.ask(node, AdmitRecords(known))
        self._put(0, own.peer, Ticked())
        return node

    def add_observer(self, **options) -> Node:
        """A node of bell, under a policy that lets every organisation hold everything."""
        law = Grants(self.federation, {"": tuple(self.federation.orgs)})
        return self.add("bell", "observer", law=law, **options)

    # Time.

    def now(self, node: Node) -> Now:
        wall = WallUs(START_US + self.now_us + node.skew_us)
        return Now(MonotonicUs(self.now_us), wall)

    def _now(self, node: Node) -> Now:
        return self.now(node)

    def _key(self, node: Node) -> PeerId:
        return node.peer.core.own.peer

    def run(self, seconds: float) -> None:
        """Runs virtual time forward."""
        self._run_to(self.now_us + int(seconds * 1_000_000))

    def run_until(self, is_done: Callable[[], bool], seconds_max: float) -> int:
        """Runs until a condition holds. Returns the virtual microseconds that this took."""
        began_us = self.now_us
        while not is_done():
            assert self.now_us - began_us < seconds_max * 1_000_000, "it took too long"
            self.run(0.001)
        return self.now_us - began_us

    def _answer(self, node: Node, event: ev.Event) -> None:
        self._put(0, self._key(node), event)

    def _holds(self, check) -> bool:
        return self.verdicts.of(check)

    def _sign(self, node: Node, effect: ev.SignAs) -> bytes:
        return node.keys.by_digest[effect.key].sign(effect.label, effect.digest)

    def let_pass(self, hours: int) -> None:
        """Skips idle hours, then renews every node's record and repeats the handshakes."""
        span_us = hours * HOUR_US
        self.now_us += span_us
        self._queue = [(at_us + span_us, *rest) for at_us, *rest in self._queue]
        begin_ms = (START_US + self.now_us) // 1_000
        up = [node for node in self.nodes.values() if node.is_up]
        for node in up:
            own = node.peer.core.own
            org = node.name.partition("-")[0]
            place = NodePlace(own.region, "zone-a", own.cell)
            record = self.federation.orgs[org].node(node.name, place, begin_ms).to_bytes()
            node.records = (record, *node.records[1:])
            self.ask(node, AdmitRecords((record,)))
        for node in up:
            for other in up:
                self._dial(node.peer.core.own.peer, other.endpoint)

    # Effects.

    def _perform(self, node: Node, effects: Sequence[ev.Effect]) -> None:
        for effect in effects:
            if isinstance(effect, ev.Store):
                if not self._store(node, effect):
                    return
            else:
                self._perform_one(node, effect)

    def _store(self, node: Node, effect: ev.Store) -> bool:
        own = node.peer.core.own.peer
        try:
            if node.store_fails:
                raise HiveError("the disk is gone")
            node.store.apply(effect.writes)
        except HiveError as error:
            self._put(0, own, ev.StoreFailed(effect.token, False, str(error)))
            return False
        self._put(0, own, ev.Stored(effect.token))
        return True

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        own = node.peer.core.own.peer
        match effect:
            case Verify() | ev.SignAs():
                super()._perform_one(node, effect)
            case ev.SendDatagram():
                if effect.receiver in node.admitted and self.is_linked(own, effect.receiver):
                    opened = ev.DatagramOpened(own, effect.kind, effect.payload)
                    self._put(LATENCY_US, effect.receiver, opened)
            case ev.SendFrame():
                if (own, effect.receiver) in self.streams:
                    frame = ev.FrameReceived(own, effect.payload)
                    self._put(LATENCY_US, effect.receiver, frame)
            case ev.Dial():
                self._dial(own, effect.endpoint)
            case ev.AdmitContact():
                self._admit(node, effect)
            case ev.WantChain():
                self._greet(effect.conversation, whole=True)
            case ev.OpenStream():
                self._open(own, effect.peer)
            case ev.RetireContact() | ev.CloseStream():
                self._close(own, effect.peer)
            case ev.Reply():
                node.answers[effect.request] = effect.answer
            case ev.RefuseContact() | ev.IssuersChanged() | ev.Store() | ev.TryStream():
                pass
            case _:
                node.news.append(effect)

    # Links.

    def is_linked(self, one: PeerId, other: PeerId) -> bool:
        node = self.nodes.get(other)
        return node is not None and node.is_up and (one, other) not in self.cut

    def _dial(self, own: PeerId, endpoint: ev.Endpoint) -> None:
        for other, node in self.nodes.items():
            if node.endpoint == endpoint and other != own and self.is_linked(own, other):
                for here, there in ((own, other), (other, own)):
                    conversation = here + there
                    self._greetings[conversation] = (here, there)
                    self._greet(conversation, whole=False)

    def _greet(self, conversation: bytes, whole: bool) -> None:
        here, there = self._greetings[conversation]
        node = self.nodes[there]
        records = node.records if whole else node.records[:1]
        self._put(LATENCY_US, here, ev.Greeted(conversation, node.endpoint, records))

    def _admit(self, node: Node, effect: ev.AdmitContact) -> None:
        own = node.peer.core.own.peer
        node.admitted[effect.peer] = effect.datagram_key
        other = self.nodes[effect.peer]
        if own in other.admitted:
            self._put(0, own, ev.Reached(effect.peer, other.endpoint))
            self._put(0, effect.peer, ev.Reached(own, node.endpoint))

    def _open(self, own: PeerId, other: PeerId) -> None:
        if not self.is_linked(own, other) or (own, other) in self.streams:
            return
        for here, there in ((own, other), (other, own)):
            self.streams[here, there] = None
            self._put(LATENCY_US, here, ev.StreamOpened(there))

    def _close(self, own: PeerId, other: PeerId) -> None:
        for here, there in ((own, other), (other, own)):
            if self.streams.pop((here, there), 0) is None:
                self._put(0, here, ev.StreamClosed(there))

    def partition(self, ones: Sequence[Node], others: Sequence[Node]) -> None:
        """Breaks every link between two groups."""
        for one in ones:
            for other in others:
                a, b = one.peer.core.own.peer, other.peer.core.own.peer
                self.cut[a, b] = self.cut[b, a] = None
                self._close(a, b)

    def heal(self) -> None:
        """Restores every link."""
        self.cut.clear()

    def stop(self, node: Node) -> None:
        """Kills a node: its memory is gone, its store stays."""
        own = node.peer.core.own.peer
        node.is_up = False
        for other in list(self.nodes):
            self._close(own, other)
            self.nodes[other].admitted.pop(own, None)

    # Users.

    def ask(self, node: Node, command: Command) -> int:
        """Sends a command to a node. Its answer appears in `node.answers`."""
        self._request += 1
        request = ev.RequestId(self._request)
        self._put(0, node.peer.core.own.peer, ev.Asked(request, command))
        return self._request

    def join_all(self, *nodes: Node) -> None:
        """Every node greets the first."""
        for node in nodes[1:]:
            first = nodes[0].endpoint
            self.ask(node, Join(((first.host, first.port),)))

    def remember(
        self, node: Node, agent: Signed[AgentRecord], *texts: str, namespace: str = "commons/notes"
    ) -> int:
        """Writes these texts as an agent of the node."""
        drafts = tuple(
            Draft(Kind.MEMORY, MemoryBody(_salt(text), text, "test", (), 0, 0)) for text in texts
        )
        return self.ask(node, Author(Inception(agent.record.inception), namespace, drafts))

    def forget(
        self,
        node: Node,
        agent: Signed[AgentRecord],
        *targets: DeltaId,
        namespace: str = "commons/notes",
    ) -> int:
        """Forgets these ids as an agent of the node."""
        draft = Draft(Kind.FORGET, ForgetBody(_salt("forget"), targets, "test"))
        return self.ask(node, Author(Inception(agent.record.inception), namespace, (draft,)))

    def recall(self, node: Node, agent: Signed[AgentRecord], text: str, prefix: str = "") -> int:
        """Runs a recall as an agent of the node."""
        asked = Recall(Inception(agent.record.inception), text, prefix, 10)
        if prefix:
            self.ask(node, Subscribe(asked.agent, prefix))
        self._request += 1
        request = ev.RequestId(self._request)
        self._perform(node, answer_recall(node.peer, request, asked, self.now(node)))
        return request

    def digests(self) -> list[bytes]:
        """The replica digest of every node that is up."""
        names = sorted({ns for node in self.nodes.values() for ns in node.store.namespaces()})
        return [replica_digest(node.store, names) for node in self.nodes.values() if node.is_up]


def three() -> tuple[World, Federation, list[Node], list[Signed[AgentRecord]]]:
    """Three connected nodes of three orgs under a 2-of-3 root, each with an agent."""
    federation = found("acme", "bell", "corp")
    world = World(federation)
    agents = [federation.orgs[name].agent(f"{name}-agent") for name in federation.orgs]
    nodes = [
        world.add(name, f"{name}-1", agents=(agent,), is_issuer=True)
        for name, agent in zip(federation.orgs, agents, strict=True)
    ]
    world.join_all(*nodes)
    world.run(20)
    return world, federation, nodes, agents


def _salt(text: str) -> bytes:
    return text.encode().ljust(32, b"-")[:32]
