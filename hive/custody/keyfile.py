"""The format of sealed keys on disk, and the care with which files are read and written.

A file is text armour (length, check) around one canonical record: what is wrong with a damaged
one is always said, and a wrong passphrase is told from damage. Writing goes through a temporary
file, fsync, rename and fsync of the directory, mode 0600, so that a crash leaves old or new.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Annotated, Final, TypeAlias

from hive.custody.folder import MARK, UNLOCK_FILE
from hive.custody.location import URI_BYTES_MAX
from hive.custody.signer import CorruptKeyFile, ExposedKeys, WrongPassphrase
from hive.errors import MalformedFrame, StateError, StoreError
from hive.files import replace_file, sync_directory
from hive.lazy_dataclass import dataclass
from hive.trust.crypto.armour import ARMOUR_BYTES_MAX, armour, unarmour
from hive.trust.crypto.keys import ED25519, P256, SEED_BYTES, PublicKey
from hive.trust.crypto.secrets_at_rest import (
    NONCE_BYTES,
    SALT_BYTES,
    PassphraseCost,
    open_secret,
    seal_secret,
    stretch,
)
from hive.wire.codec import Integer, Octets, Text, encode
from hive.wire.schema import Many, Part, Record, label_of_untrusted, part, record

KEY_TITLE: Final = "HIVE SEALED KEYS"
KEY_COUNT_MAX: Final = 128
_ENTRY_COUNT_MAX: Final = KEY_COUNT_MAX + 1
"""A full keyring still takes the seeds of derived keys."""
STAGED_COUNT_MAX: Final = 16
_SEALED_BYTES_MAX: Final = 40_000


@part
class KeyEntry(Part):
    """One named key: its seed, its successor's, and the one staged after that (or nothing)."""

    name: Annotated[str, Text(63)]
    algorithm: Annotated[int, Integer(ED25519, P256)]
    seed: Annotated[bytes, Octets(SEED_BYTES, SEED_BYTES)]
    next_seed: Annotated[bytes, Octets(SEED_BYTES, SEED_BYTES)]
    staged_seed: Annotated[bytes, Octets(0, SEED_BYTES)]


@record("keys", 1, bytes_max=_SEALED_BYTES_MAX, kw_only=True)
class Keys(Record):
    """What is inside the box; a key file holds one entry, a backup all, a keyring's mark none."""

    entries: Annotated[tuple[KeyEntry, ...], Many(_ENTRY_COUNT_MAX)]


@part
class DeviceKey(Part):
    """A reference to a key in a token or in Vault. Not secret."""

    uri: Annotated[str, Text(URI_BYTES_MAX)]
    label: Annotated[str, Text(127)]
    public: PublicKey


Material: TypeAlias = bytes | DeviceKey
"""What a keyring stores of one key: its seed, or a reference."""


@part
class KeySlot(Part):
    """`Material` as it is encoded: the reference if there is one, else the seed."""

    seed: Annotated[bytes, Octets(SEED_BYTES, SEED_BYTES)]
    reference: Annotated[tuple[DeviceKey, ...], Many(1)]


@part
class KeySeries(Part):
    """The current, next and staged keys of one name. `algorithm` applies to the seeds."""

    name: Annotated[str, Text(63)]
    algorithm: Annotated[int, Integer(ED25519, P256)]
    current: KeySlot
    next: KeySlot
    staged: Annotated[tuple[KeySlot, ...], Many(STAGED_COUNT_MAX)]

    @classmethod
    def of(cls, name: str, algorithm: int, keys: Iterable[Material]) -> KeySeries:
        """The series of two or more keys."""
        current, following, *staged = (
            KeySlot(key, ()) if isinstance(key, bytes) else KeySlot(bytes(SEED_BYTES), (key,))
            for key in keys
        )
        return cls(name, algorithm, current, following, tuple(staged))

    @property
    def keys(self) -> tuple[Material, ...]:
        """All keys, in order."""
        slots = (self.current, self.next, *self.staged)
        return tuple(slot.reference[0] if slot.reference else slot.seed for slot in slots)


@record("key-series", 1, bytes_max=_SEALED_BYTES_MAX, kw_only=True)
class KeySeriesList(Record):
    """Takes the place of `Keys` if a key is in a device, or if several are staged."""

    entries: Annotated[tuple[KeySeries, ...], Many(_ENTRY_COUNT_MAX)]


def pack(entries: Sequence[KeySeries]) -> Keys | KeySeriesList:
    """Uses the simpler format, `Keys`, whenever it suffices."""
    plain = []
    for entry in entries:
        seeds = [key for key in entry.keys if isinstance(key, bytes)]
        if len(seeds) < len(entry.keys) or len(entry.staged) > 1:
            if len(encode(tuple(each.to_plain() for each in entries))) > _SEALED_BYTES_MAX - 64:
                hint = "make several backups with --only"
                raise StateError("these keys do not fit in one file", hint=hint)
            return KeySeriesList(entries=tuple(entries))
        plain.append(KeyEntry(entry.name, entry.algorithm, *[*seeds, b""][:3]))
    return Keys(entries=tuple(plain))


def unpack(keys: Keys | KeySeriesList) -> tuple[KeySeries, ...]:
    """The entries of either format."""
    if isinstance(keys, KeySeriesList):
        return keys.entries
    return tuple(
        KeySeries.of(e.name, e.algorithm, filter(None, (e.seed, e.next_seed, e.staged_seed)))
        for e in keys.entries
    )


@record("sealed-keys", 1, bytes_max=_SEALED_BYTES_MAX + 512, kw_only=True)
class SealedKeys(Record):
    """Salt, cost, nonce and box."""

    cost: PassphraseCost
    salt: Annotated[bytes, Octets(SALT_BYTES, SALT_BYTES)]
    nonce: Annotated[bytes, Octets(NONCE_BYTES, NONCE_BYTES)]
    box: Annotated[bytes, Octets(1, _SEALED_BYTES_MAX)]


@dataclass(frozen=True, slots=True)
class Lock:
    """A passphrase already stretched, with what it was stretched by."""

    cost: PassphraseCost
    salt: bytes
    key: bytes

    @classmethod
    def of(cls, passphrase: bytes, salt: bytes, cost: PassphraseCost) -> Lock:
        """Stretches; as slow as `cost` says."""
        return cls(cost, salt, stretch(passphrase, salt, cost))

    def fits(self, sealed: SealedKeys) -> bool:
        """Whether the file was sealed under this salt and cost."""
        return sealed.salt == self.salt and sealed.cost == self.cost

    def seal(self, keys: Keys | KeySeriesList, nonce: bytes) -> bytes:
        """The bytes of the file."""
        box = seal_secret(self.key, nonce, keys.to_body())
        sealed = SealedKeys(cost=self.cost, salt=self.salt, nonce=nonce, box=box)
        return armour(KEY_TITLE, sealed.to_body())

    def open(self, path: Path, sealed: SealedKeys) -> Keys | KeySeriesList:
        """What the file holds; `WrongPassphrase` where the box does not open."""
        opened = open_secret(self.key, sealed.nonce, sealed.box)
        if opened is None:
            raise WrongPassphrase(
                f"wrong passphrase for {path}",
                hint=f"the file is intact; try again, or {recovery_hint(path)}",
            )
        try:
            if label_of_untrusted(opened) == KeySeriesList.LABEL:
                return KeySeriesList.from_body_untrusted(opened)
            return Keys.from_body_untrusted(opened)
        except MalformedFrame as error:
            raise CorruptKeyFile(
                f"{path} was decrypted but is invalid: {error}", hint=recovery_hint(path)
            ) from None


def recovery_hint(path: Path) -> str:
    """What to do about a file that does not open. `hive keys recover` overwrites nothing."""
    if path.suffix == ".key":
        return f"move this file elsewhere, then run `hive keys recover BACKUP --only {path.stem}`"
    if path.name in (MARK, UNLOCK_FILE):
        return f"move {path.parent} elsewhere, then run `hive keys recover BACKUP`"
    return "use another copy of this file"


def parse_file(path: Path, untrusted: bytes) -> SealedKeys:
    """The sealed record in a file; `CorruptKeyFile` saying what is wrong."""
    try:
        return SealedKeys.from_body_untrusted(unarmour(KEY_TITLE, untrusted))
    except MalformedFrame as error:
        raise CorruptKeyFile(f"{path}: {error}", hint=recovery_hint(path)) from None


def read_private(path: Path) -> bytes:
    """The file's bytes; `ExposedKeys` where group or others may do anything with it."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except OSError as error:
        raise StoreError(
            f"{path} cannot be read: {error.strerror}", hint=recovery_hint(path)
        ) from error
    with os.fdopen(descriptor, "rb") as file:
        require_private(path, os.fstat(descriptor))
        return file.read(ARMOUR_BYTES_MAX + 1)


def require_private(path: Path, status: os.stat_result) -> None:
    """`ExposedKeys` where the owner is another or the mode lets others in."""
    mode = stat.S_IMODE(status.st_mode)
    wanted = "700" if stat.S_ISDIR(status.st_mode) else "600"
    if mode & 0o077:
        raise ExposedKeys(
            f"{path} has mode {mode:o}: other users can access it",
            hint=f"chmod {wanted} {path}, and rotate the keys if somebody may have read them",
        )
    if status.st_uid != os.geteuid():
        raise ExposedKeys(f"{path} belongs to another user", hint=f"chown it, then chmod {wanted}")


def write_private(path: Path, content: bytes) -> None:
    """Writes all or nothing, mode 0600, durable on return."""
    try:
        replace_file(path, content, temporary=path.with_name(f".{path.name}.new"), mode=0o600)
    except OSError as error:
        raise StoreError(
            f"{path} cannot be written: {error.strerror}", hint="nothing was changed"
        ) from error


def remove_durably(path: Path) -> None:
    """Deletes a file, so that a crash cannot bring it back."""
    path.unlink()
    sync_directory(path.parent)
