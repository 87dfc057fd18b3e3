"""Invites: secrets that enrol nodes or an agent, and the messages that they encrypt.

An invite contains the federation (id and newest root), the issuer and its addresses, and the
offered kind, name and capabilities. The request and the answer are encrypted with keys derived from
its secret, one per direction, so joining needs only the invite. It is a bearer credential: send it
as you would a password. It works for at most a day; `invite_ledger` counts its uses.
"""

from __future__ import annotations

import hashlib
from typing import Annotated, Final

from hive.errors import ConfigError, MalformedFrame, StateError
from hive.trust.capability import CAPABILITY_COUNT_MAX, NAME_BYTES_MAX, REGION_COUNT_MAX, Capability
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey, SigningKey, is_sound, verify
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES, open_secret, seal_secret
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.trust.records import HOUR_MS, RECORD_BYTES_MAX
from hive.wire.codec import Array, Fields, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Many, Part, Record, label_of_untrusted, part, record

INVITE: Final = "HIVE INVITE"
SECRET_BYTES: Final = 32
INVITE_LIFE_MS_MAX: Final = 24 * HOUR_MS
ADDRESS_COUNT_MAX: Final = 8
ANSWER_RECORD_COUNT_MAX: Final = 64
ANSWER_BYTES_MAX: Final = 512 * 1_024
RULES_BYTES_MAX: Final = 24 * 1_024
REQUEST_BYTES_MAX: Final = RECORD_BYTES_MAX + 256

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Name = Annotated[str, Text(NAME_BYTES_MAX)]
_Number = Annotated[int, Integer()]


@record("invite", 2, bytes_max=RECORD_BYTES_MAX, kw_only=True)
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
class CheckpointInvite(Record):
    """A node's or organisation's invite, with the governance checkpoint to start from."""

    invite: Annotated[bytes, Octets(1, 2 * RECORD_BYTES_MAX)]
    checkpoint: Annotated[bytes, Octets(1, 256)]


def with_checkpoint(body: bytes, checkpoint: bytes) -> bytes:
    """An invite's body with a checkpoint; unchanged if there is none."""
    return CheckpointInvite(body, checkpoint).to_body() if checkpoint else body


def split_checkpoint(untrusted: bytes) -> tuple[bytes, bytes]:
    """Reverses `with_checkpoint`, and drops any rules. Raises `MalformedFrame`."""
    untrusted = split_rules(untrusted)[0]
    if label_of_untrusted(untrusted) != CheckpointInvite.LABEL:
        return untrusted, b""
    both = CheckpointInvite.from_body_untrusted(untrusted)
    return both.invite, both.checkpoint


_Rules = Annotated[tuple[str, ...], Array(Text(4_096), 4_096)]


@part
class StorageRules(Part):
    """The settings with which a new node starts. `interest` is strict, unless it is empty."""

    residency: _Rules = ()
    retention: _Rules = ()
    interest: _Rules = ()


@record("invite-with-rules", 1, bytes_max=CheckpointInvite.BODY_BYTES_MAX + RULES_BYTES_MAX)
class InviteWithRules(Record):
    """A node's invite, with or without a checkpoint, and its organisation's rules."""

    invite: Annotated[bytes, Octets(1, CheckpointInvite.BODY_BYTES_MAX)]
    rules: StorageRules


def with_rules(body: bytes, rules: StorageRules) -> bytes:
    """An invite's body with rules; unchanged if there are none."""
    return body if rules == StorageRules() else InviteWithRules(body, rules).to_body()


def split_rules(untrusted: bytes) -> tuple[bytes, StorageRules]:
    """Reverses `with_rules`. Raises `MalformedFrame`."""
    if label_of_untrusted(untrusted) != InviteWithRules.LABEL:
        return untrusted, StorageRules()
    both = InviteWithRules.from_body_untrusted(untrusted)
    return both.invite, both.rules


@record("enrolment", 1, bytes_max=RECORD_BYTES_MAX, kw_only=True)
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


@record("enrolled", 1, bytes_max=ANSWER_BYTES_MAX, kw_only=True)
class EnrolmentAnswer(Record):
    """The records from the first root to the new member, parents first, or a refusal."""

    records: Annotated[
        tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), ANSWER_RECORD_COUNT_MAX)
    ]
    refusal: Annotated[str, Text(255)]


def invite_id(secret: bytes) -> Digest:
    """The public id of the invite with this secret."""
    return digest("hive/invite-id", secret)


def ended_digest(secret: bytes) -> Digest:
    """Tells other nodes that an invite is cancelled or used up. Its public id does not give it."""
    return digest("hive/invite-ended", secret)


def write_invite(invite: Invite) -> bytes:
    """The invite as text for a file or a mail."""
    require_sound(invite)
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


def require_sound(invite: Invite) -> None:
    """Raises `ConfigError` if the invite has an invalid lifetime or kind."""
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
