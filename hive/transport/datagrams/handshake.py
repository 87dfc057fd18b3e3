"""The datagram handshake, which authenticates two nodes and establishes their shared keys.

    caller                                   callee
    HELLO conversation, padded        →      nothing kept, nothing verified
                                      ←      COOKIE over (address, conversation)
    CLAIM cookie, boot, node record   →      address proven; Greeted → chain verified above
                                      ←      WELCOME node record, sealed [conversation, challenge]
    Greeted → chain verified above
    CONFIRM sealed [challenge]        →      both sides reached

The caller picks the conversation id and the callee picks the challenge, 16 random bytes each. Each
side returns the other's value encrypted, which proves that it currently holds its record's datagram
key. The encrypted parts also carry both boot numbers and echo the protocol versions sent in clear,
which prevents a downgrade. A side that lacks the other's issuer or org record fetches the chain
(WANT, PAGE); both addresses are validated by then. Unanswered messages are retransmitted with
backoff until a timeout. If both nodes dial at once, the two handshakes derive the same keys and the
second changes nothing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from hive.addresses import Address, subnet_of
from hive.errors import MalformedFrame
from hive.transport.datagrams import packets
from hive.transport.datagrams.buckets import BucketTable
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.contacts import ContactTable, agree
from hive.transport.datagrams.conversations import Agreement, Conversation, ConversationTable, Phase
from hive.transport.datagrams.cookies import CookieJar
from hive.transport.datagrams.events import (
    ContactAdmitted,
    Drop,
    Effect,
    Greeted,
    OwnIdentity,
    PeerUnreachable,
    Transmit,
    VersionsApart,
)
from hive.transport.datagrams.packets import CHALLENGE_BYTES, CONVERSATION_BYTES, Ends
from hive.transport.datagrams.paging import cut
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream
from hive.wire.version import versions_untrusted

_CLAIMS_PER_COOKIE: Final = 3
"""Unanswered CLAIM retries after which the caller asks for a new cookie."""
_PAGES_SPARE: Final = 6
"""One handshake may request twice the page count plus this many pages, to allow for packet loss.
The limit stops an eavesdropper from flooding a victim with pages requested in its name."""
_SCAN_INTERVAL_US: Final = 25
"""The minimum interval between scans of all handshakes, per pending deadline. It is about fifty
times the cost of the scan, so that opening many handshakes cannot exhaust the CPU."""
_COUNTER_BITS: Final = 30
"""Counter bits for the datagrams to one contact between handshakes. Using them up within a record's
24 h would take 12,000 datagrams a second. The other bits allow 2^34 handshakes per boot, which
lasts two years at one subnet's rate limit on a LAN."""


class FirstContact:
    """Runs all outgoing and incoming handshakes."""

    def __init__(
        self,
        config: DatagramConfig,
        own: OwnIdentity,
        stream: Stream,
        contacts: ContactTable,
        drops: Counter[Drop],
    ) -> None:
        self._config = config
        self._stream = stream
        self._contacts = contacts
        self._drops = drops
        self._table = ConversationTable(config)
        self._jar = CookieJar(stream, config.cookie_life_us)
        self._hellos = self._budget(config.hello_per_second, config.hello_burst)
        self._claims = self._budget(config.claim_per_second, config.claim_burst)
        self._fetches = self._budget(config.cold_walk_per_second, config.cold_walk_burst)
        self._ordinal = 0
        self.deadline_us: int | None = None
        self.present(own)

    def present(self, own: OwnIdentity) -> None:
        """Sets the identity presented in handshakes from now on."""
        self._own = own
        self._pages = cut((own.record, *own.chain))

    @property
    def counter_floor(self) -> int:
        """The starting value for contacts' send counters. It grows with every handshake."""
        return self._ordinal << _COUNTER_BITS

    def unanswered_since_us(self, address: Address) -> int | None:
        """When the call to this address began, if it has had no answer at all."""
        call = self._table.unanswered(address)
        return None if call is None else call.began_at_us

    def address_of(self, name: bytes) -> Address | None:
        """The peer's address in a handshake whose records are awaiting verification."""
        conversation = self._table.judged(name)
        return None if conversation is None else conversation.address

    def forget(self, peer_id: PeerId) -> None:
        """Ends conversations that would establish this peer."""
        for conversation in self._table:
            made = conversation.agreement
            if made is not None and made.admitted.peer_id == peer_id:
                self._table.remove(conversation)

    # -- outgoing handshakes

    def call(self, address: Address, expected: PeerId | None, now_us: int) -> list[Effect]:
        """Starts a handshake, unless one with this address is in progress or there is no room."""
        if self._table.is_calling(address):
            return []
        late = self._table.late_call()
        effects = [] if late is None else self._fail(late, Drop.TABLE_FULL)
        name = self._draw(CONVERSATION_BYTES)
        call = self._table.add_call(name, address, now_us)
        if call is None:
            self._drops[Drop.TABLE_FULL] += 1
            return [PeerUnreachable(expected, address)]
        call.expected = expected
        hello = packets.hello(name, self._own.versions)
        return effects + self._send(call, Phase.CALLING, hello, now_us)

    def on_cookie(self, untrusted: bytes, now_us: int) -> list[Effect]:
        """Answers a COOKIE with a CLAIM that carries this node's record."""
        cookie = packets.cookie_untrusted(untrusted)
        call = self._table.call(packets.conversation_untrusted(untrusted))
        if call is None or call.phase is not Phase.CALLING:
            return self._drop(Drop.UNEXPECTED)
        call.was_answered, call.shown = True, self._own
        call.ends_at_us = call.began_at_us + self._config.conversation_life_us
        message = packets.claim(
            call.id, cookie, self._own.boot, self._own.record, self._own.versions
        )
        return self._send(call, Phase.CLAIMING, message, now_us)

    def on_welcome(self, untrusted: bytes, now_us: int) -> list[Effect]:
        """Requests verification of the callee's record, or repeats a CONFIRM that was lost."""
        record, box = packets.welcome_untrusted(untrusted)
        call = self._table.call(packets.conversation_untrusted(untrusted))
        if call is None or call.phase not in (Phase.CLAIMING, Phase.DONE):
            return self._drop(Drop.UNEXPECTED)
        if call.phase is Phase.DONE:
            return [Transmit(call.address, call.message)]
        call.box, call.boot = box, packets.NONCE.unpack(box[:NONCE_BYTES])[1]
        return self._verify_or_fetch(call, record, now_us)

    # -- incoming handshakes

    def on_hello(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        """Answers with a cookie and keeps no state, because the source address may be spoofed."""
        if len(untrusted) != packets.DATAGRAM_BYTES_MAX:
            return self._drop(Drop.SIZE)
        if not _may(self._hellos, address, now_us):
            return self._drop(Drop.SUBNET_BUDGET)
        name = packets.conversation_untrusted(untrusted)
        theirs, ours = packets.versions_of_untrusted(untrusted), self._own.versions
        if ours.agreed(theirs) is None:
            self._drops[Drop.VERSION] += 1
            apart = VersionsApart(address, theirs, ours, is_our_call=False)
            return [Transmit(address, packets.refusal(name, ours)), apart]
        made = self._jar.make(address, name, now_us)
        return [Transmit(address, packets.cookie(name, made))]

    def on_claim(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        """Checks the cookie, and only then allocates state and has the caller's record verified."""
        versions, boot, record = packets.claim_untrusted(untrusted)
        name = packets.conversation_untrusted(untrusted)
        if not self._jar.is_own(address, name, packets.cookie_untrusted(untrusted), now_us):
            return self._drop(Drop.BAD_COOKIE)
        known = self._table.greeting(name, address)
        if known is not None:
            return [Transmit(address, known.message)] if known.phase is Phase.WELCOMING else []
        if not _may(self._claims, address, now_us):
            return self._drop(Drop.SUBNET_BUDGET)
        greeting = self._table.add_greeting(name, address, now_us)
        if greeting is None:
            return self._drop(Drop.TABLE_FULL)
        greeting.boot, greeting.versions = boot, versions
        if self._own.versions.agreed(versions) is None:
            return self._fail(greeting, Drop.VERSION)
        self._wake_at(greeting.ends_at_us)
        return self._verify_or_fetch(greeting, record, now_us)

    def on_versions(self, address: Address, untrusted: bytes) -> list[Effect]:
        """Fails the handshake if the callee supports none of this node's protocol versions."""
        call = self._table.call(packets.conversation_untrusted(untrusted))
        if call is None or call.phase is not Phase.CALLING:
            return self._drop(Drop.UNEXPECTED)
        theirs, ours = packets.versions_of_untrusted(untrusted), self._own.versions
        if ours.agreed(theirs) is not None:
            return self._drop(Drop.UNEXPECTED)
        apart = VersionsApart(address, theirs, ours, is_our_call=True)
        return [apart, *self._fail(call, Drop.VERSION)]

    def on_confirm(self, address: Address, untrusted: bytes) -> Agreement | None:
        """Completes an incoming handshake. None if the CONFIRM is invalid or stale."""
        body = packets.confirm_untrusted(untrusted)
        greeting = self._table.greeting(packets.conversation_untrusted(untrusted), address)
        if greeting is None or greeting.agreement is None:
            self._drops[Drop.UNEXPECTED] += 1
            return None
        made = greeting.agreement
        opened = packets.open_from(
            made.keys.inward, self._inward_ends(made), packets.KIND_CONFIRM, body
        )
        if opened is None or opened[1] != greeting.challenge + bytes((made.version,)):
            self._drops[Drop.NOT_AUTHENTIC] += 1
            return None
        self._table.remove(greeting)
        if self._is_older(greeting, made.admitted):  # the caller restarted meanwhile
            self._drops[Drop.WRONG_BOOT] += 1
            return None
        return replace(made, floor=opened[0])

    # -- verification results

    def admit(
        self, admitted: ContactAdmitted, now_us: int
    ) -> tuple[Agreement | None, list[Effect]]:
        """Continues after the peer's chain was verified: a callee sends WELCOME, a caller
        CONFIRM."""
        conversation = self._table.judged(admitted.conversation)
        if conversation is None:
            return None, self._drop(Drop.UNEXPECTED)
        own = self._own
        keys = agree(own.peer_id, own.key, admitted.peer_id, admitted.datagram_public_key)
        if keys is None or self._is_older(conversation, admitted):
            return None, self._fail(conversation, Drop.WRONG_BOOT if keys else Drop.REFUSED)
        self._ordinal += 1
        shown = conversation.shown if conversation.is_call else own
        made = Agreement(admitted, keys, conversation.boot, self.counter_floor, shown=shown)
        if conversation.is_call:
            return self._confirm(conversation, made, now_us)
        version = own.versions.agreed(conversation.versions)
        assert version is not None, "a claim of other versions was refused"
        return None, self._welcome(conversation, replace(made, version=version), now_us)

    def refuse(self, name: bytes) -> list[Effect]:
        """Ends a handshake whose chain failed verification."""
        conversation = self._table.judged(name)
        if conversation is None:
            return self._drop(Drop.UNEXPECTED)
        return self._fail(conversation, Drop.REFUSED)

    def fetch(self, name: bytes, now_us: int) -> list[Effect]:
        """Fetches the peer's whole chain, as soon as the rate limit allows."""
        conversation = self._table.judged(name)
        if conversation is None:
            return self._drop(Drop.UNEXPECTED)
        return self._fetch(conversation, now_us)

    # -- pages

    def on_want(self, address: Address, untrusted: bytes) -> list[Effect]:
        """Serves a page of our chain inside a conversation whose address is proven."""
        number = packets.want_untrusted(untrusted)
        found = self._table.either(packets.conversation_untrusted(untrusted), address)
        if found is None or found.phase in (Phase.CALLING, Phase.DONE):
            return self._drop(Drop.UNEXPECTED)
        if number >= len(self._pages):
            return self._drop(Drop.MALFORMED)
        if found.pages_given >= 2 * len(self._pages) + _PAGES_SPARE:
            return self._drop(Drop.UNEXPECTED)
        found.pages_given += 1
        page = packets.page(found.id, number, len(self._pages), self._pages[number])
        return [Transmit(found.address, page)]

    def on_page(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        """Receives a page of the peer's chain. After the last one, requests verification."""
        number, count, chunk = packets.page_untrusted(untrusted)
        found = self._table.either(packets.conversation_untrusted(untrusted), address)
        if found is None or found.fetch is None or not found.is_walk_paid:
            return self._drop(Drop.UNEXPECTED)
        try:
            records = found.fetch.take(number, count, chunk)
        except MalformedFrame:
            return self._fail(found, Drop.MALFORMED)
        if records is not None:
            self._table.end_fetch(found)
            return self._greet(found, records)
        if number + 1 != found.fetch.next_page:
            return self._drop(Drop.UNEXPECTED)
        message = packets.want(found.id, found.fetch.next_page)
        return self._send(found, Phase.FETCHING, message, now_us)

    # -- time

    def tick(self, now_us: int) -> list[Effect]:
        """Sends due retransmissions, expires old handshakes and sets the next deadline."""
        effects: list[Effect] = []
        deadlines: list[int] = []
        for conversation in self._table:
            if now_us >= conversation.ends_at_us:
                effects += self._expire(conversation)
                continue
            if conversation.message and conversation.phase not in (Phase.JUDGED, Phase.DONE):
                if now_us >= conversation.repeat_at_us:
                    effects += self._repeat(conversation, now_us)
                deadlines.append(conversation.repeat_at_us)
            deadlines.append(conversation.ends_at_us)
        if deadlines:
            self.deadline_us = max(min(deadlines), now_us + _SCAN_INTERVAL_US * len(deadlines))
        else:
            self.deadline_us = None
        return effects

    def _repeat(self, conversation: Conversation, now_us: int) -> list[Effect]:
        conversation.repeat_count += 1
        conversation.interval_us = min(2 * conversation.interval_us, self._config.retry_most_us)
        conversation.repeat_at_us = now_us + conversation.interval_us
        match conversation.phase:
            case Phase.FETCHING if not self._may_fetch(conversation, now_us):
                conversation.repeat_at_us = now_us + SECOND_US
                return []
            case Phase.CLAIMING if conversation.repeat_count > _CLAIMS_PER_COOKIE:
                conversation.phase = Phase.CALLING
                conversation.message = packets.hello(conversation.id, self._own.versions)
        return [Transmit(conversation.address, conversation.message)]

    def _expire(self, conversation: Conversation) -> list[Effect]:
        self._table.remove(conversation)
        return _unreachable(conversation)

    # -- steps

    def _verify_or_fetch(
        self, conversation: Conversation, record: bytes, now_us: int
    ) -> list[Effect]:
        """Requests verification of a record, or fetches it if it was too large for the packet."""
        if not record:
            return self._fetch(conversation, now_us)
        return self._greet(conversation, (record,))

    def _greet(self, conversation: Conversation, records: Sequence[bytes]) -> list[Effect]:
        conversation.phase, conversation.message = Phase.JUDGED, b""
        shown, is_called = tuple(records), conversation.is_call
        return [Greeted(conversation.id, conversation.address, shown, is_called)]

    def _fetch(self, conversation: Conversation, now_us: int) -> list[Effect]:
        crowding = self._table.crowding(conversation)
        effects = [] if crowding is None else self._fail(crowding, Drop.TABLE_FULL)
        if not self._table.start_fetch(conversation):
            return effects + self._fail(conversation, Drop.TABLE_FULL)
        message = packets.want(conversation.id, 0)
        asked = self._send(conversation, Phase.FETCHING, message, now_us)
        return effects + (asked if self._may_fetch(conversation, now_us) else [])

    def _may_fetch(self, conversation: Conversation, now_us: int) -> bool:
        if not conversation.is_walk_paid:
            conversation.is_walk_paid = _may(self._fetches, conversation.address, now_us)
        return conversation.is_walk_paid

    def _welcome(self, greeting: Conversation, made: Agreement, now_us: int) -> list[Effect]:
        greeting.challenge, greeting.agreement = self._draw(CHALLENGE_BYTES), made
        said = self._own.versions.to_bytes() + greeting.versions.to_bytes()
        payload = greeting.id + greeting.challenge + said
        box = self._seal(made, packets.KIND_WELCOME, payload)
        message = packets.welcome(greeting.id, self._own.record, box)
        return self._send(greeting, Phase.WELCOMING, message, now_us)

    def _confirm(
        self, call: Conversation, made: Agreement, now_us: int
    ) -> tuple[Agreement | None, list[Effect]]:
        ends = self._inward_ends(made)
        opened = packets.open_from(made.keys.inward, ends, packets.KIND_WELCOME, call.box)
        if opened is None or opened[1][:CONVERSATION_BYTES] != call.id:
            return None, self._fail(call, Drop.NOT_AUTHENTIC)
        challenge, theirs, echoed = _split_welcome(opened[1])
        version = self._own.versions.agreed(versions_untrusted(theirs))
        if version is None or echoed != self._own.versions.to_bytes():
            return None, self._fail(call, Drop.VERSION)  # a downgrade attempt
        box = self._seal(made, packets.KIND_CONFIRM, challenge + bytes((version,)))
        effects = self._send(call, Phase.DONE, packets.confirm(call.id, box), now_us)
        call.ends_at_us = now_us + self._config.linger_us
        if call.expected is not None and call.expected != made.admitted.peer_id:
            effects.append(PeerUnreachable(call.expected, call.address))
        return replace(made, floor=opened[0], version=version), effects

    def _seal(self, made: Agreement, kind: int, payload: bytes) -> bytes:
        ends = Ends(self._own.peer_id, made.admitted.peer_id, self._own.boot, made.boot)
        return packets.seal_for(made.keys.outward, ends, made.counter, kind, payload)

    def _inward_ends(self, made: Agreement) -> Ends:
        return Ends(made.admitted.peer_id, self._own.peer_id, made.boot, self._own.boot)

    def _is_older(self, conversation: Conversation, admitted: ContactAdmitted) -> bool:
        """Whether the handshake is stale, as from a clone or a replay.

        A boot number below the known one is accepted only with a new key, and only if no other
        handshake with the peer has completed since this one began.
        """
        known = self._contacts.get(admitted.peer_id)
        if known is None or conversation.boot >= known.boot:
            return False
        is_same_key = known.public_key == admitted.datagram_public_key
        return is_same_key or known.reached_us >= conversation.began_at_us

    def _send(
        self, conversation: Conversation, phase: Phase, message: bytes, now_us: int
    ) -> list[Effect]:
        conversation.phase, conversation.message = phase, message
        conversation.repeat_count, conversation.interval_us = 0, self._config.retry_first_us
        conversation.repeat_at_us = now_us + conversation.interval_us
        self._wake_at(conversation.repeat_at_us)
        return [Transmit(conversation.address, message)]

    def _wake_at(self, at_us: int) -> None:
        if self.deadline_us is None or at_us < self.deadline_us:
            self.deadline_us = at_us

    def _fail(self, conversation: Conversation, reason: Drop) -> list[Effect]:
        self._table.remove(conversation)
        self._drops[reason] += 1
        return _unreachable(conversation)

    def _drop(self, reason: Drop) -> list[Effect]:
        self._drops[reason] += 1
        return []

    def _draw(self, count: int) -> bytes:
        return self._stream.bits(8 * count).to_bytes(count, "big")

    def _budget(self, per_second: int, burst: int) -> BucketTable:
        return BucketTable(
            self._draw(32),
            slot_count=self._config.bucket_slot_count,
            per_second=per_second,
            burst=burst,
        )


def _split_welcome(plain: bytes) -> tuple[bytes, bytes, bytes]:
    """The challenge, the callee's versions and its echo of this node's versions."""
    versions_at = CONVERSATION_BYTES + CHALLENGE_BYTES
    echo_at = versions_at + packets.VERSIONS_BYTES
    return plain[CONVERSATION_BYTES:versions_at], plain[versions_at:echo_at], plain[echo_at:]


def _may(budget: BucketTable, address: Address, now_us: int) -> bool:
    return budget.take(budget.slot_of(subnet_of(address)), now_us)


def _unreachable(conversation: Conversation) -> list[Effect]:
    """Reports the failure of an outgoing handshake. Nothing waits for an incoming one."""
    if not conversation.is_call or conversation.phase is Phase.DONE:
        return []
    return [PeerUnreachable(conversation.expected, conversation.address)]
