"""Replication: the seam between dissemination and reconciliation, on streams to peers.

New deltas are pushed along trees to whoever wants them; what was missed is found by comparing
replicas. Neighbours are chosen among complete, live contacts: of the own cell, and where this
node speaks for its cell, those who speak for others. While the whole federation is no larger
than a mesh, everybody is one cell.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, replace
from typing import assert_never

from hive.memory.delta import Delta, Header
from hive.memory.log import State
from hive.memory.receipt import parse_receipt_untrusted
from hive.memory.run import Run, alone, name_in_untrusted
from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.connections.holder_links import HolderLinks
from hive.protocol.connections.pins import StreamPins
from hive.protocol.connections.providers import name_digest
from hive.protocol.core import Core, Effects
from hive.protocol.dissemination import events as gossip
from hive.protocol.dissemination.disseminator import Disseminator, summed, within
from hive.protocol.dissemination.messages import CELL, ID_BYTES, RING, TREE_LABELS, Push
from hive.protocol.events import (
    DISSEMINATION,
    CloseStream,
    ReconciledNews,
    SendDatagram,
    SendFrame,
    small_talk,
)
from hive.protocol.ingress.outcomes import DeltasAdmitted, GapFound
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Received, Send, Ticked, earliest, is_due
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.membership.ring_messages import TOKEN_BYTES, TOKENS_MAX
from hive.protocol.messages import ID_COUNT_MAX, Deltas
from hive.protocol.ports import Forget
from hive.protocol.reconciliation.events import Agreed, PeerConnected, PeerGone, Reconciled, Taken
from hive.protocol.reconciliation.events import Event as ReconcilerEvent
from hive.protocol.reconciliation.messages import Probe, Same
from hive.protocol.reconciliation.reconciler import Reconciler
from hive.wire.clock import SECOND_US, MonotonicUs, Now, hlc_wall_us
from hive.wire.ids import DeltaId, Inception, PeerId, RecordId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted
from hive.wire.version import EXTENSIONS

LOOK_US = SECOND_US
"""Between two looks at who is there to be a neighbour, while that changes."""
REVIEW_US = 5 * SECOND_US
"""Least time between two reviews of holder links. It sets no timer: membership ticks often."""
FORGOTTEN_COUNT_MAX = 4_096
"""Forgotten ids remembered whose forgets the disk may not have yet."""
_SMALL_TALK = (Probe.LABEL, Same.LABEL)
"""A comparison of replicas that agreed before; a lost one is made again."""


class Replication:
    """Who gets what at once, and who compares with whom."""

    def __init__(
        self,
        core: Core,
        config: PeerConfig,
        handshakes: Handshakes,
        hierarchy: Hierarchy,
        named: Callable[[PeerId, PeerId, Now], Effects],
        seed: bytes,
    ) -> None:
        own = core.own
        self._core = core
        self._config = config.dissemination
        self._handshakes = handshakes
        self._hierarchy = hierarchy
        self._named = named
        self._members: dict[PeerId, int] = {}
        self._is_one_cell = True
        self._look_at = MonotonicUs(0)
        self._looked_at: tuple[int, int, bool] | None = None
        self._summary: tuple[str, ...] = ("",)
        self._forgotten: BoundedMap[DeltaId, Forget] = BoundedMap(FORGOTTEN_COUNT_MAX)
        place = gossip.Place(own.org, own.region, CELL)
        self.disseminator = Disseminator(
            config.dissemination, own.peer, place, config.interest, self._may_gossip, seed
        )
        self.disseminator.announced = self._announced
        self.disseminator.tree.is_durable = lambda each: core.reader.has(DeltaId(each.last_delta))
        self.disseminator.is_shared = core.access.holders.is_shared
        self.pins = StreamPins(core, self._pin_changed, self._connect)
        self.holder_links = HolderLinks(core, handshakes, self.disseminator, self.pins)
        self.locate: Callable[[PeerId, Now], Effects] = lambda peer, now: []
        """Looks a peer up in the DHT."""
        self.is_joining: Callable[[], bool] = lambda: False
        self._review_at = 0
        self.reconciler = Reconciler(
            config.reconciliation,
            core.reader,
            self._is_compared,
            Stream(seed, "reconciliation", own.peer),
            lambda peer, checks, now_us: core.budgets.charge(peer, 0, checks, now_us),
            core.quarantine.knows,
            core.access.prefixes_for,
        )
        self.reconciler.org_of = core.budgets.org_of
        self.reconciler.bodies.owner_of = self._owner_of
        self.disseminator.speaks_for = self._speaks_for
        handshakes.wants_stream = self._wants_stream
        self.ended_of: Callable[[Run], Sequence[Delta]] = lambda run: ()
        """What of a run has no body any more: its life is over."""
        self._summarise()

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest timer of both machines, and the next look at the members."""
        has_peers = self._members or self._handshakes.known
        look_at = self._look_at if has_peers and self._looked_at != self._standing else None
        return earliest(self.disseminator.deadline, self.reconciler.deadline, look_at)

    @property
    def is_mesh(self) -> bool:
        """Whether the federation is so small that this node has a stream to every other."""
        return self._is_one_cell and self.disseminator.cell.is_mesh

    @property
    def _standing(self) -> tuple[int, int, bool]:
        return self._handshakes.change_count, self._hierarchy.change_count, self.is_joining()

    def ticked(self, now: Now) -> Effects:
        """Timers of both machines."""
        effects = self._look(now)
        if now.monotonic_us >= self._review_at:
            self._review_at = now.monotonic_us + REVIEW_US
            self.holder_links.update(now, is_mesh=self.is_mesh)
            effects += self._tell(gossip.AccessChanged(), now)
        if is_due(self.disseminator.deadline, now):
            effects += self._tell(Ticked(), now)
        if is_due(self.reconciler.deadline, now):
            effects += self.reconcile(Ticked(), now)
        return effects

    def _owner_of(self, header: Header) -> bytes:
        return self._core.trust.org_of(RecordId(header.leaf)) or b""

    # What is wanted.

    def recover(self, now: Now) -> None:
        """What this node's agents wrote to before is wanted still."""
        reader, own = self._core.reader, self._core.own.inception
        unwanted = [name for name in reader.namespaces() if not self.disseminator.wants(name)]
        self._also_want(
            tuple(name for name in unwanted if any(h.writer == own for h in reader.heads(name))),
            now,
        )

    def asked_about(self, prefix: str, now: Now) -> Effects:
        """What an agent of this node asks about by name is wanted, until this process ends."""
        is_new = prefix and not self.disseminator.wants(prefix)
        return self._also_want((prefix,) if is_new else (), now)

    def _also_want(self, prefixes: tuple[str, ...], now: Now) -> Effects:
        if not prefixes:
            return []
        effects = self._tell(gossip.InterestWidened(prefixes), now)
        self._summarise()
        return effects

    def _summarise(self) -> None:
        """Tells super-peers the first segments of what is wanted, as tokens; everything where a
        name among them is restricted, which nothing may follow from (P7)."""
        interest = self.disseminator.interest
        tops, free = _tops(interest), _tops(filter(self._core.access.is_unrestricted, interest))
        if tops == self._summary:
            return
        self._summary = tops
        is_open = "" in tops or len(tops) > TOKENS_MAX or len(free) < len(tops)
        tokens = sorted(name_digest(top)[:TOKEN_BYTES] for top in tops)
        self._hierarchy.wants(is_open, tuple(tokens))

    def _may_gossip(self, peer: PeerId, namespace: str, residency: tuple[str, ...]) -> bool:
        """The trees ask about this node only to blame whoever named the namespace. Only the region
        counts for that, because honest nodes of protocol 4 know nothing of holders."""
        if peer == self._core.own.peer:
            is_governed = bool(
                self._core.policies.of(namespace)
            )  # the sender may be an epoch behind
            return is_governed or self._core.access.may_reside(peer, namespace, residency)
        return self._core.access.may_hold(peer, namespace, residency)

    def _announced(self, peer: PeerId, wanted: tuple[str, ...]) -> tuple[str, ...]:
        """A node of protocol 4 sends whatever is asked for, so it is asked for no foreign data."""
        core, contact = self._core, self._core.contacts.get(peer)
        if contact is not None and 0 < contact.version < EXTENSIONS:
            wanted = summed(within(wanted, core.access.holders.prefixes(core.own.org)))
        return tuple(prefix for prefix in wanted if core.access.may_name(peer, prefix))

    def _is_compared(self, peer: PeerId, namespace: str) -> bool:
        """Whether a namespace is compared with a peer: who may hold it, and both want it."""
        may = self._core.access.may_hold(peer, namespace)
        return may and self.disseminator.shares(peer, namespace)

    def _speaks_for(self, peer: PeerId) -> bool:
        """Other super-peers of the cell speak for themselves: else two would want for ever what
        each heard from the other."""
        hierarchy = self._hierarchy
        is_mate = hierarchy.place_of(peer) == hierarchy.place
        return is_mate and peer not in hierarchy.super_peers()

    # Who may be a neighbour.

    def _look(self, now: Now) -> Effects:
        """Compares who is there with who was; a changed layer is a new acquaintance."""
        standing = self._standing
        if now.monotonic_us < self._look_at or self._looked_at == standing:
            return []
        self._looked_at = standing
        self._look_at = MonotonicUs(now.monotonic_us + LOOK_US)
        effects: Effects = []
        present = self._present()
        for peer in [peer for peer in self._members if present.get(peer) != self._members[peer]]:
            del self._members[peer]
            effects += self._tell(gossip.MemberLost(peer), now)
        for peer, layer in present.items():
            if peer not in self._members:
                effects += self._meet(peer, layer, now)
        return effects

    def _present(self) -> dict[PeerId, int]:
        live = [
            peer
            for peer, known in self._handshakes.known.items()
            if known.record is not None and known.is_reached and not known.is_dead
        ]
        self._is_one_cell = len(live) <= self._config.cell.mesh_max
        if self._is_one_cell:
            return dict.fromkeys(filter(self._may_mesh_with, live), CELL)
        is_speaker = self._hierarchy.is_super_peer
        speakers = self._speakers() if is_speaker else {}
        layers: dict[PeerId, int] = {}
        for peer in live:
            place = self._hierarchy.place_of(peer)
            if place is None or place == self._hierarchy.place:
                layers[peer] = CELL
            elif peer in speakers:
                layers[peer] = RING
        return layers

    def _speakers(self) -> dict[PeerId, None]:
        """Who speaks for the cells that want something that ours does, as far as is known."""
        places = filter(self._hierarchy.shares_interest, self._hierarchy.places())
        return {peer: None for place in places for peer in self._hierarchy.super_peers(place)}

    def _meet(self, peer: PeerId, layer: int, now: Now) -> Effects:
        self._members[peer] = layer
        return self._tell(gossip.MemberKnown(peer, self._place(peer, layer)), now)

    def _place(self, peer: PeerId, layer: int) -> gossip.Place:
        known = self._handshakes.known.get(peer)
        org = known.chain.org if known is not None else b""
        return gossip.Place(org, self._core.contacts.regions.get(peer) or "", layer)

    def _wants_stream(self, known: KnownPeer) -> bool:
        """Whether a stream to a complete contact is wanted; in a mesh to everybody."""
        if known.peer in self.disseminator.pinned:
            return True
        if known.peer in self._members:
            return self.disseminator.is_wanted(known.peer)
        return self._is_one_cell and self._may_mesh_with(known.peer) and self._fits_mesh()

    def _may_mesh_with(self, peer: PeerId) -> bool:
        """To a joining node every federation looks small, so other cells wait for the join."""
        if peer in self._members or peer in self._core.connected or not self.is_joining():
            return True
        return self._hierarchy.place_of(peer) == self._hierarchy.place

    def _fits_mesh(self) -> bool:
        contacts = self._handshakes.known.items()
        live_count = sum(known.is_reached and not known.is_dead for _, known in contacts)
        return live_count <= self._config.cell.mesh_max

    # Streams.

    def _pin_changed(self, peer: PeerId, is_pinned: bool, now: Now) -> Effects:
        return self._tell(gossip.LinkPinned(peer, is_pinned), now)

    def _connect(self, peer: PeerId, now: Now) -> Effects:
        """One attempt to open a pinned stream."""
        known = self._handshakes.known.get(peer)
        if known is None or known.record is None:
            return self.locate(peer, now)
        is_unwatched = self._hierarchy.standing(peer) is None
        if is_unwatched and known.is_reached and self.pins.is_overdue(peer, now):
            self._handshakes.may_have_restarted(peer)
        return self._handshakes.stream_wanted(known, now)

    @property
    def push_counts(self) -> dict[str, int]:
        """What dissemination did, by event, for metrics."""
        tree = asdict(self.disseminator.tree.counts)
        return {**tree, "malformed": self.disseminator.malformed_count}

    def connected(self, peer: PeerId, now: Now) -> Effects:
        """A stream to a peer is open: say what we want, then compare."""
        effects: Effects = []
        self.pins.opened(peer)
        if peer not in self._members:
            self._look_at = now.monotonic_us
            effects += self._look(now)
        place = self._place(peer, self._members.get(peer, CELL))
        effects += self._tell(gossip.LinkOpened(peer, place), now)
        return [*effects, *self.reconcile(PeerConnected(peer), now)]

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        """The stream to a peer is gone."""
        effects = self._tell(gossip.LinkClosed(peer), now)
        return [*effects, *self.reconcile(PeerGone(peer), now)]

    def interest_heard(self, peer: PeerId, prefixes: tuple[str, ...], now: Now) -> Effects:
        """A peer says what it wants pushed."""
        return self._tell(gossip.InterestHeard(peer, prefixes), now)

    # Messages.

    def heard(self, sender: PeerId, untrusted: bytes, now: Now, *, is_small_talk: bool) -> Effects:
        """A message of a tree, or one of reconciliation."""
        received = Received(sender, untrusted)
        if label_of_untrusted(untrusted) in TREE_LABELS:
            return self._tell(received, now)
        before = self.reconciler.malformed_count
        effects = self.reconcile(received, now, is_small_talk=is_small_talk)
        if self.reconciler.malformed_count > before:  # what does not decode is its sender's fault
            self._core.budgets.blame(sender, now.monotonic_us)
        return effects

    def said(self, sender: PeerId, untrusted: bytes, now: Now) -> Effects:
        """A message of a view, in a datagram."""
        return self._tell(Received(sender, untrusted), now)

    def pushed(self, push: Push | Deltas, sender: PeerId, now: Now) -> Effects:
        """What a push brings is on its way through ingress; who brought it is noted."""
        if not isinstance(push, Push):
            return []
        ids = tuple(name_in_untrusted(envelope)[:ID_BYTES] for envelope in push.envelopes)
        is_aside = bool(push.is_aside)
        return self._tell(gossip.Pushed(sender, push.hops, is_aside, push.gateway, ids), now)

    def push(self, admitted: DeltasAdmitted, now: Now) -> Effects:
        """Deltas that are durable here go to whoever wants them, and set the pace of asking on."""
        effects: Effects = []
        if admitted.sender is not None:
            count = sum(run.count for run in admitted.runs)
            has_bodies = self._core.reader.has(admitted.runs[0].ids[0])
            effects += self.reconcile(Taken(admitted.sender, count, has_bodies), now)
        else:
            written = dict.fromkeys(run.first.namespace for run in admitted.runs)
            unwanted = (name for name in written if not self.disseminator.wants(name))
            effects += self._also_want(tuple(unwanted), now)
        if not self.disseminator.has_links:
            return effects
        whole = [run for run in admitted.runs if not self._lacks_body(run)]
        stored = tuple(
            _stored(each, self._owner_of(run.first)) for run in whole for each in self._as_kept(run)
        )
        return [*effects, *self._tell(gossip.DeltasStored(stored, admitted.sender), now)]

    def _lacks_body(self, run: Run) -> bool:
        """Whether a header came without the body that belongs to it: it is passed on with that, and
        until then the memory has not come. Else one peer would withhold it from all behind it."""
        if run.is_whole or self._core.pending.state(run.ids[0]) is not State.LIVE:
            return False
        if self._is_forgotten(run.ids[0], run.first) or self.ended_of(run):
            return False
        self.not_taken(run.name)
        return True

    def forgotten(self, forgets: Sequence[Forget]) -> None:
        """What is forgotten is passed on no more, be it kept for grafts or still to come (P11)."""
        payloads = self.disseminator.tree.payloads
        for forget in forgets:
            held = self._core.pending.delta(forget.target)
            if held is not None and not forget.binds(held.header, self._core.trust.org_of):
                continue
            self._forgotten.put(forget.target, forget)
            if held is not None:
                payloads.forget(held.id[:ID_BYTES], replace(held, body=b"").to_bytes())
            if held is not None and held.receipt:
                payloads.forget(parse_receipt_untrusted(held.receipt).subject[:ID_BYTES], b"")

    def _as_kept(self, run: Run) -> Sequence[Run]:
        """A run as it is passed on: where anything of it was ever forgotten, or has ended, delta by
        delta."""
        ended = dict.fromkeys([delta.id for delta in self.ended_of(run)])
        is_late = len(self._forgotten) and any(self._forgotten.have(run.ids))
        if not ended and not is_late and not self._core.reader.named_by_forgets(run.ids):
            return (run,)
        gone = (one.id in ended or self._is_forgotten(one.id, one.header) for one in run.deltas)
        pairs = zip(run.deltas, gone, strict=True)
        return tuple([alone(replace(one, body=b"") if is_gone else one) for one, is_gone in pairs])

    def _is_forgotten(self, id: DeltaId, header: Header) -> bool:
        """By a forget of the store, or by one that is on its way there."""
        late = self._forgotten.get(id)
        forgets = (*self._core.reader.forgets_of(id), *((late,) if late else ()))
        return any(forget.binds(header, self._core.trust.org_of) for forget in forgets)

    def not_taken(self, name: bytes) -> None:
        """A push brought something else under this name, or nothing that can be taken yet."""
        self.disseminator.tree.not_taken(name[:ID_BYTES])

    def _tell(self, event: gossip.Event, now: Now) -> Effects:
        """An event for dissemination; its effects for the driver."""
        effects: Effects = []
        for effect in self.disseminator.handle(event, now):
            match effect:
                case Send():
                    effects.append(SendFrame(effect.receiver, effect.payload))
                case gossip.Say():
                    effects.append(SendDatagram(effect.receiver, DISSEMINATION, effect.payload))
                case gossip.LinkWanted():
                    known = self._handshakes.known.get(effect.peer)
                    if known is not None:
                        effects += self._handshakes.stream_wanted(known, now)
                case gossip.LinkUnwanted():
                    if effect.peer in self._core.connected:
                        effects.append(CloseStream(effect.peer))
                case gossip.Locate():
                    effects += self._named(effect.peer, effect.told_by, now)
                case gossip.Blamed():
                    self._core.budgets.blame(effect.peer, now.monotonic_us)
                case _:
                    assert_never(effect)
        return effects

    # Reconciliation.

    def ask_for(self, gap: GapFound) -> Effects:
        """Asks the sender of a delta for those before it."""
        if gap.sender is None or gap.last < gap.first:
            return []
        header = gap.header
        author, writer = Inception(header.author), Inception(header.writer)
        wanted = self.reconciler.want_chain(
            author, writer, header.namespace, gap.first, min(gap.last, gap.first + ID_COUNT_MAX)
        )
        return [SendFrame(gap.sender, wanted)]

    def reconcile(
        self, event: ReconcilerEvent, now: Now, *, is_small_talk: bool = False
    ) -> Effects:
        """An event for the reconciler; its messages travel on streams. That replicas still agree is
        said beside, at rest and to who asked so: a link that rests would wake for it."""
        effects: Effects = []
        said = self.reconciler.handle(event, now)
        is_quiet = is_small_talk or self.reconciler.is_at_rest
        for effect in said:
            match effect:
                case Send() if is_quiet and label_of_untrusted(effect.payload) in _SMALL_TALK:
                    effects.append(small_talk(effect.receiver, effect.payload))
                case Send():
                    effects.append(SendFrame(effect.receiver, effect.payload))
                case Reconciled():
                    effects.append(
                        ReconciledNews(
                            effect.peer, effect.namespace, effect.ids_received, effect.ids_sent
                        )
                    )
                case Agreed():
                    effects.append(ReconciledNews(effect.peer, "", 0, 0))
                case _:
                    assert_never(effect)
        return effects


def _tops(prefixes: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(prefix.split("/", 1)[0] for prefix in prefixes))


def _stored(run: Run, org: bytes) -> gossip.StoredDelta:
    header, id = run.first, run.name[:ID_BYTES]
    made_at_us = hlc_wall_us(run.last_stamp)
    return gossip.StoredDelta(
        id, header.namespace, header.residency, made_at_us, run.envelope, run.ids[-1], org
    )
