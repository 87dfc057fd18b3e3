"""The text form of the public key of an agent that keeps its own key."""

from __future__ import annotations

import re
from typing import Final

from hive.errors import ConfigError
from hive.trust.crypto.keys import ED25519, PublicKey, is_sound
from hive.wire.ids import Digest

_TEXT: Final = re.compile(r"ed25519:([0-9a-f]{64}):([0-9a-f]{64})")


def public_key_text(key: PublicKey, next_key_digest: Digest) -> str:
    """The key and the digest of its successor, which together determine the agent's identity."""
    return f"ed25519:{key.octets.hex()}:{next_key_digest.hex()}"


def parse_public_key(untrusted: str) -> tuple[PublicKey, Digest]:
    """The inverse of `public_key_text`; raises `ConfigError`."""
    match = _TEXT.fullmatch(untrusted.strip())
    if not (match and is_sound(key := PublicKey(ED25519, bytes.fromhex(match[1])))):
        raise ConfigError("invalid public key", hint="use what `hive agent keygen` prints")
    return key, Digest(bytes.fromhex(match[2]))
