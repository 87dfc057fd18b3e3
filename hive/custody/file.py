"""Keys in files, each sealed under a passphrase stretched by Argon2id.

A keyring is a directory of mode 0700: `keyring.mark` tells a wrong passphrase from an empty
directory and fixes salt and cost; a lost one is made anew from any key. `<name>.key` holds one
key, its successor and, during a rotation, the key staged after that. Rotation: `stage`, sign and
store the new record, then `promote`. After a crash between them the node finds its newest record
under `next_signer` and promotes again; no step loses a key that any record commits to.

Any of these keys may be in a device instead. The file then holds a reference in place of the seed.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple, TypeAlias

from hive.custody import device
from hive.custody.derived import SEEDS, SHARED_SEED, STANDBY_SEEDS, DerivedKeys, is_seed_list
from hive.custody.device import DeviceSigner
from hive.custody.folder import MARK, SUFFIX, is_keyring, key_files
from hive.custody.keyfile import (
    KEY_COUNT_MAX,
    STAGED_COUNT_MAX,
    DeviceKey,
    Keys,
    KeySeries,
    Lock,
    Material,
    pack,
    parse_file,
    read_private,
    recovery_hint,
    require_private,
    unpack,
    write_private,
)
from hive.custody.location import FILE, is_device
from hive.custody.passphrase import UNLOCK, Passphrase
from hive.custody.signer import (
    CorruptKeyFile,
    Entropy,
    HeldKey,
    KeyExists,
    Keyring,
    MissingKey,
    Signer,
    check_name,
    key_of,
    misnamed,
    missing,
    not_staged,
)
from hive.errors import StateError, StoreError
from hive.files import DanglingLink, followed
from hive.paths import read_path
from hive.trust.crypto.keys import ED25519, SEED_BYTES, PublicKey
from hive.trust.crypto.secrets_at_rest import (
    INTERACTIVE,
    NONCE_BYTES,
    RANDOM_PASSPHRASE,
    SALT_BYTES,
    PassphraseCost,
)

StoredKey: TypeAlias = HeldKey | DeviceSigner


def custody_of(key: Material) -> str:
    """The `custody` argument that generated a key."""
    return FILE if isinstance(key, bytes) else key.uri


class _KeyFile(NamedTuple):
    content: bytes
    series: KeySeries
    held: dict[int, HeldKey]
    """By position in the series, the keys that were derived from their seeds so far."""


class FileKeyring:
    """An opened keyring; use `create_keyring` once and the constructor ever after."""

    def __init__(self, directory: Path, passphrase: Passphrase, entropy: Entropy) -> None:
        self._directory = directory
        self._entropy = entropy
        self._decrypted: dict[str, _KeyFile] = {}
        """By name, the key file that was read last."""
        self.custody_class = passphrase.custody_class
        require_keyring(directory)
        require_private(directory, directory.stat())
        mark = directory / MARK
        witness = mark if mark.exists() else key_files(directory)[0]
        sealed = parse_file(witness, read_private(witness))
        self._lock = Lock.of(passphrase.secret, sealed.salt, sealed.cost)
        self._lock.open(witness, sealed)
        if witness != mark:
            write_private(mark, self._lock.seal(Keys(entries=()), entropy(NONCE_BYTES)))

    def names(self) -> tuple[str, ...]:
        """The names, sorted."""
        return tuple(path.stem for path in key_files(self._directory))

    def create(
        self, name: str, seed: Material, next_seed: Material, algorithm: int = ED25519
    ) -> PublicKey:
        """Keeps a new key and its successor, durably."""
        self._require_free(name)
        self._write(KeySeries.of(name, algorithm, (seed, next_seed)))
        return self._signer(algorithm, seed).public

    def generate(self, name: str, custody: str = "") -> PublicKey:
        """Generates a key and its successor, in files or in the device of a URI."""
        self._require_free(name)
        device.require_ready(custody, self._directory)
        return self.create(name, self._generated(name, custody), self._generated(name, custody))

    def ensure(self, name: str, custody: str = "") -> None:
        """Generates the key if it is missing. `KeyExists` if it is not where `custody` says."""
        if name not in self.names():
            self.generate(name, custody)
        elif custody and (found := custody_of(self.material(name)[0])) != custody:
            raise KeyExists(
                f"the key {name!r} already exists, with custody {found}",
                hint="omit --custody to use it; an existing identity moves by rotation",
            )

    def _generated(self, name: str, custody: str) -> Material:
        if not is_device(custody):
            return self._entropy(SEED_BYTES)
        label = f"hive-{name[:18]}-{self._entropy(8).hex()}"  # a YubiHSM 2 allows 40 bytes
        return device.generate(custody, label, self._directory)

    def _require_free(self, name: str) -> None:
        names = self.names()
        if check_name(name) in names:
            raise KeyExists(f"a key named {name!r} already exists", hint="choose another name")
        if len(names) >= KEY_COUNT_MAX:
            raise StateError(
                f"the keyring is full ({KEY_COUNT_MAX} keys)",
                hint="issue agents without --custody: their keys are derived and need no file",
            )

    def derived(self) -> DerivedKeys:
        """The agent keys that this keyring's seeds give."""
        own = self._read(SEEDS).keys if self._path(SEEDS).exists() else ()
        shared = self._read(SHARED_SEED).keys[:1] if self._path(SHARED_SEED).exists() else ()
        seeds, common = (
            [key for key in dict.fromkeys(keys) if isinstance(key, bytes)] for keys in (own, shared)
        )
        return DerivedKeys(seeds, self.custody_class, common, self._standby_seeds())

    def _standby_seeds(self) -> list[bytes]:
        names = (name for name in self.names() if name.startswith(STANDBY_SEEDS))
        keys = dict.fromkeys(key for name in names for key in self._read(name).keys)
        return [key for key in keys if isinstance(key, bytes)]

    def add_standby_seed(self, seed: bytes) -> None:
        """Stores another standby's seed durably, in the first such entry that has room."""
        for number in itertools.count(1):
            name = f"{STANDBY_SEEDS}{number}"
            if not self._path(name).exists():
                self.create(name, seed, seed)
                return
            if len((entry := self._read(name)).staged) < STAGED_COUNT_MAX:
                self._replace(entry, (*entry.keys, seed))
                return

    def make_room_for_seed(self) -> None:
        """If the list of own seeds is full, moves the oldest to those of the standbys."""
        if len(seeds := self.derived().seeds) >= 2 + STAGED_COUNT_MAX:
            self.add_standby_seed(seeds[0])
            self._write(KeySeries.of(SEEDS, ED25519, seeds[1:]))

    def add_seed(self) -> None:
        """Appends a seed for derived keys, durably. Earlier seeds stay, for the keys they gave."""
        seeds = [*self.derived().seeds, self._entropy(SEED_BYTES)]
        if len(seeds) > 2 + STAGED_COUNT_MAX:
            hint = "issue further agents on another node"
            raise StateError(f"the keyring already has {len(seeds) - 1} seeds", hint=hint)
        # A key file has at least two slots.
        self._write(KeySeries.of(SEEDS, ED25519, seeds * 2 if len(seeds) == 1 else seeds))

    def signer(self, name: str) -> StoredKey:
        """The present key."""
        return self._signer_at(self._read_file(name), 0)

    def next_signer(self, name: str) -> StoredKey:
        """The key that the next rotation reveals."""
        return self._signer_at(self._read_file(name), 1)

    def signers(self, name: str) -> list[StoredKey]:
        """The current, next and staged keys."""
        file = self._read_file(name)
        return [self._signer_at(file, position) for position in range(len(file.series.keys))]

    def describe(self) -> list[dict[str, str]]:
        """The public facts about every key."""
        return [
            {**device.describe(name, signer), "role": ("current", "next", "staged")[min(at, 2)]}
            for name in self.names()
            if not is_seed_list(name)
            for at, signer in enumerate(self.signers(name))
        ]

    def material(self, name: str) -> tuple[Material, Material]:
        """The current and next key, as `create` takes them. Seeds are secret."""
        keys = self._read(name).keys
        return keys[0], keys[1]

    def series(self, name: str) -> KeySeries:
        """The content of a key file, for `put` in another keyring. Seeds are secret."""
        return self._read(name)

    def put(self, series: KeySeries) -> None:
        """Creates or replaces a key file, durably."""
        self._write(series)

    def _signer(self, algorithm: int, key: Material) -> StoredKey:
        if isinstance(key, bytes):
            return HeldKey(key_of(algorithm, key), self.custody_class)
        return DeviceSigner(key, self._directory)

    def _signer_at(self, file: _KeyFile, position: int) -> StoredKey:
        if position in file.held:
            return file.held[position]
        signer = self._signer(file.series.algorithm, file.series.keys[position])
        if isinstance(signer, HeldKey):
            file.held[position] = signer
        return signer

    def stage(self, name: str, seed: Material) -> PublicKey:
        """Keeps the key after the next one, durably, and gives it; staged once, it stays."""
        entry = self._read(name)
        if not entry.staged:
            self._replace(entry, (*entry.keys, seed))
        return self.signers(name)[2].public

    def rotations_to(self, name: str, custody: str) -> int:
        """How many rotations bring a key to `custody`: two if its successor is elsewhere."""
        return 1 if custody in ("", custody_of(self.material(name)[1])) else 2

    def prepare(self, name: str, custody: str = "", count: int = 1) -> list[StoredKey]:
        """Stages `count` keys in `custody`, by default where the next key is. Idempotent.

        Keys that were staged elsewhere are kept, because a record may commit to them.
        """
        entry = self._read(name)
        custody = custody or custody_of(entry.keys[1])
        if custody != custody_of(entry.keys[1]):
            device.require_ready(custody, self._directory)
        unused = [key for key in entry.keys[2:] if key not in entry.keys[:2]]
        found = [key for key in unused if custody_of(key) == custody][:count]
        for key in found:
            if isinstance(key, DeviceKey):
                DeviceSigner(key, self._directory).check()
        if len(entry.staged) + count - len(found) > STAGED_COUNT_MAX:
            hint = "finish one of the rotations that were started"
            raise StateError(f"too many keys are staged for {name!r}", hint=hint)
        if made := [self._generated(name, custody) for _ in range(count - len(found))]:
            entry = self._read(name)  # the device may have been slow
            self._replace(entry, (*entry.keys, *made))
        return [self._signer(entry.algorithm, key) for key in (*found, *made)]

    def promote(self, name: str) -> PublicKey:
        """The next key becomes the present one and the staged key the next; all or nothing."""
        entry = self._read(name)
        if not entry.staged:
            raise not_staged(name)
        self._replace(entry, entry.keys[1:])
        return self.signer(name).public

    def advance(self, name: str, keys: Sequence[PublicKey], commitments: Sequence[bytes]) -> bool:
        """Follows a verified record that rotated this key, and erases the keys before it.

        Returns False, and changes nothing, unless the new key and its successor are both here.
        """
        entry, held = self._read(name), [each.public for each in self.signers(name)]
        current = next((at for at, key in enumerate(held) if key in keys), 0)
        for at in range(current + 1, len(held)) if current else ():
            if held[at].digest in commitments:
                self._replace(entry, (entry.keys[current], *entry.keys[at:]))
                return True
        return False

    def supplant(self, name: str, seed: Material, next_seed: Material) -> PublicKey:
        """Replaces a key and its successor."""
        self._replace(self._read(name), (seed, next_seed))
        return self.signer(name).public

    def relocate(self, old_uri: str, new_uri: str) -> list[str]:
        """Changes the URI of keys, once each has signed at the new one. Returns their names."""
        changed = {}
        for name in self.names():
            keys = list(self._read(name).keys)
            for at, key in enumerate(keys):
                if isinstance(key, DeviceKey) and key.uri == old_uri:
                    moved = DeviceKey(new_uri, key.label, key.public)
                    DeviceSigner(moved, self._directory).check()
                    keys[at], changed[name] = moved, keys
        for name, keys in changed.items():
            self._replace(self._read(name), keys)
        return list(changed)

    def backup(
        self,
        path: Path,
        passphrase: bytes,
        cost: PassphraseCost = INTERACTIVE,
        only: Sequence[str] = (),
        derived: Sequence[KeySeries] = (),
    ) -> tuple[str, ...]:
        """Writes all keys, or only some, to a new encrypted file and returns their names.

        `derived` supplies the keys of names in `only` that have no key file.
        """
        if path.exists():
            raise StateError(
                f"{path} exists", hint="choose another file; backups are never overwritten"
            )
        supplied = {entry.name: entry for entry in derived}
        entries = tuple(supplied.get(name) or self._read(name) for name in only or self.names())
        lock = Lock.of(passphrase, self._entropy(SALT_BYTES), cost)
        write_private(path, lock.seal(pack(entries), self._entropy(NONCE_BYTES)))
        return tuple(entry.name for entry in entries)

    def recover(self, path: Path, passphrase: bytes, only: Sequence[str] = ()) -> tuple[str, ...]:
        """Takes back the keys of a backup, or only some, that are absent here; gives their names.

        A backup older than a rotation holds an older key under a name: `KeyExists`, and nothing
        at all is written.
        """
        names = self.names()
        entries = _chosen(read_backup(path, passphrase), only)
        for entry in entries:
            if check_name(entry.name) in names and self._read(entry.name) != entry:
                raise KeyExists(
                    f"the local key {entry.name!r} differs from the one in the backup",
                    hint="select the keys you need with `--only`; if the backup has the newer "
                    f"key, stop the node, move {self._path(entry.name)} elsewhere and try "
                    "again",
                )
        absent = [entry for entry in entries if entry.name not in names]
        for entry in absent:
            self._write(entry)
        return tuple(entry.name for entry in absent)

    def _path(self, name: str) -> Path:
        return self._directory / f"{check_name(name)}{SUFFIX}"

    def _replace(self, entry: KeySeries, keys: Sequence[Material]) -> None:
        self._write(KeySeries.of(entry.name, entry.algorithm, keys))

    def _write(self, entry: KeySeries) -> None:
        content = self._lock.seal(pack([entry]), self._entropy(NONCE_BYTES))
        write_private(self._path(entry.name), content)
        self._decrypted.pop(entry.name, None)  # a rotation leaves no former key in memory

    def _read(self, name: str) -> KeySeries:
        return self._read_file(name).series

    def _read_file(self, name: str) -> _KeyFile:
        """Reads the file each time, but decrypts it only if its bytes have changed."""
        path = self._path(name)
        known = self._decrypted.pop(name, None)
        if not path.exists():
            raise missing(name, self.names())
        content = read_private(path)
        if known is None or known.content != content:
            known = _KeyFile(content, self._decrypt(name, path, content), {})
        self._decrypted[name] = known
        return known

    def _decrypt(self, name: str, path: Path, content: bytes) -> KeySeries:
        sealed = parse_file(path, content)
        if not self._lock.fits(sealed):
            raise CorruptKeyFile(f"{path} belongs to another keyring", hint=recovery_hint(path))
        keys = self._lock.open(path, sealed)
        if len(keys.entries) != 1:
            raise CorruptKeyFile(f"{path} does not hold exactly one key", hint=recovery_hint(path))
        if keys.entries[0].name != name:
            raise misnamed(path, keys.entries[0].name)
        return unpack(keys)[0]


def all_signers(keyring: Keyring, name: str) -> Sequence[Signer]:
    """The keys of a name that a record may have revealed or committed to, oldest first."""
    if isinstance(keyring, FileKeyring):
        return list({each.public: each for each in keyring.signers(name)}.values())
    return keyring.signer(name), keyring.next_signer(name)


def require_keyring(directory: Path) -> None:
    """Raises `MissingKey` where no keyring is, or is no longer."""
    if not is_keyring(directory):
        try:
            followed(directory)
        except DanglingLink as error:
            raise MissingKey(str(error.strerror), hint=error.hint) from None
        raise MissingKey(
            f"{directory} is not a keyring: it contains neither {MARK} nor a key",
            hint="recover it with `hive keys recover BACKUP`. Without a key backup, run "
            "`hive init` in an empty home, and then `hive import` with a backup of the data",
        )


def read_backup(path: Path, passphrase: bytes) -> tuple[KeySeries, ...]:
    """The keys in a key backup."""
    sealed = parse_file(path, read_private(path))
    return tuple(unpack(Lock.of(passphrase, sealed.salt, sealed.cost).open(path, sealed)))


def _chosen(entries: Sequence[KeySeries], only: Sequence[str]) -> list[KeySeries]:
    held = {entry.name: entry for entry in entries}
    for name in only:
        if name not in held:
            raise missing(name, tuple(held))
    return [held[name] for name in only] if only else list(entries)


def create_keyring(
    directory: Path,
    passphrase: Passphrase,
    entropy: Entropy,
    cost: PassphraseCost | None = None,
) -> FileKeyring:
    """Makes a new, empty keyring; an existing one is never replaced."""
    if cost is None:  # stretching adds nothing to the 256 random bits of an unlock file
        cost = RANDOM_PASSPHRASE if passphrase.custody_class == UNLOCK else INTERACTIVE
    directory = read_path(directory)
    mark = directory / MARK
    if is_keyring(directory):
        raise StateError(
            f"{directory} is already a keyring", hint="open it, or choose another directory"
        )
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise StoreError(f"{directory} cannot be created: {error.strerror}") from error
    require_private(directory, directory.stat())
    lock = Lock.of(passphrase.secret, entropy(SALT_BYTES), cost)
    write_private(mark, lock.seal(Keys(entries=()), entropy(NONCE_BYTES)))
    return FileKeyring(directory, passphrase, entropy)
