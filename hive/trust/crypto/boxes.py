"""Authenticated encryption between peers, and MACs for cookies. Callers supply seeds and nonces.

Uses `crypto_box` (X25519, XSalsa20-Poly1305) with a precomputed shared key. That key is the same in
both directions and is not bound to identities, so `directed_key` derives one per (sender,
receiver). Nonces then need to be unique only per direction, and a peer that claims another's
datagram key shares no key with anybody.
"""

from __future__ import annotations

import hashlib
import hmac
from typing import Final

import nacl.bindings as sodium
from nacl.exceptions import CryptoError

from hive.wire.ids import PeerId, digest

KEY_BYTES: Final = 32
NONCE_BYTES: Final = 24
BOX_OVERHEAD_BYTES: Final = 16
AUTHENTICATOR_BYTES: Final = 16


class DatagramKey:
    """A node's X25519 key made from 32 secret bytes; new with each node record."""

    __slots__ = ("_secret", "public")

    def __init__(self, seed: bytes) -> None:
        if len(seed) != KEY_BYTES:
            raise ValueError("an X25519 seed must be 32 bytes")
        self._secret = digest("hive/datagram-secret", seed)
        self.public: bytes = sodium.crypto_scalarmult_base(self._secret)

    def shared_with(self, their_public: bytes) -> bytes | None:
        """`crypto_box_beforenm`; None if their key is too short or a low-order point."""
        try:
            shared: bytes = sodium.crypto_box_beforenm(their_public, self._secret)
        except CryptoError, RuntimeError, ValueError, TypeError:
            return None
        return shared


def shared_key(own: DatagramKey, their_public: bytes) -> bytes | None:
    """The shared secret; None if `their_public` is invalid. Takes about 34 µs."""
    return own.shared_with(their_public)


def directed_key(shared: bytes, sender: PeerId, receiver: PeerId) -> bytes:
    """The 32-byte key for messages from `sender` to `receiver`."""
    return digest("hive/datagram-direction", shared + sender + receiver)


class Boxer:
    """`seal` and `open_box` with a limit on the size of a box."""

    __slots__ = ("_bytes_max",)

    def __init__(self, bytes_max: int) -> None:
        """`bytes_max`: the longest box."""
        self._bytes_max = bytes_max

    def seal(self, key: bytes, nonce: bytes, plaintext: bytes) -> bytes:
        """Encrypts `plaintext`, adding 16 bytes. Never reuse a nonce with the same key."""
        size = len(plaintext)
        if len(nonce) != NONCE_BYTES or len(key) != KEY_BYTES:
            raise ValueError("the nonce must be 24 bytes and the key 32 bytes")
        if size + BOX_OVERHEAD_BYTES > self._bytes_max:
            raise ValueError("the plaintext is too long")
        return seal(key, nonce, plaintext)

    def open_box(self, key: bytes, nonce: bytes, untrusted_box: bytes) -> bytes | None:
        """The plaintext, or None if a size is wrong or authentication fails."""
        size = len(untrusted_box)
        if not BOX_OVERHEAD_BYTES <= size <= self._bytes_max:
            return None
        if len(nonce) != NONCE_BYTES or len(key) != KEY_BYTES:
            return None
        return open_box(key, nonce, untrusted_box)


def seal(key: bytes, nonce: bytes, plaintext: bytes) -> bytes:
    """Encrypts `plaintext`, adding 16 bytes. Never reuse a nonce with the same key."""
    sealed: bytes = sodium.crypto_box_easy_afternm(plaintext, nonce, key)
    return sealed


def open_box(key: bytes, nonce: bytes, untrusted_box: bytes) -> bytes | None:
    """The plaintext, or None if authentication fails."""
    try:
        opened: bytes = sodium.crypto_box_open_easy_afternm(untrusted_box, nonce, key)
    except CryptoError, ValueError, TypeError:
        return None
    return opened


def authenticate(secret: bytes, message: bytes) -> bytes:
    """HMAC-SHA-256, truncated to 16 bytes."""
    return hmac.digest(secret, message, hashlib.sha256)[:AUTHENTICATOR_BYTES]


def is_authentic(secret: bytes, message: bytes, untrusted_authenticator: bytes) -> bool:
    """Verifies a MAC from `authenticate`, in constant time."""
    return hmac.compare_digest(authenticate(secret, message), untrusted_authenticator)
