"""Agent keys that are derived from a seed in the keyring, so that they need no file of their own.

A key is HMAC-SHA-256 of the agent's name and key generation under a seed. There is no salt per
agent, so one backup of the keyring also covers the agents that are issued after it.

The keyring entry `seeds` lists the seeds, oldest first. New keys come from the newest. An agent's
record tells which seed its key came from, because only that seed reproduces the public key.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from hive.custody.signer import HeldKey
from hive.lazy_dataclass import dataclass
from hive.trust.crypto.keys import Ed25519Key, PublicKey

SEEDS: Final = "seeds"
STANDBY_SEEDS: Final = "standby-seeds-"
"""The prefix of the numbered entries with the seeds of the organisation's other standbys."""
SHARED_SEED: Final = "workload-seed"
"""A seed that several nodes hold, so that they derive the same key for the same name."""


@dataclass(frozen=True, slots=True, repr=False)
class DerivedKeys:
    """The keys that a keyring's seeds give."""

    seeds: Sequence[bytes]
    custody_class: str
    shared: Sequence[bytes] = ()
    """The workload seed, and then its successors."""
    of_standbys: Sequence[bytes] = ()
    """These give the keys of existing agents, and never a new one."""

    def __bool__(self) -> bool:
        return bool(self.seeds or self.shared or self.of_standbys)

    def with_salts(self, salts: Sequence[bytes]) -> DerivedKeys:
        """Adds a successor of the workload seed for each secret salt."""
        if not self.shared:
            return self
        first = self.shared[0]
        later = (hmac.digest(first, b"hive/workload-salt/1\0" + salt, "sha256") for salt in salts)
        return replace(self, shared=[first, *later])

    def is_shared(self, key: PublicKey, name: str, generation: int) -> bool:
        return any(derive(seed, name, generation).public == key for seed in self.shared)

    def new(self, name: str, generation: int, *, is_shared: bool = False) -> HeldKey:
        """The key from the newest seed, or from the newest shared one."""
        seed = (self.shared if is_shared else self.seeds)[-1]
        return HeldKey(derive(seed, name, generation), self.custody_class)

    def after(self, key: HeldKey, name: str, generation: int) -> HeldKey:
        """The successor of the key of a generation. That of a shared key is shared too."""
        is_shared = self.is_shared(key.public, name, generation)
        return self.new(name, generation + 1, is_shared=is_shared)

    def find(self, name: str, generation: int, key_digest: bytes) -> HeldKey | None:
        """The key with this digest, if any seed gives it."""
        seeds = *self.seeds[::-1], *self.shared, *self.of_standbys
        keys = (derive(seed, name, generation) for seed in seeds)
        key = next((key for key in keys if key.public.digest == key_digest), None)
        return HeldKey(key, self.custody_class) if key else None

    def secrets(self, name: str, generation: int, key_digests: Sequence[bytes]) -> list[bytes]:
        """The private keys with these digests, from `generation` on, to store in a key file."""
        found = (self.find(name, generation + at, each) for at, each in enumerate(key_digests))
        return [held.key.seed for held in found if held and isinstance(held.key, Ed25519Key)]


def is_seed_list(name: str) -> bool:
    """Whether a keyring entry lists seeds, and not one identity's keys."""
    return name == SEEDS or name.startswith(STANDBY_SEEDS)


def derive(seed: bytes, name: str, generation: int) -> Ed25519Key:
    """Takes about 25 µs."""
    message = b"hive/agent-key/1\0" + generation.to_bytes(8) + name.encode()
    return Ed25519Key(hmac.digest(seed, message, "sha256"))
