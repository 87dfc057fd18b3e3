"""The keys that this node can sign with, by the digest of the public key.

Keys come from the keyring, from ssh-agent, or from the seeds of derived agent keys. A derived key
is present only while its agent is active (see `hive.node.identity.agents`).
"""

from __future__ import annotations

from collections.abc import Sequence

from hive.custody.derived import SEEDS, DerivedKeys
from hive.custody.device import DeviceSigner
from hive.custody.file import FileKeyring
from hive.custody.outside import OutsideKeys
from hive.custody.signer import HeldKey, Keyring, Signer
from hive.lazy_dataclass import dataclass
from hive.trust.crypto.keys import PublicKey
from hive.wire.ids import Digest


@dataclass(frozen=True, slots=True)
class Named:
    """A signer and the name of its key."""

    name: str
    signer: Signer

    @property
    def is_fast(self) -> bool:
        """True if it signs in this process, within microseconds."""
        return isinstance(self.signer, HeldKey)


class Signers:
    """An index of the node's keys. Call `refresh` after adding, removing or rotating a key file."""

    def __init__(self, keyring: Keyring, outside: OutsideKeys) -> None:
        self.keyring = keyring
        self.outside = outside
        self._by_digest: dict[Digest, Named] = {}
        self._publics: dict[str, PublicKey] = {}
        self._active: dict[Digest, Named | None] = {}
        self._active_by_name: dict[str, Signer] = {}
        self.in_devices: dict[str, DeviceSigner] = {}
        """The current keys that are in a device, by name."""
        self.derived = DerivedKeys((), keyring.custody_class)
        self._workload_salts: Sequence[bytes] = ()
        self.refresh()

    def refresh(self) -> None:
        """Reads every key file: the current key, and the one that its next rotation reveals."""
        held: list[Named] = []
        publics: dict[str, PublicKey] = {}
        for ring in (self.outside, self.keyring):
            names = [name for name in ring.names() if name != SEEDS]
            held += [Named(name, ring.next_signer(name)) for name in names]
            current = [Named(name, ring.signer(name)) for name in names]
            publics |= {named.name: named.signer.public for named in current}
            held += current
        self._by_digest = {named.signer.public.digest: named for named in held}
        self._publics = publics
        self.in_devices = {
            named.name: named.signer
            for named in held
            if isinstance(named.signer, DeviceSigner) and named.signer.public == publics[named.name]
        }
        if isinstance(self.keyring, FileKeyring):
            self.derived = self.keyring.derived().with_salts(self._workload_salts)

    def set_workload_salts(self, salts: Sequence[bytes]) -> None:
        self._workload_salts = salts
        self.derived = self.derived.with_salts(salts)

    def add_seed(self) -> None:
        """Derives new keys from a new seed from now on."""
        assert isinstance(self.keyring, FileKeyring)
        self.keyring.add_seed()
        self.derived = self.keyring.derived().with_salts(self._workload_salts)

    def make_room_for_seed(self) -> None:
        assert isinstance(self.keyring, FileKeyring)
        self.keyring.make_room_for_seed()

    def add_standby_seed(self, seed: bytes) -> None:
        assert isinstance(self.keyring, FileKeyring)
        self.keyring.add_standby_seed(seed)
        self.refresh()

    def activate(self, name: str, key: PublicKey, signer: Signer | None) -> None:
        """Adds the key of an active agent. `signer` is None if the agent signs for itself."""
        self._active[key.digest] = Named(name, signer) if signer else None
        if signer:
            self._active_by_name[name] = signer

    def deactivate(self, name: str, key: PublicKey) -> None:
        self._active.pop(key.digest, None)
        self._active_by_name.pop(name, None)

    @property
    def is_current(self) -> bool:
        """False if the key files changed, as when keys are recovered while the node runs."""
        known = {*self._publics, SEEDS} if self.derived.seeds else set(self._publics)
        return known == {*self.outside.names(), *self.keyring.names()}

    def holds(self, key: Digest) -> bool:
        """True if the key is this node's, or that of one of its agents that is not idle."""
        return key in self._by_digest or key in self._active

    def is_fast(self, key: PublicKey) -> bool:
        """True if this key signs in this process."""
        named = self.find(key.digest)
        return named is not None and named.is_fast

    def find(self, key: Digest) -> Named | None:
        """The signer of a key digest."""
        return self._by_digest.get(key) or self._active.get(key)

    def public(self, name: str) -> PublicKey | None:
        """The current public key of a key file."""
        return self._publics.get(name)

    def publics(self, prefix: str) -> dict[str, PublicKey]:
        """The current public keys of the key files with this prefix, by the rest of their name."""
        return {
            name.removeprefix(prefix): key
            for name, key in sorted(self._publics.items())
            if name.startswith(prefix)
        }

    def named(self, name: str) -> Signer:
        """The current key of a name; raises `MissingKey`."""
        if name in self._active_by_name:
            return self._active_by_name[name]
        if name in self.outside.names():
            return self.outside.signer(name)
        return self.keyring.signer(name)
