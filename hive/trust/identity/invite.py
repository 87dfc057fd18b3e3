"""Invites: one-time secrets that enrol a node or agent, and the messages that they encrypt.

An invite contains the federation (id and newest root), the issuer and its addresses, and the
offered kind, name and capabilities. The request and the answer are encrypted with keys derived from
its secret, one per direction, so joining needs only the invite. It is a bearer credential: send it
as you would a password. It works once, and for at most a day.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum
from typing import Annotated, Final, TypeAlias

from hive.errors import ConfigError, MalformedFrame, StateError
from hive.lazy_dataclass import dataclass
from hive.trust.capability import CAPABILITY_COUNT_MAX, NAME_BYTES_MAX, REGION_COUNT_MAX, Capability
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey, SigningKey, is_sound, verify
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES, open_secret, seal_secret
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.trust.records import HOUR_MS, RECORD_BYTES_MAX
from hive.wire.codec import Array, Fields, Flag, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Many, Record, label_of_untrusted, record

INVITE: Final = "HIVE INVITE"
SECRET_BYTES: Final = 32
INVITE_LIFE_MS_MAX: Final = 24 * HOUR_MS
ADDRESS_COUNT_MAX: Final = 8
ANSWER_RECORD_COUNT_MAX: Final = 64
ANSWER_BYTES_MAX: Final = 512 * 1_024
REQUEST_BYTES_MAX: Final = RECORD_BYTES_MAX + 256

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Name = Annotated[str, Text(NAME_BYTES_MAX)]
_Number = Annotated[int, Integer()]


@record("invite", 2, bytes_max=RECORD_BYTES_MAX)
@dataclass(frozen=True, slots=True, kw_only=True)
class Invite(Record):
    """What its holder needs to join; `kind` is "node" or "agent".

    `root` is the id of the newest root that the inviter knew, `issuer` the inception of the issuer
    that will sign. Addresses are `host:port`. An empty zone or cell allows any.
    """

    federation: _Id
    root: _Id
    org: _Name
    issuer: _Id
    addresses: Annotated[tuple[str, ...], Array(Text(255), ADDRESS_COUNT_MAX)]
    kind: _Name
    name: _Name
    region: _Name
    zone: _Name
    cell: _Name
    capabilities: Annotated[tuple[Capability, ...], Many(CAPABILITY_COUNT_MAX)]
    secret: Annotated[bytes, Octets(SECRET_BYTES, SECRET_BYTES)]
    not_before_ms: _Number
    not_after_ms: _Number

    @property
    def id(self) -> Digest:
        """The invite's public id in messages and ledgers. It does not reveal the secret."""
        return invite_id(self.secret)


@record("checkpoint-invite", 1, bytes_max=2 * RECORD_BYTES_MAX + 512)
@dataclass(frozen=True, slots=True)
class CheckpointInvite(Record):
    """A node's or organisation's invite, with the governance checkpoint to start from."""

    invite: Annotated[bytes, Octets(1, 2 * RECORD_BYTES_MAX)]
    checkpoint: Annotated[bytes, Octets(1, 256)]


def with_checkpoint(body: bytes, checkpoint: bytes) -> bytes:
    """An invite's body with a checkpoint; unchanged if there is none."""
    return CheckpointInvite(body, checkpoint).to_body() if checkpoint else body


def split_checkpoint(untrusted: bytes) -> tuple[bytes, bytes]:
    """Reverses `with_checkpoint`. Raises `MalformedFrame`."""
    if label_of_untrusted(untrusted) != CheckpointInvite.LABEL:
        return untrusted, b""
    both = CheckpointInvite.from_body_untrusted(untrusted)
    return both.invite, both.checkpoint


@record("enrolment", 1, bytes_max=RECORD_BYTES_MAX)
@dataclass(frozen=True, slots=True, kw_only=True)
class EnrolmentRequest(Record):
    """The keys and location of a node or agent that asks to enrol.

    An agent leaves `datagram_key` zero and the location empty. `possession` is the key's signature
    over the invite's id, which proves that the requester holds the private key.
    """

    kind: _Name
    name: _Name
    key: PublicKey
    next_key_digest: _Id
    datagram_key: _Id
    region: _Name
    zone: _Name
    cell: _Name
    storage_backends: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), REGION_COUNT_MAX)]
    custody_class: _Name
    possession: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


@record("enrolled", 1, bytes_max=ANSWER_BYTES_MAX)
@dataclass(frozen=True, slots=True, kw_only=True)
class EnrolmentAnswer(Record):
    """The records from the first root to the new member, parents first, or a refusal."""

    records: Annotated[
        tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), ANSWER_RECORD_COUNT_MAX)
    ]
    refusal: Annotated[str, Text(255)]


def invite_id(secret: bytes) -> Digest:
    """The public id of the invite with this secret."""
    return digest("hive/invite-id", secret)


def write_invite(invite: Invite) -> bytes:
    """The invite as text for a file or a mail."""
    _require_sound(invite)
    return armour(INVITE, invite.to_body())


def read_invite(untrusted: bytes, now_ms: int) -> Invite:
    """Parses an invite. Raises `MalformedFrame` if it is damaged, `StateError` if it has
    expired."""
    invite = Invite.from_body_untrusted(split_checkpoint(unarmour(INVITE, untrusted))[0])
    if not 0 < invite.not_after_ms - invite.not_before_ms <= INVITE_LIFE_MS_MAX:
        raise MalformedFrame("the invite's lifetime exceeds 24 hours", hint="ask for a new one")
    require_unexpired(invite.not_after_ms, now_ms)
    return invite


def require_unexpired(not_after_ms: int, now_ms: int) -> None:
    """Raises `StateError` for an invite that has expired."""
    if now_ms > not_after_ms:
        minutes = (now_ms - not_after_ms) // 60_000
        raise StateError(
            f"the invite expired {minutes} minutes ago, according to this machine's clock",
            hint="ask for a new invite; if this one is new, this machine's clock is ahead",
        )


def _require_sound(invite: Invite) -> None:
    if not 0 < invite.not_after_ms - invite.not_before_ms <= INVITE_LIFE_MS_MAX:
        raise ConfigError(
            "an invite's lifetime must be at most 24 hours", hint="choose a shorter lifetime"
        )
    if invite.kind not in ("node", "agent"):
        raise ConfigError(
            f"{invite.kind!r} cannot be invited", hint='invite a "node" or an "agent"'
        )


# Messages.

_SEALED: Final = Fields(
    (Octets(DIGEST_BYTES, DIGEST_BYTES), Octets(NONCE_BYTES, NONCE_BYTES), Octets(1, 1 << 20))
)


def prove_possession(secret: bytes, key: SigningKey) -> bytes:
    """Signs the invite's id, for the `possession` field of an enrolment request."""
    return key.sign("enrolment", invite_id(secret))


def seal_request(secret: bytes, request: EnrolmentRequest, nonce: bytes) -> bytes:
    """Encrypts a request to the inviter as `[invite id, nonce, ciphertext]`."""
    return seal_message(secret, b"request", request.to_body(), nonce)


def open_request(secret: bytes, untrusted: bytes) -> EnrolmentRequest:
    """Decrypts a request and checks its key and proof of possession; raises `MalformedFrame`."""
    opened = open_message(secret, b"request", untrusted, REQUEST_BYTES_MAX)
    request = EnrolmentRequest.from_body_untrusted(opened)
    subject = invite_id(secret)
    if not is_sound(request.key) or not verify(
        request.key, EnrolmentRequest.LABEL, subject, request.possession
    ):
        raise MalformedFrame("the request does not prove possession of its key")
    return request


def seal_answer(secret: bytes, answer: EnrolmentAnswer, nonce: bytes) -> bytes:
    """Encrypts an answer to the new member as `[invite id, nonce, ciphertext]`."""
    return seal_message(secret, b"answer", answer.to_body(), nonce)


def open_answer(secret: bytes, untrusted: bytes) -> EnrolmentAnswer:
    """The answer; raises `MalformedFrame`. Its records still go through `TrustState.admit`."""
    opened = open_message(secret, b"answer", untrusted, ANSWER_BYTES_MAX + 256)
    return EnrolmentAnswer.from_body_untrusted(opened)


def named_invite(untrusted: bytes) -> Digest:
    """The invite id of an encrypted message, read without decrypting; raises `MalformedFrame`."""
    named, _, _ = decode_untrusted(untrusted, _SEALED, bytes_max=ANSWER_BYTES_MAX + 1_024)
    return Digest(named)


def _direction_key(secret: bytes, direction: bytes) -> bytes:
    return hashlib.blake2b(direction, digest_size=32, key=secret, person=b"hive/enrolment").digest()


def seal_message(secret: bytes, direction: bytes, body: bytes, nonce: bytes) -> bytes:
    """Encrypts `body` with a key derived from the invite's secret and the direction."""
    box = seal_secret(_direction_key(secret, direction), nonce, body)
    return encode((invite_id(secret), nonce, box))


def open_message(secret: bytes, direction: bytes, untrusted: bytes, bytes_max: int) -> bytes:
    """Reverses `seal_message`; raises `MalformedFrame`."""
    named, nonce, box = decode_untrusted(untrusted, _SEALED, bytes_max=bytes_max)
    opened = open_secret(_direction_key(secret, direction), nonce, box)
    if named != invite_id(secret) or opened is None:
        raise MalformedFrame("the message was not sealed with this invite's secret")
    return opened


# The inviter's side.


class InviteReason(StrEnum):
    """Why an invite is not honoured."""

    UNKNOWN = "unknown"
    EXPIRED = "expired"
    USED = "used"


@record("invite-entry", 1, bytes_max=RECORD_BYTES_MAX + 512)
@dataclass(frozen=True, slots=True, kw_only=True)
class LedgerEntry(Record):
    """One issued invite and what became of it; `used_by` is the digest of the request."""

    invite: Annotated[bytes, Octets(1, RECORD_BYTES_MAX)]
    is_used: Annotated[bool, Flag()]
    used_by: _Id
    used_at_ms: _Number
    refused_count: _Number


@dataclass(frozen=True, slots=True)
class Honoured:
    """An accepted request. `is_repeat` marks a retransmission of the same bytes."""

    invite: Invite
    request: EnrolmentRequest
    is_repeat: bool


@dataclass(frozen=True, slots=True)
class InviteRefusal:
    """Why an invite was refused, for the log."""

    reason: InviteReason
    detail: str


Judged: TypeAlias = Honoured | InviteRefusal


@dataclass(slots=True)
class _Issued:
    invite: Invite
    entry: LedgerEntry


class InviteLedger:
    """The single-use invites that this node issued. Bounded; the caller persists `export()`."""

    def __init__(self, invite_count_max: int = 1_024) -> None:
        self._invite_count_max = invite_count_max
        self._issued: OrderedDict[Digest, _Issued] = OrderedDict()

    def issue(self, invite: Invite, now_ms: int) -> None:
        """Records a new invite, replacing any unused one for the same name.

        Drops expired invites first, and raises `StateError` if the ledger is still full.
        """
        _require_sound(invite)
        self._drop_expired(now_ms)
        self._withdraw(invite.kind, invite.name)
        if len(self._issued) >= self._invite_count_max:
            raise StateError(
                f"the limit of {self._invite_count_max} open invites has been reached",
                hint="wait until some have expired",
            )
        entry = LedgerEntry(
            invite=invite.to_body(),
            is_used=False,
            used_by=bytes(DIGEST_BYTES),
            used_at_ms=0,
            refused_count=0,
        )
        self._issued[invite.id] = _Issued(invite, entry)

    def find(self, invite: Digest) -> Invite | None:
        """An issued invite, even if used or expired. Its secret decrypts the request."""
        issued = self._issued.get(invite)
        return issued.invite if issued else None

    def spend(self, untrusted_request: bytes, now_ms: int) -> Judged:
        """Opens a sealed request and spends its invite, once.

        The same bytes again are a retransmission and get the same answer; any others are refused.
        Raises `MalformedFrame`, and spends nothing, where the request was not sealed with it.
        """
        named = named_invite(untrusted_request)
        issued = self._issued.get(named)
        if issued is None:
            return InviteRefusal(InviteReason.UNKNOWN, named.hex()[:12])
        opened = open_request(issued.invite.secret, untrusted_request)
        request = digest("hive/enrolment-request", untrusted_request)
        if issued.entry.is_used and issued.entry.used_by == request:
            return Honoured(issued.invite, opened, True)
        if issued.entry.is_used:
            issued.entry = replace(issued.entry, refused_count=issued.entry.refused_count + 1)
            detail = f"invite for {issued.invite.name!r}, attempt {issued.entry.refused_count + 1}"
            return InviteRefusal(InviteReason.USED, detail)
        if now_ms > issued.invite.not_after_ms:
            return InviteRefusal(InviteReason.EXPIRED, f"invite for {issued.invite.name!r}")
        issued.entry = replace(issued.entry, is_used=True, used_by=request, used_at_ms=now_ms)
        return Honoured(issued.invite, opened, False)

    def export(self) -> tuple[bytes, ...]:
        """The encoded entries, for the caller to store and pass to `restore`."""
        return tuple(issued.entry.to_body() for issued in self._issued.values())

    def restore(self, bodies: Iterable[bytes]) -> None:
        """Loads the output of `export`; raises `MalformedFrame` before changing anything.

        Invites in an unsupported format are dropped.
        """
        restored: OrderedDict[Digest, _Issued] = OrderedDict()
        for body in bodies:
            entry = LedgerEntry.from_body_untrusted(body)
            with suppress(MalformedFrame):
                invite = Invite.from_body_untrusted(entry.invite)
                restored[invite.id] = _Issued(invite, entry)
        self._issued = restored

    def _withdraw(self, kind: str, name: str) -> None:
        """Cancels the unused invites for a name, in case one went to the wrong person."""
        for key, issued in tuple(self._issued.items()):
            is_same = name and (issued.invite.kind, issued.invite.name) == (kind, name)
            if is_same and not issued.entry.is_used:
                del self._issued[key]

    def _drop_expired(self, now_ms: int) -> None:
        ended = [key for key, issued in self._issued.items() if now_ms > issued.invite.not_after_ms]
        for key in ended:
            del self._issued[key]
