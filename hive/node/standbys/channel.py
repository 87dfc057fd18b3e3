"""Encrypted requests between two nodes of one organisation, also through an untrusted relay.

Each side signs an ephemeral X25519 key with its node key, so a later theft of a disk reveals no
earlier traffic. A relay can repeat or drop a request, which is harmless because all are idempotent.
It cannot repeat a reply, whose key depends on the request's nonce.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Final, NamedTuple, TypeAlias

from hive.errors import MalformedFrame, NotPermitted
from hive.federation.file import what_rests_under
from hive.node import clocks
from hive.node.facades.all import Facades
from hive.node.relay.dialling import Exchange
from hive.node.standbys.messages import Hello, Sealed
from hive.node.trust.signers import Signers
from hive.protocol.limits.bounded import BoundedMap
from hive.trust.crypto.boxes import KEY_BYTES, NONCE_BYTES, DatagramKey, open_box, seal
from hive.trust.crypto.keys import SIGNATURE_BYTES, verify
from hive.trust.envelope import parse_untrusted
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain
from hive.wire.ids import RecordId, digest
from hive.wire.schema import Record, label_of_untrusted

LABELS: Final = (Hello.LABEL, Sealed.LABEL)
SESSION_COUNT_MAX: Final = 1_024
DEADLINE_S: Final = 4
BYTES_PER_S_MIN: Final = 16_000
"""A large request gets as much longer as it needs at this rate."""

Admit: TypeAlias = Callable[[Sequence[bytes]], Awaitable[Sequence[str]]]


class Session(NamedTuple):
    id: bytes
    key: bytes
    peer: Chain
    known_records: frozenset[RecordId]
    """Trust records that the peer has."""
    route: str = ""


Handler: TypeAlias = Callable[[Session, bytes], Awaitable[Record]]


class Channel:
    """Authenticates nodes. The handlers decide what each one may do."""

    def __init__(self, facades: Facades, signers: Signers, admit: Admit, send: Exchange) -> None:
        self._facades = facades
        self._signers = signers
        self._admit = admit
        self._send = send
        self._accepted: BoundedMap[bytes, Session] = BoundedMap(SESSION_COUNT_MAX)
        self.handlers: dict[str, Handler] = {}
        """By the label of the request."""

    async def open(self, route: str) -> Session:
        """A session with the node at the end of a route. Raises a `HiveError`."""
        secret = DatagramKey(clocks.entropy(KEY_BYTES))
        request = self._hello(secret, None)
        reply = Hello.from_body_untrusted(await self._send(route, request.to_body(), DEADLINE_S))
        peer = await self._verify(reply, request)
        key = _session_key(secret, reply.exchange_key, reply.subject(request))
        return Session(reply.exchange_key, key, peer, frozenset(peer.record_ids), route)

    async def ask(self, session: Session, request: Record, deadline_s: float = DEADLINE_S) -> bytes:
        """The body of the peer's reply. Raises a `HiveError`."""
        self._require_unrevoked(session.peer)
        sealed = _seal(session.id, session.key, request)
        deadline_s += len(sealed.box) / BYTES_PER_S_MIN
        untrusted = await self._send(session.route, sealed.to_body(), deadline_s)
        return _open(_reply_key(session, sealed), Sealed.from_body_untrusted(untrusted))

    async def answer(self, untrusted: bytes) -> bytes:
        """The reply to a frame with one of the `LABELS`. Raises a `HiveError`."""
        if label_of_untrusted(untrusted) == Hello.LABEL:
            return (await self._accept(Hello.from_body_untrusted(untrusted))).to_body()
        sealed = Sealed.from_body_untrusted(untrusted)
        if (session := self._accepted.get(sealed.session)) is None:
            raise NotPermitted("the session is unknown")
        request = _open(session.key, sealed)
        self._require_unrevoked(session.peer)
        if (handler := self.handlers.get(label_of_untrusted(request))) is None:
            raise MalformedFrame("the request is unknown")
        reply = await handler(session, request)
        return _seal(session.id, _reply_key(session, sealed), reply).to_body()

    async def _accept(self, request: Hello) -> Hello:
        peer = await self._verify(request, None)
        secret = DatagramKey(clocks.entropy(KEY_BYTES))
        reply = self._hello(secret, request)
        key = _session_key(secret, request.exchange_key, reply.subject(request))
        session = Session(secret.public, key, peer, frozenset(peer.record_ids))
        self._accepted.put(session.id, session)
        return reply

    def _hello(self, secret: DatagramKey, request: Hello | None) -> Hello:
        own = self._facades.own
        if (key := self._signers.find(own.key.digest)) is None:
            raise NotPermitted("this node's key is missing", hint="see `hive doctor`")
        records = what_rests_under(self._facades.trust, [own.record])
        hello = Hello(own.record, records, secret.public, bytes(SIGNATURE_BYTES))
        return replace(hello, signature=key.signer.sign(Hello.LABEL, hello.subject(request)))

    async def _verify(self, untrusted: Hello, request: Hello | None) -> Chain:
        trust = self._facades.trust
        own = self._facades.own
        for envelope in () if trust.signed(untrusted.node_record) else untrusted.records:
            id = parse_untrusted(envelope).id
            is_valid = trust.signed(id) or "admitted" in await self._admit([envelope])
            if not (is_valid or trust.signed(id)):  # on a full disk it is admitted only in memory
                break  # this bounds the work that a stranger can cause
        peer = trust.chain_of(untrusted.node_record)
        if not (
            peer
            and (peer.kind, peer.org) == (NodeRecord.LABEL, own.org)
            and peer.identity != own.inception
            and verify(peer.key, Hello.LABEL, untrusted.subject(request), untrusted.signature)
        ):
            raise NotPermitted("the peer is not another node of this organisation")
        self._require_unrevoked(peer)
        return peer

    def _require_unrevoked(self, peer: Chain) -> None:
        if self._facades.trust.is_locally_revoked(peer):
            raise NotPermitted(f"this key of {peer.name} was revoked")


def _session_key(secret: DatagramKey, their_key: bytes, transcript: bytes) -> bytes:
    if (shared := secret.shared_with(their_key)) is None:
        raise MalformedFrame("the exchange key is invalid")
    return digest("hive/standby-session", shared + transcript)


def _reply_key(session: Session, request: Sealed) -> bytes:
    return digest("hive/standby-reply", session.key + request.nonce)


def _seal(session: bytes, key: bytes, message: Record) -> Sealed:
    nonce = clocks.entropy(NONCE_BYTES)
    return Sealed(session, nonce, seal(key, nonce, message.to_body()))


def _open(key: bytes, untrusted: Sealed) -> bytes:
    if (body := open_box(key, untrusted.nonce, untrusted.box)) is None:
        raise MalformedFrame("the message cannot be decrypted")
    return body
