"""The server side of the DHT: answers other peers' requests.

Every request comes from a verified peer over an encrypted session. Replies list only contacts with
no failure since their last reply. A store request is checked cheapest first: format, expiry, known
signer, organisation, capacity and sequence number, and finally the signature.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import count
from typing import assert_never

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.contact import Contact, to_integer
from hive.protocol.discovery.messages import (
    POINTERS_MAX,
    RECORDS_MAX,
    Answer,
    Find,
    Found,
    Ping,
    Pong,
    Read,
    Records,
    Request,
    Store,
    Stored,
    encode_message,
    fitting,
    pointer_sizes,
    record_sizes,
)
from hive.protocol.discovery.records import KeyBook, Opened, open_untrusted
from hive.protocol.discovery.storage import RecordStore, StoredRecord, StoreVerdict
from hive.protocol.discovery.table import Table
from hive.protocol.machine import Check, Send, Token, Verify
from hive.protocol.peer_records import SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import Now
from hive.wire.ids import Digest, Inception, PeerId
from hive.wire.randomness import Stream

_RECORD_BYTES = 900
"""The part of `answer_bytes_max` for records. It fits any record and leaves room for pointers."""


@dataclass(frozen=True, slots=True)
class PendingStore:
    """A store request awaiting signature verification."""

    sender: PeerId
    request: int
    opened: Opened
    org: Inception


@dataclass(frozen=True, slots=True)
class PendingRead:
    """A read's records awaiting signature verification."""

    query_id: int
    digests: tuple[Digest, ...]


class Verifications:
    """The signature batches that the driver is verifying."""

    def __init__(self, config: DiscoveryConfig) -> None:
        self._config = config
        self._numbers = count(1)
        self._waiting: dict[Token, PendingStore | PendingRead] = {}
        self._of_sender: dict[PeerId, int] = {}

    def is_full_for(self, sender: PeerId) -> bool:
        """Whether a store request from this peer must get `BUSY`."""
        return (
            len(self._waiting) >= self._config.verifications_max
            or self._of_sender.get(sender, 0) >= self._config.verifications_per_peer_max
        )

    def ask(self, checks: Sequence[Check], purpose: PendingStore | PendingRead) -> Verify:
        """Registers a batch and returns its `Verify` effect."""
        token = Token(next(self._numbers))
        self._waiting[token] = purpose
        if isinstance(purpose, PendingStore):
            self._of_sender[purpose.sender] = self._of_sender.get(purpose.sender, 0) + 1
        return Verify(token, tuple(checks))

    def answered(self, token: Token) -> PendingStore | PendingRead | None:
        """Removes a finished batch and returns its purpose."""
        purpose = self._waiting.pop(token, None)
        if isinstance(purpose, PendingStore):
            self._of_sender[purpose.sender] -= 1
            if not self._of_sender[purpose.sender]:
                del self._of_sender[purpose.sender]
        return purpose


def check_of(opened: Opened, key: tuple[int, bytes]) -> Check:
    """The signature check for a record, with the given algorithm and public key."""
    algorithm, public_key = key
    return Check(algorithm, public_key, opened.record.LABEL, opened.digest, opened.signed.signature)


def is_org_true(opened: Opened, org: Inception | None) -> bool:
    """Whether the record names its signer's organisation. A false one would change its DHT key."""
    return org is not None and getattr(opened.record, "org", org) == org


class Service:
    """Answers requests and stores records."""

    def __init__(
        self,
        own: PeerId,
        config: DiscoveryConfig,
        table: Table,
        key_book: KeyBook,
        verifications: Verifications,
        stream: Stream,
        contact_of: Callable[[PeerId], Contact | None],
    ) -> None:
        self._config = config
        self._table = table
        self._key_book = key_book
        self._verifications = verifications
        self._stream = stream
        self.store = RecordStore(own, config)
        self.contact_of = contact_of
        """Looks up a verified peer by id, including peers that did not fit in the routing table."""

    def handle(self, sender: PeerId, request: Request, now: Now) -> Send | Verify:
        """Returns the reply, or a `Verify` if a record's signature must be checked first."""
        match request:
            case Ping():
                return _send(sender, Pong(request.request))
            case Find():
                return _send(sender, self._find(sender, request))
            case Read():
                return _send(sender, self._read(sender, request, now))
            case Store():
                return self._store(sender, request, now)
            case _:
                assert_never(request)

    def verified(self, keeping: PendingStore, verdicts: Sequence[bool], now: Now) -> Send:
        """Finishes a store request after verification, checking the capacity again.

        No verdict means that the signature was not checked; the reply is then `BUSY`.
        """
        verdict = StoreVerdict.BAD_SIGNATURE if verdicts else StoreVerdict.BUSY
        if verdicts == (True,):
            verdict = self.keep(keeping.opened, keeping.org, now)
        return _send(keeping.sender, Stored(keeping.request, verdict))

    def keep(self, opened: Opened, org: Inception, now: Now) -> StoreVerdict:
        """Stores a verified record, unless it is stale or there is no room."""
        verdict = self.store.verdict_on(opened, org)
        if verdict is StoreVerdict.STORED:
            jitter_us = self._stream.below(self._config.record_lifetime_jitter_us + 1)
            kept_at = now.monotonic_us
            expires_at = kept_at + self._config.record_lifetime_us + jitter_us
            self.store[opened.key] = StoredRecord(opened, org, kept_at, expires_at)
        return verdict

    def live(self, key: bytes, now: Now) -> list[StoredRecord]:
        """The unexpired records under a key whose signers are still valid."""
        return [
            kept
            for kept in self.store.get(key) or ()
            if kept.expires_at > now.monotonic_us
            and not kept.opened.has_ended(now.wall_us)
            and self._key_book.signing_key(kept.opened.record.inception) is not None
        ]

    def _find(self, sender: PeerId, request: Find) -> Found:
        named = self._page_of_pointers(sender, request.target, request.skip)
        pointers = self._fitting_pointers(named, self._config.answer_bytes_max)
        return Found(request.request, pointers, len(pointers) < len(named))

    def _read(self, sender: PeerId, request: Read, now: Now) -> Records:
        held = [kept.opened.signed for kept in self.live(request.key, now)][request.skip_records :]
        count, used = fitting(record_sizes(held[:RECORDS_MAX]), _RECORD_BYTES)
        records = tuple(held[:count])
        named = self._page_of_pointers(sender, request.key, request.skip_pointers)
        pointers = self._fitting_pointers(named, self._config.answer_bytes_max - used)
        return Records(
            request.request,
            records,
            pointers,
            len(records) < len(held),
            len(pointers) < len(named),
        )

    def _fitting_pointers(self, named: list[bytes], bytes_max: int) -> tuple[bytes, ...]:
        whole = named[: min(self._config.k, POINTERS_MAX)]
        count, _ = fitting(pointer_sizes(whole), bytes_max)
        return tuple(whole[:count])

    def _page_of_pointers(self, sender: PeerId, target: bytes, first: int) -> list[bytes]:
        """One page of pointers, plus one extra that shows whether more exist."""
        count = min(first + self._config.k + 1, self._config.named_max)
        nearest = self._table.nearest(to_integer(target), count, (sender,), fails_most=0)
        if target != sender and not (nearest and nearest[0].peer == target):
            itself = self._table.contact(PeerId(target)) or self.contact_of(PeerId(target))
            nearest = [itself, *nearest][:count] if itself and not itself.fails else nearest
        return [contact.pointer for contact in nearest[first:]]

    def _store(self, sender: PeerId, request: Store, now: Now) -> Send | Verify:
        judged = self._check_store(sender, request.signed, now)
        if isinstance(judged, StoreVerdict):
            return _send(sender, Stored(request.request, judged))
        opened, org, key = judged
        keeping = PendingStore(sender, request.request, opened, org)
        return self._verifications.ask([check_of(opened, key)], keeping)

    def _check_store(
        self, sender: PeerId, untrusted: SignedRecord, now: Now
    ) -> StoreVerdict | tuple[Opened, Inception, tuple[int, bytes]]:
        try:
            opened = open_untrusted(untrusted)
        except MalformedFrame:
            return StoreVerdict.MALFORMED
        if opened.has_ended(now.wall_us):
            return StoreVerdict.ENDED
        inception = opened.record.inception
        key, org = self._key_book.signing_key(inception), self._key_book.org_of(inception)
        if key is None or org is None:
            return StoreVerdict.UNKNOWN_SIGNER
        if not is_org_true(opened, org):
            return StoreVerdict.FOREIGN_ORG
        if (verdict := self.store.verdict_on(opened, org)) is not StoreVerdict.STORED:
            return verdict
        if self.store.held(opened) is not None:
            return self._refresh_record(sender, opened, org, now)
        if self._verifications.is_full_for(sender):
            return StoreVerdict.BUSY
        return opened, org, key

    def _refresh_record(
        self, sender: PeerId, opened: Opened, org: Inception, now: Now
    ) -> StoreVerdict:
        """Handles a record that is already stored.

        Only its own peer may extend a peer record's lifetime, so others cannot keep a departed
        peer's record alive. Anyone may extend a provider record, because `not_after` ends it.
        """
        if opened.record.LABEL == "provider" or sender == opened.key:
            return self.keep(opened, org, now)
        return StoreVerdict.STORED


def _send(receiver: PeerId, answer: Answer) -> Send:
    return Send(receiver, encode_message(answer))
