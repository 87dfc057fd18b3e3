"""Keys and signatures: Ed25519 through libsodium, P-256 with low S as the second algorithm.

One verification profile everywhere: a point check on every public key at admission
(small-order and non-canonical points are refused) and libsodium's cofactorless verify. What
is signed is always `SIGNING_LABEL ‖ 0 ‖ label ‖ 0 ‖ digest`, 32 bytes under a type, never a body.
"""

from __future__ import annotations

import hashlib
from functools import lru_cache
from typing import Annotated, Final, Protocol

import nacl.bindings as sodium
from nacl.exceptions import BadSignatureError

from hive.wire.codec import Integer, Octets, encode
from hive.wire.ids import Digest, digest
from hive.wire.schema import Part, part

ED25519: Final = 1
P256: Final = 2
SEED_BYTES: Final = 32
SIGNATURE_BYTES: Final = 64
SIGNING_LABEL: Final = b"hive/signature/1"

_ED25519_BYTES: Final = 32
_P256_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


@part
class PublicKey(Part):
    """An algorithm tag and the key's bytes: 32 (Ed25519) or 33 compressed (P-256)."""

    algorithm: Annotated[int, Integer(ED25519, P256)]
    octets: Annotated[bytes, Octets(32, 33)]

    @property
    def digest(self) -> Digest:
        """The key's id in pre-rotation commitments and signature entries."""
        return digest("hive/key", encode((self.algorithm, self.octets)))


def signing_bytes(label: str, subject: Digest) -> bytes:
    """The message that is signed for a label and digest."""
    return _signing_prefix(label) + subject


@lru_cache(maxsize=64)
def _signing_prefix(label: str) -> bytes:
    return SIGNING_LABEL + b"\0" + label.encode() + b"\0"


def is_sound(key: PublicKey) -> bool:
    """Whether the key is a canonical curve point in the main subgroup. Takes about 60 µs."""
    if key.algorithm == ED25519:
        return len(key.octets) == 32 and bool(sodium.crypto_core_ed25519_is_valid_point(key.octets))
    from hive.trust.crypto import p256

    try:
        return p256.compress(key.octets) == key.octets
    except ValueError:
        return False


def verify(key: PublicKey, label: str, subject: Digest, signature: bytes) -> bool:
    """Verifies a signature over (label, subject). The key must have passed `is_sound`."""
    return verify_bytes(key.algorithm, key.octets, signing_bytes(label, subject), signature)


def verify_bytes(algorithm: int, public_key: bytes, message: bytes, signature: bytes) -> bool:
    """Raw verification under the strict profile of the algorithm."""
    if len(signature) != SIGNATURE_BYTES:
        return False
    if algorithm == ED25519:
        signed = signature + message
        return len(public_key) == _ED25519_BYTES and _verify_ed25519(signed, public_key)
    return algorithm == P256 and _verify_p256(public_key, message, signature)


def _verify_ed25519(signed: bytes, public_key: bytes) -> bool:
    try:
        sodium.crypto_sign_open(signed, public_key)
    except BadSignatureError:
        return False
    return True


def _verify_p256(public_key: bytes, message: bytes, signature: bytes) -> bool:
    from hive.trust.crypto import p256

    r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
    if not (0 < r < _P256_ORDER and 0 < s <= _P256_ORDER // 2):
        return False
    return p256.verify(public_key, message, r, s)


def from_point(algorithm: int, point: bytes) -> PublicKey:
    """The key of a point that a device returned; `ValueError` unless it passes the point check."""
    if algorithm == P256:
        from hive.trust.crypto import p256

        point = p256.compress(point)
    if not is_sound(key := PublicKey(algorithm, point)):
        raise ValueError("invalid public key")
    return key


def point_of_pem(pem: str) -> bytes:
    """The point of a PEM elliptic-curve public key; raises `ValueError`."""
    from hive.trust.crypto import p256

    return p256.point_of_pem(pem)


def low_s(signature: bytes) -> bytes:
    """The equivalent P-256 signature r‖s that `verify` accepts."""
    s = int.from_bytes(signature[32:], "big") % _P256_ORDER
    return signature[:32] + min(s, _P256_ORDER - s).to_bytes(32, "big")


class SigningKey(Protocol):
    """A private key that signs a labelled digest synchronously."""

    @property
    def public(self) -> PublicKey:
        """The public half."""

    def sign(self, label: str, subject: Digest) -> bytes:
        """64 bytes over `signing_bytes(label, subject)`."""


class Ed25519Key:
    """A software Ed25519 key made from 32 secret bytes."""

    __slots__ = ("_secret", "public", "seed")

    def __init__(self, seed: bytes) -> None:
        if len(seed) != SEED_BYTES:
            raise ValueError("an Ed25519 seed must be 32 bytes")
        public, self._secret = sodium.crypto_sign_seed_keypair(seed)
        self.seed = seed
        self.public = PublicKey(ED25519, public)

    def sign(self, label: str, subject: Digest) -> bytes:
        """64 bytes, deterministic."""
        return self.sign_bytes(signing_bytes(label, subject))

    def sign_bytes(self, message: bytes) -> bytes:
        """A raw signature; for X.509 and for measuring, not for records."""
        signed: bytes = sodium.crypto_sign(message, self._secret)
        return signed[:SIGNATURE_BYTES]


class P256Key:
    """A software P-256 key made from 32 secret bytes, reduced into 1..n−1."""

    __slots__ = ("_private", "public", "seed")

    def __init__(self, seed: bytes) -> None:
        from hive.trust.crypto import p256

        scalar = int.from_bytes(hashlib.sha512(b"hive/p256" + seed).digest(), "big")
        self._private = p256.PrivateKey(scalar % (_P256_ORDER - 1) + 1)
        self.seed = seed
        self.public = PublicKey(P256, self._private.point)

    def sign(self, label: str, subject: Digest) -> bytes:
        """64 bytes r‖s with low S; not deterministic."""
        return self.sign_bytes(signing_bytes(label, subject))

    def sign_bytes(self, message: bytes) -> bytes:
        """A raw signature; for X.509, not for records."""
        r, s = self._private.sign(message)
        return low_s(r.to_bytes(32, "big") + s.to_bytes(32, "big"))
