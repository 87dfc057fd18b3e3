"""Encrypts secrets at rest with a key derived from a passphrase by Argon2id.

Uses libsodium's `pwhash` and `secretbox`. The caller supplies the salt and nonce. The cost
parameters are stored with the ciphertext, so it can still be decrypted if the defaults change.
"""

from __future__ import annotations

from typing import Annotated, Final

import nacl.bindings as sodium
from nacl.exceptions import CryptoError

from hive.wire.codec import Integer
from hive.wire.schema import Part, part

SALT_BYTES: Final = 16
NONCE_BYTES: Final = 24
KEY_BYTES: Final = 32
STREAM_HEADER_BYTES: Final = 24
STREAM_OVERHEAD_BYTES: Final = 17

_OPERATIONS_MAX: Final = 16
_MEMORY_BYTES_MAX: Final = 1 << 30
_MEMORY_BYTES_MIN: Final = 8_192


@part
class PassphraseCost(Part):
    """What one guess at the passphrase costs: Argon2id passes and bytes of memory.

    The bounds keep a hostile file from costing its reader more than 16 passes over 1 GiB.
    """

    operations: Annotated[int, Integer(1, _OPERATIONS_MAX)]
    memory_bytes: Annotated[int, Integer(_MEMORY_BYTES_MIN, _MEMORY_BYTES_MAX)]


INTERACTIVE: Final = PassphraseCost(2, 64 << 20)
"""Libsodium's interactive cost, about 0.1 s: for passphrases that people choose."""

RANDOM_PASSPHRASE: Final = PassphraseCost(1, _MEMORY_BYTES_MIN)
"""The least cost: enough where the passphrase itself is 32 random bytes, and in tests."""


def stretch(passphrase: bytes, salt: bytes, cost: PassphraseCost) -> bytes:
    """Derives a 32-byte key from a passphrase at the given Argon2id cost."""
    key: bytes = sodium.crypto_pwhash_alg(
        KEY_BYTES,
        passphrase,
        salt,
        cost.operations,
        cost.memory_bytes,
        sodium.crypto_pwhash_ALG_ARGON2ID13,
    )
    return key


def seal_secret(key: bytes, nonce: bytes, secret: bytes) -> bytes:
    """Encrypts the secret, adding 16 bytes. Never reuse a nonce with the same key."""
    box: bytes = sodium.crypto_secretbox(secret, nonce, key)
    return box


def open_secret(key: bytes, nonce: bytes, untrusted_box: bytes) -> bytes | None:
    """The decrypted secret, or None if authentication fails."""
    try:
        opened: bytes = sodium.crypto_secretbox_open(untrusted_box, nonce, key)
    except CryptoError, ValueError, TypeError:
        return None
    return opened


class StreamSealer:
    """Encrypts a sequence of messages with libsodium's secretstream, which draws its own nonce."""

    def __init__(self, key: bytes) -> None:
        self._state = sodium.crypto_secretstream_xchacha20poly1305_state()
        self.header: bytes = sodium.crypto_secretstream_xchacha20poly1305_init_push(
            self._state, key
        )

    def seal(self, message: bytes, *, is_last: bool = False) -> bytes:
        tag = sodium.crypto_secretstream_xchacha20poly1305_TAG_FINAL if is_last else 0
        return sodium.crypto_secretstream_xchacha20poly1305_push(self._state, message, tag=tag)


class StreamOpener:
    """Decrypts the messages of a `StreamSealer`. The stream is whole only once `has_ended`."""

    def __init__(self, key: bytes, header: bytes) -> None:
        self._state = sodium.crypto_secretstream_xchacha20poly1305_state()
        sodium.crypto_secretstream_xchacha20poly1305_init_pull(self._state, header, key)
        self.has_ended = False

    def open(self, untrusted: bytes) -> bytes | None:
        """The next message; None if it was changed, is out of order or has another key."""
        try:
            message, tag = sodium.crypto_secretstream_xchacha20poly1305_pull(self._state, untrusted)
        except CryptoError:
            return None
        self.has_ended = tag == sodium.crypto_secretstream_xchacha20poly1305_TAG_FINAL
        return message
