"""The exchange in which a standby gets its keys: after it joins, and after each rotation.

The standby signs a request that has a single-use X25519 key. The answer is encrypted to that key,
so neither a relay nor another holder of the invite can read it. The answer is signed with the
current issuer key, because a forged device location could make the standby send its PIN elsewhere.

The request is a `RenewalLetter`, which relays pass on.
"""

from __future__ import annotations

from dataclasses import KW_ONLY, fields
from typing import Annotated, Any

from hive.custody.keyfile import KeySeries
from hive.custody.signer import Signer
from hive.errors import MalformedFrame
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.issuer.messages import ANSWER_BYTES_MAX, HAND_OVER, RenewalLetter, renewal_subject
from hive.trust.crypto.boxes import KEY_BYTES, NONCE_BYTES, DatagramKey, open_box, seal
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey, verify
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, Digest, digest
from hive.wire.schema import Many, Part, Record, part, record

_Name = Annotated[str, Text(NAMESPACE_BYTES_MAX)]
_Rules = Annotated[tuple[str, ...], Array(Text(4_096), 4_096)]


@part
class CommonSettings(Part):
    """The settings that must be equal for a call to have the same result on each standby."""

    _: KW_ONLY
    namespace: _Name
    namespace_aliases: _Rules
    residency: _Rules
    retention: _Rules
    refuse_credentials: _Rules
    offline_recall_days: Annotated[int, Integer()]
    outbox: Annotated[bool, Flag()]

    @classmethod
    def of(cls, settings: NodeConfig) -> CommonSettings:
        return cls(**{field.name: getattr(settings, field.name) for field in fields(cls)})

    def by_name(self) -> dict[str, Any]:
        return {field.name: getattr(self, field.name) for field in fields(self)}


@record("handover", 1, bytes_max=ANSWER_BYTES_MAX - 1_024, kw_only=True)
class Handover(Record):
    """Secret. For a key in a device, it has only the location."""

    sender: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    keys: Annotated[tuple[KeySeries, ...], Many(3)]
    """The issuer key, and for a person's own machine also the root and organisation keys."""
    agent_key: Annotated[tuple[KeySeries, ...], Many(1)]
    """Of the default agent, so that a new home can write before it has met a peer."""
    agent_records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 256)]
    settings: CommonSettings


@record("sealed-handover", 1, bytes_max=ANSWER_BYTES_MAX)
class SealedHandover(Record):
    sender_key: Annotated[bytes, Octets(KEY_BYTES, KEY_BYTES)]
    """Used once, so the box needs no nonce."""
    box: Annotated[bytes, Octets(1, ANSWER_BYTES_MAX - 512)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


class HandoverRequest:
    """The standby's side of one exchange."""

    def __init__(self, node_key: Signer, issuer_key: PublicKey) -> None:
        self._issuer_key = issuer_key
        self._box_key = DatagramKey(clocks.entropy(KEY_BYTES))
        unused = bytes(DIGEST_BYTES)
        terms = HAND_OVER, unused, self._box_key.public, node_key.public, unused
        self.letter = RenewalLetter(*terms, node_key.sign("renewal", renewal_subject(*terms)))

    def open(self, untrusted: bytes) -> Handover:
        """Raises `MalformedFrame` unless the issuer signed this answer for this request."""
        sealed = SealedHandover.from_body_untrusted(untrusted)
        subject = _subject(self.letter, sealed.sender_key, sealed.box)
        if not verify(self._issuer_key, SealedHandover.LABEL, subject, sealed.signature):
            raise MalformedFrame("the keys are not signed with the current issuer key")
        secret = self._box_key.shared_with(sealed.sender_key)
        body = open_box(secret, bytes(NONCE_BYTES), sealed.box) if secret else None
        if body is None:
            raise MalformedFrame("the keys are not encrypted for this request")
        return Handover.from_body_untrusted(body)


def seal_handover(handover: Handover, letter: RenewalLetter, issuer_key: Signer) -> bytes:
    """Blocks if the issuer key is in a device."""
    box_key = DatagramKey(clocks.entropy(KEY_BYTES))
    secret = box_key.shared_with(letter.datagram_key)
    if secret is None:
        raise MalformedFrame("the request's encryption key is invalid")
    box = seal(secret, bytes(NONCE_BYTES), handover.to_body())
    signature = issuer_key.sign(SealedHandover.LABEL, _subject(letter, box_key.public, box))
    return SealedHandover(box_key.public, box, signature).to_body()


def _subject(letter: RenewalLetter, sender_key: bytes, box: bytes) -> Digest:
    return digest("hive/handover", letter.subject() + sender_key + box)
