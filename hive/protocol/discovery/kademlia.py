"""The sans-I/O Kademlia state machine.

Peers and record keys share one 160-bit space with the XOR metric. `table` holds the verified
contacts. `service` answers other peers' requests. `queries` runs this node's lookups, reads and
publications. `rpc` retransmits requests over encrypted datagrams. This module routes events to them
and runs the periodic timers. The rules are:

- Only `ContactVerified` adds a contact. A pointer in a reply needs a handshake first.
- A contact is removed on `ContactDied` or after `fails_max` consecutive failed exchanges. After one
  failure it is pinged, and after that or `ContactSuspected` it is left out of replies.
- A full bucket keeps its contacts. The oldest is pinged to make room only after a long silence.
- Only a record's signer republishes it, to the nearest peers and to the nearest of diverse
  organisations (`Lookup.holders`). Copies expire otherwise.
- Another peer's record is stored, or reported as attested, only after its signature is verified
  with a key from the `KeyBook`. Records that were only read are never cached.
- A reply of the wrong kind, an invalid reply and no reply all count as a failed exchange.

The caller opens sessions (`Introduce`), rate limits `Received`, signs this node's records, verifies
node and peer records, and keeps restricted namespaces out of the global DHT.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import assert_never

from hive.errors import MalformedFrame, StateError
from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.bucket import ID_BITS, Bucket
from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.events import (
    ContactAlive,
    ContactDied,
    ContactMoved,
    ContactSuspected,
    ContactUnreachable,
    ContactVerified,
    DiscoveryEffect,
    DiscoveryEvent,
    LookupRequested,
    PeerSought,
    Published,
    PublishRequested,
    RecordRequested,
    RefreshRequested,
    SearchCancelled,
    WithdrawRequested,
)
from hive.protocol.discovery.messages import REQUESTS, Answer, Ping, Pong, decode_message_untrusted
from hive.protocol.discovery.publications import Publications
from hive.protocol.discovery.queries import Probing, Purpose, Queries, QuerySpec
from hive.protocol.discovery.records import KEY_BYTES, KeyBook, Opened, open_untrusted
from hive.protocol.discovery.rpc import Exchange, Rpc
from hive.protocol.discovery.service import PendingStore, Service, Verifications
from hive.protocol.discovery.table import Table
from hive.protocol.machine import Received, Ticked, Token, Verified, earliest
from hive.protocol.peer_records import SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream


@dataclass(slots=True)
class Counts:
    """Counters for metrics."""

    malformed: int = 0
    strays: int = 0
    exchanges_failed: int = 0
    retransmissions: int = 0
    located: int = 0
    """Peers that a lookup learnt of and then completed a handshake with."""


class Discovery:
    """One peer's DHT state machine. The module docstring gives its rules."""

    def __init__(
        self,
        own: PeerId,
        config: DiscoveryConfig,
        key_book: KeyBook,
        stream: Stream,
        contact_of: Callable[[PeerId], Contact | None],
    ) -> None:
        self.table = Table(own, config)
        self.counts = Counts()
        self._own = own
        self._config = config
        self._key_book = key_book
        self._stream = stream
        self._rpc: Rpc[Purpose] = Rpc(config, stream)
        self._verifications = Verifications(config)
        self._service = Service(
            own, config, self.table, key_book, self._verifications, stream, contact_of
        )
        self._publications = Publications(config, stream)
        self._queries = Queries(
            own,
            config,
            self.table,
            self._rpc,
            key_book,
            self._verifications,
            self._service,
            self._publications.started,
        )
        self._probing: dict[PeerId, None] = {}
        self._refresh_at: int | None = None
        self._sweep_at: int | None = None
        self.deadline: MonotonicUs | None = None
        """The earliest timer, or None before the first event."""

    def _next_due(self) -> MonotonicUs | None:
        return earliest(
            self._rpc.deadline,
            self._queries.deadline,
            self._refresh_at,
            self._sweep_at,
            self._publications.deadline,
        )

    @property
    def finished_count(self) -> int:
        """The number of finished lookups, reads and publications."""
        return self._queries.finished_count

    def is_joining(self) -> bool:
        """Whether the join lookup is running; until it ends the network's size is unknown."""
        return self._queries.is_joining

    def is_reading(self, key: bytes) -> bool:
        """Whether a read of the key is running or waiting."""
        return self._queries.is_reading(key)

    def handle(self, event: DiscoveryEvent, now: Now) -> list[DiscoveryEffect]:
        """Handles one event and returns its effects in order."""
        self._start_timers(now)
        effects = self._handle(event, now)
        self.deadline = self._next_due()
        return effects

    def _handle(self, event: DiscoveryEvent, now: Now) -> list[DiscoveryEffect]:
        match event:
            case Received():
                return self._received(event, now)
            case Ticked():
                return self._tick(now)
            case Verified():
                return self._verified(event, now)
            case ContactVerified():
                return self._contact_verified(event.contact, now)
            case ContactUnreachable():
                self.table.failed(event.peer)
                return self._queries.unreachable(event.peer, now)
            case ContactAlive():
                self.table.heard(event.peer, now.monotonic_us)
                return []
            case ContactSuspected():
                self.table.suspected(event.peer)
                return []
            case ContactDied():
                return self._contact_died(event.peer, now)
            case ContactMoved():
                return self._contact_moved(event)
            case _:
                return self._command(event, now)

    def _command(
        self,
        command: LookupRequested
        | RecordRequested
        | PeerSought
        | SearchCancelled
        | PublishRequested
        | WithdrawRequested
        | RefreshRequested,
        now: Now,
    ) -> list[DiscoveryEffect]:
        match command:
            case LookupRequested():
                target = _checked_key(command.target)
                return self._queries.begin(QuerySpec(target, command.token), now)
            case RecordRequested():
                key = _checked_key(command.key)
                return self._queries.begin(QuerySpec(key, command.token, is_read=True), now)
            case PeerSought():
                spec = QuerySpec(command.peer, command.token, is_read=True, told_by=command.told_by)
                return self._queries.seek(spec, command.told_by, now)
            case SearchCancelled():
                return self._queries.cancel_reads(command.peer, now)
            case PublishRequested():
                return self._publish(command, now)
            case WithdrawRequested():
                self._publications.withdraw(command.key, command.inception)
                return []
            case RefreshRequested():
                return self._queries.begin(QuerySpec(self._own, is_join=True), now)
            case _:
                assert_never(command)

    def _received(self, event: Received, now: Now) -> list[DiscoveryEffect]:
        if event.sender == self._own:
            return []
        try:
            message = decode_message_untrusted(event.untrusted_payload)
        except MalformedFrame:
            self.counts.malformed += 1
            return []
        if isinstance(message, REQUESTS):
            self.table.heard(event.sender, now.monotonic_us)
            return [self._service.handle(event.sender, message, now)]
        return self._answered(event.sender, message, now)

    def _answered(self, sender: PeerId, answer: Answer, now: Now) -> list[DiscoveryEffect]:
        exchange = self._rpc.answered(sender, answer.request, now.monotonic_us)
        if exchange is None:
            self.counts.strays += 1
            return []
        self._probing.pop(sender, None)
        if isinstance(exchange.purpose, Probing) and not isinstance(answer, Pong):
            return self._failed(exchange, now)
        self.table.heard(sender, now.monotonic_us, self._rpc.round_trip_us(sender))
        effects = self._queries.answered(exchange, answer, now)
        return effects + self._after_join(now)

    def _failed(self, exchange: Exchange[Purpose], now: Now) -> list[DiscoveryEffect]:
        self.counts.exchanges_failed += 1
        if isinstance(exchange.purpose, Probing):
            self._probing.pop(exchange.peer, None)
        self.table.failed(exchange.peer)
        effects = self._queries.failed(exchange, now)
        return effects + self._probe(exchange.peer, now) + self._after_join(now)

    def _probe(self, peer: PeerId, now: Now) -> list[DiscoveryEffect]:
        if peer in self._probing or self.table.contact(peer) is None:
            return []
        send = self._rpc.ask(peer, Ping, Probing(), now.monotonic_us)
        if send is None:
            return []
        self._probing[peer] = None
        return [send]

    def _tick(self, now: Now) -> list[DiscoveryEffect]:
        sends, failed = self._rpc.expire(now.monotonic_us)
        self.counts.retransmissions += len(sends)
        effects: list[DiscoveryEffect] = [*sends]
        for exchange in failed:
            effects += self._failed(exchange, now)
        effects += self._queries.expire(now)
        effects += self._after_join(now)
        effects += self._republish(now)
        return effects + self._periodic(now)

    def _periodic(self, now: Now) -> list[DiscoveryEffect]:
        if self._sweep_at is not None and self._sweep_at <= now.monotonic_us:
            self._sweep_at = now.monotonic_us + self._config.sweep_interval_us
            self._service.store.advance(now)
        if self._refresh_at is not None and self._refresh_at <= now.monotonic_us:
            self._refresh_at = now.monotonic_us + self._config.refresh_interval_us
            self._refresh_at += self._stream.below(self._config.refresh_jitter_us + 1)
            return self._refresh(now)
        return []

    def _start_timers(self, now: Now) -> None:
        if self._refresh_at is None:
            jitter_us = self._stream.below(self._config.refresh_jitter_us + 1)
            self._refresh_at = now.monotonic_us + self._config.refresh_interval_us + jitter_us
            self._sweep_at = now.monotonic_us + self._config.sweep_interval_us

    def _after_join(self, now: Now) -> list[DiscoveryEffect]:
        if not self._queries.has_joined:
            return []
        self._queries.has_joined = False
        for bucket in self.table.buckets:
            if not len(bucket):  # the join lookup found no peer in this range
                bucket.touch_last_updated(None)
        return self._refresh(now)

    def _refresh(self, now: Now) -> list[DiscoveryEffect]:
        effects: list[DiscoveryEffect] = []
        for bucket in self.table.lonely_buckets(now.monotonic_us):
            effects += self._queries.begin(QuerySpec(self._target_in(bucket)), now)
        return effects

    def _target_in(self, bucket: Bucket) -> bytes:
        drawn = self._stream.bits(bucket.free_bits) if bucket.free_bits else 0
        return (bucket.range[0] + drawn).to_bytes(ID_BITS // 8, "big")

    def _verified(self, event: Verified, now: Now) -> list[DiscoveryEffect]:
        purpose = self._verifications.answered(event.token)
        if purpose is None:
            return []
        if isinstance(purpose, PendingStore):
            return [self._service.verified(purpose, event.verdicts, now)]
        return self._queries.verified(purpose, event.verdicts, now)

    def _contact_verified(self, contact: Contact, now: Now) -> list[DiscoveryEffect]:
        if contact.peer == self._own:
            return []
        self.counts.located += self._queries.is_introducing(contact.peer)
        fresh = contact.heard(now.monotonic_us)
        silent = self.table.add_contact(fresh)
        self._publications.contacts_changed(now, len(self.table))
        effects = self._queries.contact_verified(fresh, now)
        return effects + (self._probe(silent.peer, now) if silent is not None else [])

    def _contact_died(self, peer: PeerId, now: Now) -> list[DiscoveryEffect]:
        known = self.table.contact(peer)
        if known is not None:
            self.table.remove_contact(known)
        effects: list[DiscoveryEffect] = []
        for exchange in self._rpc.abandon(peer):
            effects += self._failed(exchange, now)
        return effects + self._queries.unreachable(peer, now) + self._after_join(now)

    def _contact_moved(self, event: ContactMoved) -> list[DiscoveryEffect]:
        known = self.table.contact(event.peer)
        if known is not None and event.addresses and event.sequence > known.sequence:
            moved = replace(known, addresses=event.addresses, sequence=event.sequence)
            self.table.remove_contact(known)
            self.table.add_contact(moved)
        return []

    def _publish(self, command: PublishRequested, now: Now) -> list[DiscoveryEffect]:
        try:
            opened = open_untrusted(SignedRecord.from_bytes_untrusted(command.signed_record))
        except MalformedFrame as error:
            raise StateError("the record to publish is malformed") from error
        if self._publications.is_outdated(opened):
            return [Published(command.token, 0)]
        return self._publish_now(opened, command.token, now)

    def _publish_now(self, opened: Opened, token: Token | None, now: Now) -> list[DiscoveryEffect]:
        org = self._key_book.org_of(opened.record.inception)
        if org is not None:
            self._service.keep(opened, org, now)
        self._publications.published(opened, now, len(self.table))
        return self._queries.begin(QuerySpec(opened.key, token, opened=opened), now)

    def _republish(self, now: Now) -> list[DiscoveryEffect]:
        effects: list[DiscoveryEffect] = []
        for opened in self._publications.due(now):
            effects += self._publish_now(opened, None, now)
        return effects


def _checked_key(key: bytes) -> bytes:
    if len(key) != KEY_BYTES:
        raise StateError(f"a target must be {KEY_BYTES} bytes, not {len(key)}")
    return key
