"""The peer: composes the machines; the seams between them are here, in `neighbours` (contacts,
membership, discovery), `consequences` (of what was decided about deltas and records),
`accusations` (forks) and `stores` (what is not durable yet).

Theory of operation. One door: `handle(event, now) -> effects`. An event goes to the part it
belongs to; what that part says is translated here into effects for the driver and into events
for other parts:

- a greeting's records go to recordkeeping, then introductions judge the node record;
- a complete contact joins membership and enters discovery; deaths leave both;
- a stream to a contact joins reconciliation and dissemination;
- `Deltas` from a stream go through intake (ingress); what intake admitted is stored, then pushed
  on by dissemination, then shown to reconciliation; gaps and unknown records are asked for;
- forks cut the log and are told to everybody; new records release what waited for them.

Order of effects is store, then send, then answer: each part emits `Store` before what depends on
it, and the driver drops what stands behind a store that failed.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import assert_never

from hive.errors import MalformedFrame
from hive.memory.fork import parse_fork_untrusted
from hive.policy.table import PolicyTable
from hive.protocol import refusals
from hive.protocol.aggregates.asker import AggregateAsker
from hive.protocol.aggregates.holder import AggregateHolder
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.attestation.private_writes import may_write_stale
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.authoring import Authoring
from hive.protocol.commands import (
    AdmitRecords,
    Announce,
    Author,
    Declined,
    Done,
    ExtensionCommand,
    Import,
    Imported,
    Join,
    Leave,
    RecordsTaken,
    Subscribe,
)
from hive.protocol.config import PeerConfig, PeerPorts
from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.connections.pins import Pin
from hive.protocol.consensus.service import Governance
from hive.protocol.core import Core, Effects, OwnNode
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.discovery.records import SignedRecord
from hive.protocol.dispatch import Dispatcher
from hive.protocol.dissemination.messages import Push
from hive.protocol.durability.collecting import ReceiptCollector
from hive.protocol.durability.lag import LagMonitor
from hive.protocol.durability.placement import Placement
from hive.protocol.events import (
    DISSEMINATION,
    SMALL_TALK,
    Asked,
    CloseStream,
    DatagramOpened,
    Event,
    FrameReceived,
    Greeted,
    Reached,
    RefusedNews,
    Reply,
    RequestId,
    SendFrame,
    Store,
    Stored,
    StoreFailed,
    StreamClosed,
    StreamMissed,
    StreamOpened,
    Unreachable,
    small_talk,
)
from hive.protocol.extension import Extension
from hive.protocol.ingress.checks import STEPS, Ingress
from hive.protocol.ingress.pipeline import IngressPipeline
from hive.protocol.ingress.verdicts import Arrival, Step, View
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.limits.quota import StorageQuotas
from hive.protocol.limits.rate_limits import Budgets
from hive.protocol.machine import SignatureMade, Ticked, Token, Verified, earliest
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.messages import (
    MESSAGES,
    Deltas,
    Forks,
    Interest,
    Records,
    RevocationList,
    StatementsWanted,
    WantDeltas,
    WantRecords,
    WantRevocations,
)
from hive.protocol.neighbours import Neighbours
from hive.protocol.persistence.erasure import ErasureReceipts
from hive.protocol.persistence.legacy_forgets import LegacyForgets
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.policy.service import PolicyService
from hive.protocol.reach.access import ReadAccess
from hive.protocol.reach.asker import Asker
from hive.protocol.reach.holder import Holder
from hive.protocol.reach.kinds import GraphQuestion, RecallQuestion, WhereQuestion
from hive.protocol.reach.routing import Routing
from hive.protocol.recall import may_subscribe
from hive.protocol.reconciliation.events import Changed
from hive.protocol.recovery.head_collection import HeadCollection
from hive.protocol.recovery.healing import Healing
from hive.protocol.recovery.repair import Repairs
from hive.protocol.refusals import Refusal
from hive.protocol.replication import Replication
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.contacts import Contacts
from hive.protocol.state.freshness import Freshness
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.quarantine import Quarantine
from hive.trust.archive import RecordArchive
from hive.trust.state import TrustState
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import FederationId, PeerId, RecordId
from hive.wire.randomness import Stream
from hive.wire.schema import Record, label_of_untrusted

_BY_LABEL: dict[str, type[Record]] = {Push.LABEL: Push, **{each.LABEL: each for each in MESSAGES}}


class Peer:
    """One participant, without I/O: the node drives it, and so does the simulator."""

    def __init__(
        self,
        config: PeerConfig,
        federation: FederationId,
        own: OwnNode,
        own_record: SignedRecord,
        ports: PeerPorts,
        *,
        seed: bytes,
        steps: tuple[Step, ...] = STEPS,
    ) -> None:
        trust = ports.trust or TrustState(federation, config.trust, ports.reader.record)
        if ports.trust is None:
            trust.use_store(RecordArchive(ports.reader), ports.custody.holds)
        known: SharedMap[PeerId, KnownPeer] = SharedMap(config.introduction.contact_count_max, 1)
        contacts = Contacts(own, known.get)
        policies = PolicyTable(
            has_log=lambda: self.governance.log.is_enabled,
            is_syncing=lambda: self.governance.log.is_catching_up,
            is_incomplete=lambda: self.policy.is_incomplete(),
        )
        self.core = Core(
            federation=federation,
            own=own,
            trust=trust,
            reader=ports.reader,
            pending=PendingStore(ports.reader, config.ingress.seen_count_max),
            freshness=Freshness(config.freshness, trust),
            quarantine=Quarantine(),
            budgets=Budgets(config.budget, own.peer),
            quotas=StorageQuotas(config.quota, trust.org_of),
            epochs=ports.epochs,
            custody=ports.custody,
            contacts=contacts,
            policies=policies,
            access=AccessPolicy(
                contacts, trust, ports.law, policies, lambda now: self.policy.leases.is_behind(now)
            ),
            stream=Stream(seed, "peer", own.peer),
        )
        self.view = self._view(config, ports)
        self.ingress = IngressPipeline(
            Ingress(self.view, steps), config.waiting, self.core.tokens.fresh
        )
        self.record_sync = RecordSync(self.core, config.recordkeeping, self._refused_record)
        self.freshness_gossip = FreshnessGossip(self.core)
        agents, sessions = self.record_sync.agents, self.record_sync.sessions
        self.authoring = Authoring(self.core, config.authorship, self.ingress, agents, sessions)
        self.write_queue = WriteQueue(self.core, config.expiry, self.record_sync.leaves)
        handshakes = Handshakes(self.core, config.introduction, own_record, known)
        self.neighbours = Neighbours(self.core, config, handshakes, ports.members, seed)
        near = (self.handshakes, self.neighbours.hierarchy, self.neighbours.named)
        self.replication = Replication(self.core, config, *near, seed)
        self.replication.ended_of = self.write_queue.expiry.ended_of
        for providers in self.neighbours.providers:
            providers.wanted = self.replication.disseminator
            providers.orgs_sought = self.replication.holder_links.orgs_sought
        self.replication.locate = self.neighbours.directory.locate
        self.replication.is_joining = self.discovery.is_joining
        self.fork_proofs = ForkProofs(self.core, self.write_queue)
        self.metering = self.neighbours.metering
        self.dispatcher = Dispatcher(
            core=self.core,
            ingress=self.ingress,
            write_queue=self.write_queue,
            record_sync=self.record_sync,
            freshness_gossip=self.freshness_gossip,
            authoring=self.authoring,
            fork_proofs=self.fork_proofs,
            replication=self.replication,
        )
        self._admitting: dict[Token, RequestId] = {}
        """Commands that wait for the disk: as many as the driver has askers."""
        self._importing: dict[RequestId, int] = {}
        self.extensions: dict[str, Extension] = {}
        self._extension_frames: dict[str, tuple[Extension, type[Record]]] = {}
        legacy = LegacyForgets(self.core, self.dispatcher.of)
        self.replication.reconciler.notices = legacy.notices
        self.register(legacy)
        self.register(self.replication.pins)
        self.erasure = ErasureReceipts(self.core, self.replication.pins)
        self.register(self.erasure)
        self.repairs = Repairs(self.dispatcher)
        self.register(self.repairs)
        self.governance = Governance(
            self.core, config.governance, self.replication.pins, self.dispatcher.of_records
        )
        self.register(self.governance)
        self.register(HeadCollection(self.core, self.governance.log.members, self.replication.pins))
        placement = Placement(self.core, self.handshakes, self.governance.log.members)
        gossip = self.replication.disseminator
        self.receipts = ReceiptCollector(self.core, placement, self.replication.pins, gossip)
        self.lag = LagMonitor(self.receipts)
        self.policy = PolicyService(self.governance.log, self.dispatcher, self.receipts, self.lag)
        for extension in (self.policy, self.policy.handover, self.policy.held_writes):
            self.register(extension)
        for part in (self.receipts, self.receipts.signer, self.lag):
            self.register(part)
        self.healing = Healing(self.core, self.dispatcher, placement.ranked)
        self.authoring.delays = self.healing.delays
        for recovery in (self.healing.withdrawals, self.healing, self.healing.branches):
            self.register(recovery)
        reading = ReadAccess(self.core, lambda: self.replication.disseminator.interest)
        kinds = {each.LABEL: reading for each in (RecallQuestion, WhereQuestion, GraphQuestion)}
        routing = Routing(self.core, self.neighbours, self.replication)
        self.reach = Asker(self.core, kinds, routing, (sessions, agents))
        self.register(self.reach)
        self.register(Holder(self.core, kinds, self.write_queue.expiry))
        self.aggregates = AggregateHolder(
            self.core, self.governance.log, lambda: self.replication.disseminator.interest
        )
        self.register(self.aggregates)
        self.register(
            AggregateAsker(self.core, self.aggregates.budgets, routing, (sessions, agents))
        )

    def register(self, extension: Extension) -> None:
        """Adds an extension. Call it before `recover`."""
        assert extension.name not in self.extensions, extension.name
        self.extensions[extension.name] = extension
        for cls in extension.frames:
            assert cls.LABEL not in (*_BY_LABEL, *self._extension_frames), cls.LABEL
            self._extension_frames[cls.LABEL] = extension, cls

    def _each_extension(self, hook: Callable[[Extension], Effects]) -> Effects:
        return [effect for each in self.extensions.values() for effect in hook(each)]

    @property
    def handshakes(self) -> Handshakes:
        """The contacts, for those who show them."""
        return self.neighbours.handshakes

    @property
    def hierarchy(self) -> Hierarchy:
        """Who is alive, and who speaks for whom; to be read only."""
        return self.neighbours.hierarchy

    @property
    def discovery(self) -> Discovery:
        """Who is where; to be read only."""
        return self.neighbours.directory.discovery

    def _view(self, config: PeerConfig, ports: PeerPorts) -> View:
        core = self.core
        return View(
            federation=core.federation,
            access=core.access,
            config=config.ingress,
            trust=core.trust,
            store=core.pending,
            budgets=core.budgets,
            freshness=core.freshness,
            quarantine=core.quarantine,
            quotas=core.quotas,
            epochs=ports.epochs,
            may_write_stale=lambda namespace, now: may_write_stale(core, namespace, now),
            durability=ports.durability,
            sessions=lambda peer: peer in core.connected or peer == core.own.peer,
            writer_record=lambda: core.own.record,
        )

    def _refused_record(self, sender: PeerId, record: RecordId) -> None:
        self.view.refused_leaves.put((sender, record), None)

    def recover(self, now: Now, *, is_restored: bool = False) -> None:
        """Rebuilds what follows from the store: trust, own agents, forks.

        What was cut since a restored store was backed up is cut again.
        """
        self.core.access.rules.load(self.core.reader)
        self.record_sync.recover(now)
        self.healing.withdrawals.load()
        for kept in sorted(self.core.reader.forks(), key=lambda fork: -fork.sequence):
            proof = parse_fork_untrusted(kept.proof)
            org = self.core.trust.org_of(RecordId(proof.first.header.leaf)) or b""
            if not self.fork_proofs.is_void(proof):
                self.core.quarantine.add(proof, kept.generation, org)
        self.write_queue.recover()
        if is_restored:
            cuts = self.record_sync.truncation.anew()
            self.write_queue.owe([*cuts, *self.fork_proofs.cuts_anew()])
        self.replication.recover(now)
        for extension in self.extensions.values():
            extension.recover(now)

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest timer of any part."""
        parts = self.neighbours.deadline, self.replication.deadline, self.freshness_gossip.deadline
        return earliest(*parts, *[each.deadline for each in self.extensions.values()])

    def handle(self, event: Event, now: Now) -> Effects:
        """Takes one event and gives the effects in the order in which they must happen."""
        self.neighbours.now_is(now)
        self.write_queue.expiry.now_is(now)
        effects = [*self._handle(event, now), *self._imported()]
        return [*self.write_queue.in_one(effects), *self.metering.shut_out()]

    def _handle(self, event: Event, now: Now) -> Effects:
        match event:
            case Ticked():
                return self._tick(now)
            case DatagramOpened():
                return self._datagram(event, now)
            case Greeted():
                return self._greeted(event, now)
            case Reached() | Unreachable() | StreamMissed():
                return self._contact_changed(event, now)
            case StreamOpened():
                if self.metering.is_shunned(event.peer, now):
                    return [CloseStream(event.peer)]
                return self._connected(event.peer, now)
            case StreamClosed():
                return self._disconnected(event.peer, now)
            case FrameReceived():
                return self._frame(event, now)
            case Verified():
                return self._verified(event, now)
            case SignatureMade():
                return self._signed(event, now)
            case Stored():
                return self._stored(event.token, now)
            case StoreFailed():
                return self._store_failed(event, now)
            case Asked():
                return self._asked(event, now)
            case _:
                assert_never(event)

    # Time.

    def _tick(self, now: Now) -> Effects:
        effects = self.neighbours.ticked(now)
        effects += self.replication.ticked(now)
        effects += self.freshness_gossip.ticked(now)
        effects += self._each_extension(lambda each: each.ticked(now))
        effects += self.dispatcher.of(self.ingress.ticked(now), now)
        return [*effects, *self.write_queue.ticked(now)]

    # Contacts.

    def _greeted(self, event: Greeted, now: Now) -> Effects:
        shown = event.untrusted_records[::-1]
        taken = self.record_sync.take(shown, None, now, is_shown=True)
        effects = [*self.dispatcher.kept(taken), *self.handshakes.greeted(event, now)]
        return [*effects, *self.dispatcher.released(taken, now)]

    def _contact_changed(self, event: Reached | Unreachable | StreamMissed, now: Now) -> Effects:
        effects = self.neighbours.told(event, now)
        if isinstance(event, Reached) and event.peer in self.core.connected:
            # The stream can open before the handshake that tells the contact's version.
            effects += self._connect_extensions(event.peer, now)
        return effects

    def _connect_extensions(self, peer: PeerId, now: Now) -> Effects:
        return self._each_extension(
            lambda each: (
                each.connected(peer, now) if self.core.contacts.speaks(peer, each.version) else []
            )
        )

    def _datagram(self, event: DatagramOpened, now: Now) -> Effects:
        if event.kind == SMALL_TALK:
            frame = FrameReceived(event.sender, event.untrusted_payload)
            return self.metering.linked(event, now) or self._frame(frame, now, is_small_talk=True)
        if event.kind != DISSEMINATION:
            return self.neighbours.datagram(event, now)
        sender, payload = event.sender, event.untrusted_payload
        if label_of_untrusted(payload) == Pin.LABEL:
            return self._extension_frame(Pin.LABEL, sender, payload, now)
        refused = self.metering.datagram(event, now)
        return refused or self._answered(sender, self.replication.said(sender, payload, now), now)

    # Streams.

    def _connected(self, peer: PeerId, now: Now) -> Effects:
        self.core.connected[peer] = None
        self.handshakes.sought.pop(peer)
        effects = self.replication.connected(peer, now)
        known = self.handshakes.known.get(peer)
        effects += self.record_sync.greet(peer, known.chain, now) if known is not None else []
        effects += self.freshness_gossip.greet(peer)
        effects.append(self.core.want_revocations(peer))
        return [*effects, *self.fork_proofs.greet(peer), *self._connect_extensions(peer, now)]

    def _disconnected(self, peer: PeerId, now: Now) -> Effects:
        if self.core.connected.pop(peer, 0) is None:  # else it was never open
            self.neighbours.disconnected(peer)
        effects = [*self.freshness_gossip.parted(peer), *self.replication.disconnected(peer, now)]
        return [*effects, *self._each_extension(lambda each: each.disconnected(peer, now))]

    def _frame(self, event: FrameReceived, now: Now, *, is_small_talk: bool = False) -> Effects:
        sender, payload = event.sender, event.untrusted_payload
        label = label_of_untrusted(payload)
        if label in self._extension_frames:
            return self._extension_frame(label, sender, payload, now)
        cls = _BY_LABEL.get(label)
        if cls is None or cls is WantDeltas:
            if refused := self.metering.ask(sender, len(payload), now):
                return refused
            heard = self.replication.heard(sender, payload, now, is_small_talk=is_small_talk)
            return self._answered(sender, heard, now)
        try:
            message: Record = cls.from_body_untrusted(payload)
        except MalformedFrame:
            return self.metering.malformed(sender, label, now)
        refused = self.metering.message(message, sender, len(payload), now)
        if isinstance(message, StatementsWanted) and not refused:
            say = small_talk if is_small_talk else SendFrame
            told = self.freshness_gossip.wanted(sender, bool(message.is_wanted), say)
            return self._answered(sender, told, now)
        return refused or self._message(message, sender, now)

    def _extension_frame(self, label: str, sender: PeerId, untrusted: bytes, now: Now) -> Effects:
        extension, cls = self._extension_frames[label]
        try:
            message = cls.from_body_untrusted(untrusted)
        except MalformedFrame:
            return self.metering.malformed(sender, label, now)
        refused = self.metering.frame(label, sender, len(untrusted), extension.cost(message), now)
        return refused or self._answered(sender, extension.received(message, sender, now), now)

    def _answered(self, sender: PeerId, effects: Effects, now: Now) -> Effects:
        return self.metering.answered(sender, effects, now)

    def _message(self, message: Record, sender: PeerId, now: Now) -> Effects:
        match message:
            case Deltas() | Push():
                told = self.replication.pushed(message, sender, now)
                arrivals = [Arrival(envelope, sender) for envelope in message.envelopes]
                return [*told, *self.dispatcher.of(self.ingress.arrive(arrivals, now), now)]
            case Records():
                return self.dispatcher.of_records(message.envelopes, sender, now)
            case WantRecords():
                return self._answered(sender, self.record_sync.wanted(message, sender), now)
            case WantRevocations():
                listed = self.record_sync.revocations_wanted(message, sender)
                return self._answered(sender, listed, now)
            case RevocationList():
                return self.record_sync.revocations_listed(message, sender)
            case Forks():
                return self.fork_proofs.told(message, sender, now)
            case Interest():
                heard = self.replication.interest_heard(sender, message.prefixes, now)
                return self.metering.answered(sender, heard, now, is_told_on=True)
            case _:
                return []

    # Answers of the driver.

    def _verified(self, event: Verified, now: Now) -> Effects:
        route = self.core.tokens.resolve(event.token)
        if route is None:
            return []
        part, token = route
        match part:
            case "intake":
                return self.dispatcher.of(self.ingress.verified(token, event.verdicts, now), now)
            case "fork":
                return self.fork_proofs.verified(token, all(event.verdicts), now)
            case _ if part in self.extensions:
                return self.extensions[part].verified(token, event.verdicts, now)
            case _:
                self.metering.redeem(event, now)
                return self.neighbours.verified(part, token, event.verdicts, now)

    def _signed(self, event: SignatureMade, now: Now) -> Effects:
        route = self.core.tokens.resolve(event.token)
        if route is None:
            return []
        part, token = route
        match part:
            case "provider":
                return self.neighbours.record_signed(token, event.signature, now)
            case "draft":
                outputs = self.authoring.signed(token, event.signature, now)
                return self.dispatcher.of(outputs, now)
            case "receipt":
                outputs = self.ingress.receipt_signed(token, event.signature, now)
                return self.dispatcher.of(outputs, now)
            case _ if part in self.extensions:
                return self.extensions[part].signed(token, event.signature, now)
            case "membership" if not event.signature:
                return []
            case "membership":
                return self.neighbours.tell_membership(SignatureMade(token, event.signature), now)
            case "statement":
                envelope = self.freshness_gossip.signed(token, event.signature)
                return self.dispatcher.of_records((envelope,), None, now) if envelope else []
            case _:
                return []

    def _stored(self, merged: Token, now: Now) -> Effects:
        effects: Effects = []
        for token, changes in self.write_queue.settled(merged):
            self._admitting.pop(token, None)
            self.ingress.stored(token)
            effects += self.authoring.stored(token, now)
            for namespace, hlc in changes:
                effects += self.replication.reconcile(Changed(namespace, hlc), now)
            for extension in self.extensions.values():
                effects += extension.stored(token, now)
        return [*effects, *self.write_queue.after_commit()]

    def _store_failed(self, event: StoreFailed, now: Now) -> Effects:
        reason = refusals.STORE_FULL if event.is_full else refusals.STORE_FAILED
        refusal = Refusal(reason, event.detail)
        declined: Effects = []
        for token in self.write_queue.failed(event.token):
            self.ingress.store_failed(token)
            declined += self.authoring.store_failed(token, refusal)
            for extension in self.extensions.values():
                declined += extension.store_failed(token, now)
            request = self._admitting.pop(token, None)
            if request is not None:
                declined.append(Reply(request, Declined(refusal)))
        return [*declined, RefusedNews(refusal, None, b"")]

    # Users.

    def _asked(self, event: Asked, now: Now) -> Effects:
        request, command = event.request, event.command
        match command:
            case Author():
                return self.authoring.ask(request, command, now)
            case Subscribe(agent, prefix):
                if not may_subscribe(self.core, self.record_sync.agents.get(agent), prefix, now):
                    return [Reply(request, Done())]
                for providers in self.neighbours.providers:
                    providers.asked_about(prefix, now)
                return [*self.replication.asked_about(prefix, now), Reply(request, Done())]
            case AdmitRecords():
                taken = self.record_sync.take(command.envelopes, None, now)
                told = self.freshness_gossip.heard(taken.statements, None, now)
                released = self.dispatcher.released(taken, now)
                answer = Reply(request, RecordsTaken(tuple(taken.outcomes)))
                kept = self.dispatcher.kept(taken)
                for store in kept:
                    if isinstance(store, Store):
                        self._admitting[store.token] = request
                return [*kept, *told, *released, answer]
            case Join() | Announce() | Leave():
                return [*self.neighbours.asked(command, now), Reply(request, Done())]
            case Import():
                arrivals = [Arrival(envelope, self.core.own.peer) for envelope in command.envelopes]
                self._importing[request] = len(arrivals)
                return self.dispatcher.of(self.ingress.arrive(arrivals, now), now)
            case ExtensionCommand():
                (owner,) = (x for x in self.extensions.values() if isinstance(command, x.commands))
                return owner.asked(request, command, now)
            case _:
                assert_never(command)

    def _imported(self) -> Effects:
        """Answers imports of which nothing is judged any more, behind all that they brought."""
        if not self._importing or self.ingress.is_judging(self.core.own.peer):
            return []
        effects: Effects = []
        for request, count in self._importing.items():
            token = self.core.tokens.fresh()
            self._admitting[token] = request
            effects += [self.write_queue.store(token, ()), Reply(request, Imported(count))]
        self._importing.clear()
        return effects
