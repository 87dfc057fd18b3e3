"""Neighbours: the seam between introductions, membership and discovery.

A complete contact joins membership and enters discovery; deaths leave both; a peer that
membership hears of and nobody introduced is sought in the DHT; a pointer that discovery follows
is greeted first. All three speak sealed datagrams. Discovery is one `directory` for everybody and
one for each admissible set that this node lies in; all hear the same of contacts.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, assert_never

from hive.protocol.commands import Announce, Join, Leave
from hive.protocol.config import PeerConfig
from hive.protocol.connections.bootstrap import Bootstrap
from hive.protocol.connections.handshake import Handshakes, KnownPeer, own_member
from hive.protocol.connections.metering import Metering
from hive.protocol.connections.providers import Providers
from hive.protocol.core import Core, Effects
from hive.protocol.directory import Directory
from hive.protocol.discovery.events import (
    ContactAlive,
    ContactDied,
    ContactSuspected,
    ContactUnreachable,
    ContactVerified,
    DiscoveryEvent,
    PeerSought,
)
from hive.protocol.discovery.records import SignedRecord
from hive.protocol.discovery.scoped import TAG_BYTES
from hive.protocol.events import (
    CLUSTER_RING,
    DISCOVERY,
    INTRODUCTION,
    INTRODUCTION_WANTED,
    MEMBERSHIP,
    REGION_RING,
    RING_ASIDE,
    SCOPED_DISCOVERY,
    STREAM_WANTED,
    CloseStream,
    DatagramOpened,
    Endpoint,
    MemberNews,
    Reached,
    RetireContact,
    SendDatagram,
    StreamMissed,
    TryStream,
    Unreachable,
)
from hive.protocol.machine import (
    Received,
    Send,
    Sign,
    Ticked,
    Token,
    Verified,
    Verify,
    earliest,
    is_due,
)
from hive.protocol.membership.events import Event as SwimEvent
from hive.protocol.membership.events import (
    Joined,
    LeaveRequested,
    MemberAlive,
    MemberAstray,
    MemberDied,
    MemberLeft,
    MemberReaped,
    MemberSuspected,
    PeerUnknown,
    Retired,
    SelfRefuted,
)
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.membership.place import Level
from hive.protocol.membership.rings import Effects as GroupEffects
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import View
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

_KINDS: Final = {
    Level.CELL: MEMBERSHIP,
    Level.CLUSTER: CLUSTER_RING,
    Level.REGION: REGION_RING,
    Level.ASIDE: RING_ASIDE,
}
_LEVELS: Final = {kind: level for level, kind in _KINDS.items()}


class Neighbours:
    """Who is near, who is alive, and who is where."""

    def __init__(
        self,
        core: Core,
        config: PeerConfig,
        handshakes: Handshakes,
        members: View | None,
        seed: bytes,
    ) -> None:
        own = core.own
        self._core = core
        self.metering = Metering(core)
        self.handshakes = handshakes
        self._member = introduction = own_member(own)
        life = own.boot << 20
        self.membership = Swim(
            config.membership,
            introduction,
            seed=seed,
            incarnation=life,
            view=members,
            scope=introduction.place.cell_scope,
        )
        self.hierarchy = Hierarchy(
            config.hierarchy, self.membership, introduction, seed=seed, incarnation=life
        )
        sets = [regions for regions in core.access.rules.region_sets("") if own.region in regions]
        made = [Directory(core, config, self.handshakes, each, seed) for each in [(), *sets]]
        self.directories = {each.scope.tag: each for each in made}
        self.directory = made[0]
        """The global one."""
        drawn = Stream(seed, "neighbours", own.peer)
        self.bootstrap = Bootstrap(self.handshakes, config.introduction, drawn)

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest timer of the three, and the next greeting."""
        return earliest(
            self.hierarchy.deadline,
            self.handshakes.deadline,
            self.bootstrap.deadline,
            *[each.deadline for each in self.directories.values()],
        )

    @property
    def providers(self) -> list[Providers]:
        """What is served and sought, directory by directory."""
        return [each.providers for each in self.directories.values()]

    def now_is(self, now: Now) -> None:
        """Which time the key book judges by, for the event at hand."""
        self.handshakes.keys.now = now

    def asked(self, command: Join | Announce | Leave, now: Now) -> Effects:
        """Greets bootstrap addresses, tells everybody a new address of ours, or says goodbye."""
        match command:
            case Join():
                return self.bootstrap.begin((Endpoint(*each) for each in command.addresses), now)
            case Announce():
                record = SignedRecord(command.body, command.signature)
                told = self.handshakes.announce(record)
                return [*told, *self._everywhere(lambda each: each.publish(now))]
            case Leave():
                return self.tell_membership(LeaveRequested(), now)
            case _:
                assert_never(command)

    def ticked(self, now: Now) -> Effects:
        """Timers, upkeep of contacts, and the bootstrap."""
        effects: Effects = []
        if self._member.public_key != self._core.own.key.octets:
            self._member = own_member(self._core.own)
            effects += self.tell_membership(Joined(self._member), now)
        if is_due(self.hierarchy.deadline, now):
            effects += self.tell_membership(Ticked(), now)
        effects += self._everywhere(lambda each: each.ticked(now))
        upkeep, late, ended = self.handshakes.ticked(now)
        effects += upkeep
        for peer in late:
            effects += self._tell_discovery(ContactUnreachable(peer), now)
        for known in ended:
            if not self._core.trust.is_revoked(known.chain):
                self.bootstrap.parted(known)
            effects += self.retire(known.peer, now)
        effects += self._everywhere(lambda each: each.look(now))
        if self.bootstrap.is_due(now):
            sought = [*self.bootstrap.next(now), *self._seek_mute(now)]
            sought += self._everywhere(lambda each: each.enter_again(now))
            if not sought and not self.handshakes.incomplete:
                self.bootstrap.rest(now)
            effects += sought
        return effects

    def _seek_mute(self, now: Now) -> Effects:
        """Others may know where a contact is that does not say it itself."""
        mute = self.handshakes.mute(now)
        return self.directory.locate(mute, now) if mute else []

    # Contacts.

    def told(self, event: Reached | Unreachable | StreamMissed, now: Now) -> Effects:
        """News of transport about a contact."""
        match event:
            case Reached():
                return self._reached(event, now)
            case Unreachable():
                return self._unreachable(event, now)
            case StreamMissed():
                return self._stream_missed(event, now)
            case _:
                assert_never(event)

    def _reached(self, event: Reached, now: Now) -> Effects:
        """Datagrams flow: the peer joins membership; a complete contact enters discovery."""
        known = self.handshakes.known.get(event.peer)
        effects = self.handshakes.reached(event.peer, event.endpoint, now)
        if known is None:
            return effects
        known.version = event.version
        self.bootstrap.reached(event.peer)
        effects += self._try_stream(event.peer)
        effects += self.tell_membership(Joined(self.handshakes.member_of(known)), now)
        if known.record is not None:
            effects += self.complete(known, now)
        return effects

    def _unreachable(self, event: Unreachable, now: Now) -> Effects:
        """Nobody admissible answered where a certain peer was sought."""
        if event.peer is None:
            return []
        return self._tell_discovery(ContactUnreachable(event.peer), now)

    def complete(self, known: KnownPeer, now: Now) -> Effects:
        """A contact whose peer record is verified."""
        contact = self.handshakes.contact_of(known)
        effects = self._tell_discovery(ContactVerified(contact), now)
        effects += self._everywhere(lambda each: each.located(known.peer, now))
        effects += self.handshakes.stream_wanted(known, now)
        return effects + self._everywhere(lambda each: each.enter(known.peer, now))

    def disconnected(self, peer: PeerId) -> None:
        """The stream to a peer broke. Groups notice who of theirs died or restarted; of others
        nothing else tells. The end of a stream that is no longer wanted is no sign of a restart."""
        known = self.handshakes.known.get(peer)
        is_wanted = known is not None and self.handshakes.wants_stream(known)
        if is_wanted and self.hierarchy.standing(peer) is None:
            self.handshakes.may_have_restarted(peer)

    def _try_stream(self, peer: PeerId) -> Effects:
        """It died, or restarted and knows nothing of us: no stream breaks where a link rests."""
        return [TryStream(peer)] if peer in self._core.connected else []

    def _stream_missed(self, missed: StreamMissed, now: Now) -> Effects:
        """Who opened a link's last stream opens the next: the other may be unable to."""
        known = self.handshakes.known.get(missed.peer)
        if known is None or known.record is None:
            return [CloseStream(missed.peer)]
        if missed.is_ours:
            return self.handshakes.open_again(known, now)
        return [SendDatagram(missed.peer, STREAM_WANTED, b"")]

    def _stream_asked(self, sender: PeerId, now: Now) -> Effects:
        """A neighbour has something to say; to others a stream is opened where we want one."""
        known = self.handshakes.known.get(sender)
        if known is None or known.record is None:
            return []
        if sender in self._core.connected:
            return self.handshakes.open_again(known, now)
        return self.handshakes.stream_wanted(known, now)

    def retire(self, peer: PeerId, now: Now) -> Effects:
        """The peer's record ended or was revoked: it leaves everything at once."""
        self.handshakes.retire(peer)
        if not self.handshakes.known:
            self.bootstrap.hurry(now)
        effects: Effects = [RetireContact(peer)]
        effects += self.tell_membership(Retired(peer), now)
        effects += self._tell_discovery(ContactDied(peer), now)
        return effects

    def datagram(self, event: DatagramOpened, now: Now) -> Effects:
        """A sealed datagram goes to the machine of its kind; unknown kinds go nowhere."""
        before = self._malformed_count
        is_membership = event.kind in _LEVELS
        effects = [] if is_membership else self.metering.datagram(event, now)
        if not effects:
            effects = self._heard(event, now)
        if self._malformed_count > before:
            self._core.budgets.blame(event.sender, now.monotonic_us)
        return self._paid(event.sender, effects, now, is_spared=is_membership)

    def _paid(self, sender: PeerId, effects: Effects, now: Now, *, is_spared: bool) -> Effects:
        """The effects of a datagram, without signatures that its sender does not pay for."""
        paid: Effects = []
        for effect in effects:
            if isinstance(effect, Verify):
                is_paid = self.metering.pledge(sender, effect, now, is_spared=is_spared)
                paid += [effect] if is_paid else self._unseen(effect, now)
            else:
                paid.append(effect)
        return paid

    def _unseen(self, wanted: Verify, now: Now) -> Effects:
        """Nobody looks at these signatures, and whoever asked hears so at once."""
        route = self._core.tokens.resolve(wanted.token)
        return [] if route is None else self.verified(*route, (), now)

    @property
    def _malformed_count(self) -> int:
        counts = [each.discovery.counts.malformed for each in self.directories.values()]
        return self.hierarchy.malformed_count + sum(counts)

    def _heard(self, event: DatagramOpened, now: Now) -> Effects:
        if (level := _LEVELS.get(event.kind)) is not None:
            return self._of_membership(self._hear(level, event, now), now)
        if (directory := self._directory_of(event)) is not None:
            received = Received(event.sender, event.untrusted_payload)
            return self.metering.answered(event.sender, directory.tell(received, now), now)
        if event.kind == INTRODUCTION:
            return self.handshakes.introduced(event.sender, event.untrusted_payload)
        if event.kind == INTRODUCTION_WANTED:
            return self.metering.answered(event.sender, self.handshakes.wanted(event.sender), now)
        if event.kind == STREAM_WANTED:
            return self._stream_asked(event.sender, now)
        return []

    def verified(self, part: str, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """Verdicts on signatures that one of the three asked for; none where nobody looked."""
        match part:
            case "membership":
                return self.tell_membership(Verified(token, verdicts), now)
            case "introduction":
                known = self.handshakes.verified(token, is_valid=verdicts == (True,))
                return self.complete(known, now) if known else []
            case _:
                asker = next(each for each in self.directories.values() if each.name == part)
                return asker.tell(Verified(token, verdicts), now)

    # Membership.

    def tell_membership(self, event: SwimEvent, now: Now) -> Effects:
        """An event for SWIM in its groups; effects for the driver, news for discovery."""
        return self._of_membership(self.hierarchy.tell(event, now), now)

    def _hear(self, level: Level, event: DatagramOpened, now: Now) -> GroupEffects:
        if level == Level.ASIDE:
            return self.hierarchy.told(event.sender, event.untrusted_payload, now)
        return self.hierarchy.received(level, event.sender, event.untrusted_payload, now)

    def _of_membership(self, found: GroupEffects, now: Now) -> Effects:
        effects: Effects = []
        for level, effect in found:
            match effect:
                case Send():
                    kind = _KINDS[level]
                    effects.append(SendDatagram(effect.receiver, kind, effect.payload))
                case Verify():
                    outer = self._core.tokens.route("membership", effect.token)
                    effects.append(Verify(outer, effect.checks))
                case Sign():
                    effects.append(self._core.sign("membership", effect))
                case MemberAlive():
                    effects += self._alive(effect, now)
                case MemberSuspected():
                    effects.append(MemberNews(effect.peer, "suspect", effect.incarnation))
                    effects += self._tell_discovery(ContactSuspected(effect.peer), now)
                case MemberDied():
                    effects += self._dead(effect.peer, "dead", effect.incarnation, now)
                case MemberLeft() if level != Level.CELL:
                    self.handshakes.may_be_gone(effect.peer, now)
                case MemberLeft():
                    effects += self._dead(effect.peer, "left", effect.incarnation, now)
                case MemberReaped():
                    effects.append(MemberNews(effect.peer, "reaped", 0))
                case SelfRefuted():
                    effects.append(MemberNews(self._core.own.peer, "alive", effect.incarnation))
                case PeerUnknown():
                    effects += self.named(effect.peer, effect.told_by, now)
                case MemberAstray():
                    if self.handshakes.is_sought_anew(effect.peer, now):
                        effects += self.named(effect.peer, effect.told_by, now)
                case _:
                    assert_never(effect)
        return effects

    def _alive(self, news: MemberAlive, now: Now) -> Effects:
        effects: Effects = [MemberNews(news.peer, "alive", news.incarnation)]
        effects += self._tell_discovery(ContactAlive(news.peer), now)
        known = self.handshakes.lives(news.peer)
        if known is not None:
            effects += self.handshakes.stream_wanted(known, now)
        return effects

    def _dead(self, peer: PeerId, state: str, incarnation: int, now: Now) -> Effects:
        self.handshakes.died(peer)
        gone = self._tell_discovery(ContactDied(peer), now)
        return [MemberNews(peer, state, incarnation), *gone, *self._try_stream(peer)]

    def named(self, peer: PeerId, told_by: PeerId, now: Now) -> Effects:
        """Somebody spoke of a peer unknown here: it is sought, unless it is one of too many, or was
        just sought in vain: gossip names it again and again, whether or not anybody can answer."""
        searches = self.handshakes.searches
        is_due = searches.is_over(peer, now.monotonic_us)
        if not is_due or not self.metering.seek(told_by, now):
            return []
        searches.begin(peer, now.monotonic_us)
        return self.directory.tell(PeerSought(self._core.tokens.fresh(), peer, told_by), now)

    # Discovery.

    def record_signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """A provider record of ours has its signature."""
        return self._everywhere(lambda each: each.signed(token, signature, now))

    def _directory_of(self, event: DatagramOpened) -> Directory | None:
        """None of other datagrams, and of a set that the law of this node does not have."""
        if event.kind == SCOPED_DISCOVERY:
            return self.directories.get(event.untrusted_payload[-TAG_BYTES:])
        return self.directory if event.kind == DISCOVERY else None

    def _tell_discovery(self, event: DiscoveryEvent, now: Now) -> Effects:
        """News of a contact, for every directory."""
        return self._everywhere(lambda each: each.tell(event, now))

    def _everywhere(self, step: Callable[[Directory], Effects]) -> Effects:
        return [effect for each in self.directories.values() for effect in step(each)]
