"""Keyrings for the ceremonies."""

from __future__ import annotations

from pathlib import Path

from hive.custody.file import FileKeyring, create_keyring
from hive.custody.passphrase import Passphrase
from hive.federation.cards import make_keys
from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE
from hive.wire.randomness import Stream


def keyring(folder: Path, name: str) -> FileKeyring:
    """A founder's keys, the same in every run."""
    stream = Stream(b"ceremony", name)

    def entropy(count: int) -> bytes:
        return stream.bits(8 * count).to_bytes(count, "big")

    made = create_keyring(folder / name, Passphrase(b"x" * 32), entropy, RANDOM_PASSPHRASE)
    make_keys(made, entropy)
    return made
