"""The life cycle of a contact: greeting, peer record, link and retirement.

A contact is an authenticated peer. It joins membership once its handshake (the *greeting*)
succeeds, and enters discovery once its peer record is verified. It leaves both when its node record
expires or is revoked. `Handshakes` keeps the state of each contact; this component passes the
transport's events to it and tells the other components.
"""

from __future__ import annotations

from hive.protocol import events as ev
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.commands import Announce, Command, Done, Greet, Join
from hive.protocol.component import REQUEST_DATAGRAM, Component, Cost
from hive.protocol.connections.bootstrap import Bootstrap
from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.core import Effects
from hive.protocol.directory import Directories
from hive.protocol.discovery.events import ContactDied, ContactUnreachable, ContactVerified
from hive.protocol.machine import Token, earliest
from hive.protocol.membership.events import Joined, Retired
from hive.protocol.membership.messages import Standing
from hive.protocol.membership_service import MembershipService
from hive.protocol.peer_records import SignedRecord
from hive.protocol.settings.connections import HandshakeConfig
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream


class Neighbours(Component):
    """Makes and retires contacts, and maintains `core.connected`."""

    connects_before_greeting = True
    has_upkeep = True
    datagrams = (ev.INTRODUCTION, ev.INTRODUCTION_WANTED, ev.STREAM_WANTED)
    commands = (Join, Greet, Announce)
    events = (ev.Greeted, ev.Reached, ev.Unreachable, ev.StreamMissed)

    def __init__(
        self,
        config: HandshakeConfig,
        handshakes: Handshakes,
        record_sync: RecordSync,
        membership: MembershipService,
        directories: Directories,
        seed: bytes,
    ) -> None:
        super().__init__(membership.core)
        self.handshakes, self._record_sync = handshakes, record_sync
        self._membership, self._directories = membership, directories
        stream = Stream(seed, "neighbours", self.core.own.peer)
        self.bootstrap = Bootstrap(handshakes, config, stream)
        self._rejoin_wait_us = config.redial_interval_us
        self._rejoin_by: dict[PeerId, MonotonicUs] = {}
        """The contacts that were reached after they left the cell, and when each must be back."""

    def asked(self, request: ev.RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, Join):
            effects = self.bootstrap.begin((ev.Endpoint(*each) for each in command.addresses), now)
        elif isinstance(command, Greet):
            contacts = filter(None, map(self.handshakes.known.get, command.peers))
            effects = [ev.Dial(contact.endpoint) for contact in contacts]
        else:
            assert isinstance(command, Announce)
            effects = self.handshakes.announce(SignedRecord(command.body, command.signature))
            effects += self._directories.in_each(lambda each: each.publish(now))
        return [*effects, ev.Reply(request, Done())]

    @property
    def deadline(self) -> MonotonicUs | None:
        rejoins = self._rejoin_by.values()
        return earliest(self.handshakes.deadline, self.bootstrap.deadline, *rejoins)

    def ticked(self, now: Now) -> Effects:
        died = self._check_rejoins(now)
        effects, unreachable, ended = self.handshakes.ticked(now)
        effects += died
        for peer in unreachable:
            effects += self._directories.tell(ContactUnreachable(peer), now)
        for known in ended:
            if self._record_sync.owes_notice(known.peer):  # sending it needs the contact's keys
                self.handshakes.change_count += 1  # the next pass retires it
                continue
            if not self.core.trust.is_locally_revoked(known.chain):
                self.bootstrap.remember_former(known)
            effects += self.retire(known.peer, now)
        if self.bootstrap.is_due(now):
            effects += self._bootstrap(now)
        return effects

    def _has_left(self, peer: PeerId) -> bool:
        member = self._membership.hierarchy.cell.view.get(peer)
        return member is not None and member.standing == Standing.LEFT

    def _check_rejoins(self, now: Now) -> Effects:
        """Marks a contact as dead again if it answered a greeting but did not rejoin the cell.

        A node still answers while it shuts down. Membership does not probe a member that has left,
        so the contact would count as alive for good, and its address would not be greeted again.
        """
        effects: Effects = []
        for peer in [peer for peer, at in self._rejoin_by.items() if at <= now.monotonic_us]:
            del self._rejoin_by[peer]
            if self._has_left(peer):
                self.handshakes.mark_dead(peer)
                effects += self._directories.tell(ContactDied(peer), now)
        return effects

    def _bootstrap(self, now: Now) -> Effects:
        """Dials unreached seeds, looks up a contact whose peer record is late, and rejoins DHTs."""
        effects = [*self.bootstrap.next(now)]
        if silent := self.handshakes.overdue_contact(now):
            effects += self._directories.main.locate(silent, now)
        effects += self._directories.in_each(lambda each: each.rejoin(now))
        if not effects and not self.handshakes.incomplete:
            self.bootstrap.rest(now)
        return effects

    def retire(self, peer: PeerId, now: Now) -> Effects:
        """Removes a contact everywhere, because its node record expired or was revoked."""
        self.handshakes.retire(peer)
        if not self.handshakes.known:
            self.bootstrap.make_due(now)
        effects: Effects = [ev.RetireContact(peer), *self._membership.tell(Retired(peer), now)]
        return effects + self._directories.tell(ContactDied(peer), now)

    # Handshakes.

    def notified(self, event: ev.Event, now: Now) -> Effects:
        match event:
            case ev.Greeted():
                return self._greeted(event, now)
            case ev.Reached():
                return self._reached(event, now)
            case ev.StreamMissed():
                return self._stream_missed(event, now)
            case ev.Unreachable(peer) if peer is not None:
                return self._directories.tell(ContactUnreachable(peer), now)
            case _:
                return []

    def _greeted(self, event: ev.Greeted, now: Now) -> Effects:
        """A greeting lists the node's record first, so its chain is admitted in reverse."""
        records = self._record_sync
        taken = records.take(event.untrusted_records[::-1], None, now, is_shown=True)
        effects = [*records.store(taken), *self.handshakes.greeted(event, now)]
        return [*effects, *records.release_waiting(taken, now)]

    def _reached(self, event: ev.Reached, now: Now) -> Effects:
        known = self.handshakes.known.get(event.peer)
        effects = self.handshakes.reached(event.peer, event.endpoint, now)
        if known is None:
            return effects
        known.version = event.version
        self.bootstrap.reached(event.peer)
        effects += self.handshakes.test_link(event.peer)
        effects += self._membership.tell(Joined(self.handshakes.member_of(known)), now)
        if self._has_left(event.peer):
            wait_us = self._rejoin_wait_us * self.core.timeout_clock.stretch
            self._rejoin_by[event.peer] = MonotonicUs(now.monotonic_us + wait_us)
        if known.record is not None:
            effects += self.complete(known, now)
        return effects

    def datagram_cost(self, event: ev.DatagramOpened) -> Cost | None:
        return (0, 0) if event.kind == ev.INTRODUCTION else REQUEST_DATAGRAM

    def datagram(self, event: ev.DatagramOpened, now: Now) -> Effects:
        if event.kind == ev.INTRODUCTION:
            check = self.handshakes.introduced(event.sender, event.untrusted_payload)
            return [self.core.verify(self, check.token, check.checks)] if check else []
        if event.kind == ev.INTRODUCTION_WANTED:
            return self.handshakes.wanted(event.sender)
        return self._stream_requested(event.sender, now)

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        known = self.handshakes.verified(token, is_valid=verdicts == (True,))
        return self.complete(known, now) if known else []

    def complete(self, known: KnownPeer, now: Now) -> Effects:
        """Enters a contact with a verified peer record into discovery, and opens its stream."""
        directories = self._directories
        effects = directories.tell(ContactVerified(self.handshakes.contact_of(known)), now)
        effects += directories.in_each(lambda each: each.located(known.peer, now))
        effects += self.handshakes.stream_wanted(known, now)
        return effects + directories.in_each(lambda each: each.join(known.peer, now))

    # Links.

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self.core.connected[peer] = None
        self.handshakes.sought.pop(peer)
        return []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        """Repeats the handshake with a wanted contact that SWIM does not monitor.

        The broken link is the only sign that such a contact may have restarted.
        """
        if peer not in self.core.connected:
            return []
        del self.core.connected[peer]
        known = self.handshakes.known.get(peer)
        is_wanted = known is not None and self.handshakes.wants_stream(known)
        if is_wanted and self._membership.hierarchy.standing(peer) is None:
            self.handshakes.may_have_restarted(peer)
        return []

    def _stream_missed(self, missed: ev.StreamMissed, now: Now) -> Effects:
        """The side that opened the previous stream opens the next, because it may be behind NAT."""
        known = self.handshakes.known.get(missed.peer)
        if known is None or known.record is None:
            return [ev.CloseStream(missed.peer)]
        if missed.is_ours:
            return self.handshakes.open_again(known, now)
        return [ev.SendDatagram(missed.peer, ev.STREAM_WANTED, b"")]

    def _stream_requested(self, sender: PeerId, now: Now) -> Effects:
        """Reopens an idle link. A new link is opened only if this node wants it too."""
        known = self.handshakes.known.get(sender)
        if known is None or known.record is None:
            return []
        if sender in self.core.connected:
            return self.handshakes.open_again(known, now)
        return self.handshakes.stream_wanted(known, now)
