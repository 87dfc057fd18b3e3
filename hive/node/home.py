"""A node's home folder: `config.toml`, `keys/`, `store/`, `recall/` and the control socket.

`initialise` creates a federation for one machine: a 1-of-1 root, an organisation, an issuer, a node
and an agent, with all keys in one keyring. `Home.is_original` detects a cloned store, which must
not append to the original's logs.

A store is the original if the machine id and its file's inode are unchanged, and so is one of two
marks, which each start records. The device number survives renaming the home. The file's birth time
and path survive a reboot that renumbers the disk, if the file system reports birth times.

A container can lose both marks at each start although nothing was copied. A third mark therefore
names only the file. If that one fits, the node takes a new identity, but has lost no revocation.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from hive import system
from hive.addresses import parse_address, parse_advertised
from hive.custody.device import require_ready
from hive.custody.file import FileKeyring, StoredKey, create_keyring, require_keyring
from hive.custody.folder import is_keyring
from hive.custody.keyfile import write_private
from hive.custody.passphrase import Passphrase, from_unlock_file, make_unlock_file
from hive.custody.signer import KeyExists, MissingPassphrase, check_name
from hive.errors import ConfigError, StateError, StoreError
from hive.files import DanglingLink, followed, remove, rename_durably
from hive.lazy_dataclass import dataclass
from hive.memory.namespaces import COMMONS, GRAMMAR_HINT, is_namespace
from hive.node import clocks, config
from hive.node.config import NodeConfig
from hive.node.git_ignore import IGNORE_FILE, hide_from_git
from hive.node.layout import CONFIG_FILE, MOVE_FOLDER, absent, control_socket
from hive.node.ownership import require_owner
from hive.node.placement import CELL, ZONE, require_place
from hive.paths import read_path
from hive.protocol.policy.queued_writes import has_queued_writes
from hive.protocol.ports import PutMeta, PutRecord, StoreReader
from hive.store.backups.marks import RESTORED
from hive.store.lmdb.folder import left_stores, remove_store
from hive.store.lmdb.read_only import ReadOnlyStore, is_read_only
from hive.store.lmdb.store import DATA_FILE, LmdbStore, fitting_config
from hive.store.lock import StoreInUse
from hive.trust.capability import ASSERTION_COUNT_MAX, CAPABILITY_COUNT_MAX, NAME_BYTES_MAX
from hive.trust.crypto.boxes import DatagramKey
from hive.trust.crypto.keys import SEED_BYTES, Ed25519Key
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.held_keys import ISSUER_KEY, NEXT_ISSUER_KEY, ORG_KEY, ROOT_KEY, with_keys
from hive.trust.identity.issuing import NodePlace, Pair
from hive.trust.identity.laptop import LaptopPlan, laptop_federation
from hive.wire.ids import digest

ROOT, ORG, ISSUER, NODE, DATAGRAM = "root", "org", "issuer", "node", "datagram"
AGENT_PREFIX: Final = "agent-"
SESSION_PREFIX: Final = "session-"
PLACE_META: Final = "place"
BIRTH_META: Final = "place-birth"
FILE_META: Final = "place-file"
ORIGINALS: Final = "originals-{}.bundle"


@dataclass(frozen=True, slots=True)
class Home:
    """The paths in a node's home."""

    path: Path

    @property
    def config_file(self) -> Path:
        return self.path / CONFIG_FILE

    @property
    def keys(self) -> Path:
        """The keyring."""
        return self.path / "keys"

    @property
    def store(self) -> Path:
        """The LMDB store."""
        return self.path / "store"

    @property
    def replaced_stores(self) -> list[Path]:
        """Stores that a restore, a backup or a move left. Only the operator deletes them."""
        kinds = ("before-", "restored", "staging")
        found = (left_stores(self.store, f"store.{kind}") for kind in kinds)
        unfinished = self.path.glob(f"{MOVE_FOLDER}/new/store")
        left = self.path.glob(self.revoked_writes.name)
        return sorted(path for paths in (*found, unfinished, left) for path in paths)

    @property
    def revoked_writes(self) -> Path:
        """After a move: the writes that were left out because their authors had been revoked."""
        return self.path / "revoked-writes.jsonl"

    @property
    def originals(self) -> list[Path]:
        """After a move: the old federation's headers and signatures, without the bodies."""
        return sorted(self.path.glob(ORIGINALS.format("*")))

    @property
    def recall(self) -> Path:
        """The search index, which is rebuilt if it is deleted."""
        return self.path / "recall"

    @property
    def graph(self) -> Path:
        """The knowledge graph's index, which is rebuilt if it is deleted."""
        return self.path / "graph"

    @property
    def peers(self) -> Path:
        """The addresses of the last run's peers, one per line. It may be deleted or copied."""
        return self.path / "peers"

    @property
    def leaf(self) -> Path:
        """The node's TLS certificate, signed by its issuer."""
        return self.path / "leaf.der"

    @property
    def socket(self) -> Path:
        """The control socket."""
        return control_socket(self.path)

    @property
    def exists(self) -> bool:
        """True if the folder has a settings file."""
        return system.exists(self.config_file)

    @property
    def first_settings(self) -> Path:
        """The settings that `hive up --join` or `hive init --if-missing` generated."""
        return self.path / "first-settings.toml"

    @property
    def unfinished_mark(self) -> Path:
        return self.path / "first-settings.partial"

    @property
    def is_unfinished(self) -> bool:
        """True while `hive.node.identity.provisioning` has begun the home and not completed it."""
        return system.exists(self.unfinished_mark)

    def require_finished(self) -> None:
        if self.is_unfinished:
            hint = "wait for `hive up --join` or `hive init --if-missing`, or run it again"
            raise StateError(f"the set-up of {self.path} has not finished", hint=hint)

    def settings(self, **flags: object) -> NodeConfig:
        """The settings in force; raises `ConfigError`."""
        self.require_finished()
        return config.load(self.config_file, flags=flags)

    def prepare(self) -> None:
        """Precedes any write. Raises `StateError` if the home belongs to another user."""
        require_owner(self.path)
        with suppress(OSError):  # a home must also open on a full or read-only volume
            hide_from_git(self.path)

    def open_keyring(self, passphrase: Passphrase | None) -> FileKeyring:
        """Opens the keyring with the passphrase, or else with the unlock file beside the keys."""
        require_owner(self.path)
        require_keyring(self.keys)
        found = passphrase or from_unlock_file(self.keys)
        if found is None:
            raise MissingPassphrase(
                "the keyring needs its passphrase",
                hint="enter it at the prompt, or set HIVE_PASSPHRASE_FD to an open file "
                "descriptor; if you never chose a passphrase, restore the keyring.unlock "
                f"file, or move {self.keys} elsewhere and run `hive keys recover BACKUP`",
            )
        return FileKeyring(self.keys, found, clocks.entropy)

    def open_store(self, settings: NodeConfig, may_be_read_only: bool = False) -> LmdbStore:
        """Opens and locks the store. `may_be_read_only` also accepts one that cannot be written."""
        self.require_finished()
        self.prepare()
        bounds = fitting_config(settings.map_bytes_max)
        if may_be_read_only and is_read_only(self.store):
            return ReadOnlyStore(self.store, bounds)
        return LmdbStore(self.store, bounds)

    def place(self, data: Path | None = None) -> bytes:
        """A digest of the machine id and the store file's device and inode, which differ in a
        clone.

        `data` names a new file that is about to replace the store's. Renaming keeps its inode.
        """
        status = (data or self.store / DATA_FILE).stat()
        text = f"{_machine_id()}:{status.st_dev}:{status.st_ino}"
        return digest("hive/place", text.encode())

    def birth_mark(self, data: Path | None = None) -> bytes:
        """Like `place`, but without the device number, which a reboot can change.

        The birth time distinguishes a copied file, and the path a snapshot that is mounted beside
        the original. Empty if the file system has no birth times.
        """
        data = data or self.store / DATA_FILE
        if not (born_ns := system.birth_time_ns(data)):
            return b""
        text = f"{_machine_id()}:{data.stat().st_ino}:{born_ns}:"
        return digest("hive/place-birth", text.encode() + bytes(self.store.resolve()))

    def file_mark(self, data: Path | None = None) -> bytes:
        """A digest of the file's birth time, or else its inode. Only a copy changes it."""
        data = data or self.store / DATA_FILE
        return digest("hive/place-file", b"%d" % (system.birth_time_ns(data) or data.stat().st_ino))

    def marks(self, data: Path | None = None) -> list[PutMeta]:
        """The writes that mark the store's file, or its replacement `data`, as the original."""
        return [
            PutMeta(PLACE_META, self.place(data)),
            PutMeta(BIRTH_META, self.birth_mark(data)),
            PutMeta(FILE_META, self.file_mark(data)),
        ]

    def has_same_file(self, reader: StoreReader) -> bool:
        """Whether the store is the file that the node last used, wherever it is mounted now."""
        return reader.meta(FILE_META) == self.file_mark()

    def is_original(self, reader: StoreReader) -> bool:
        """Whether either stored mark fits the store's file. A store may have only `place`."""
        if reader.meta(PLACE_META) in (None, self.place()):
            return True
        kept = reader.meta(BIRTH_META)
        return bool(kept) and kept == self.birth_mark()


def _machine_id() -> str:
    try:
        return Path("/etc/machine-id").read_text(encoding="ascii").strip()
    except OSError, UnicodeDecodeError:
        return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Made:
    """A summary of a new home, to show to the user."""

    path: Path
    federation: str
    name: str
    org: str
    place: NodePlace
    agent: str
    namespaces: tuple[str, ...]
    custody_class: str


def require_vacant(path: Path) -> None:
    """Raises `StateError` if the folder is already a home or has a keyring."""
    home = Home(path)
    if home.is_unfinished:
        return
    if home.exists:
        hint = "choose another with --home, or use this one"
        raise StateError(f"{path} is already a hive home", hint=hint)
    if system.exists(path / MOVE_FOLDER):
        raise absent(home.config_file)
    if is_keyring(home.keys):
        raise StateError(
            f"{path} contains keys but no settings",
            hint="if you recovered the keys, run `hive restore BACKUP` or `hive repair --peer "
            "HOST:PORT` next; if `hive join` did not finish, "
            "run it again; otherwise move the directory aside and start again",
        )


def require_unused_store(home: Home) -> None:
    """Raises `StateError` if an unfinished home has a store that its set-up cannot have written."""
    # Every command imports this module, and this import loads much of the protocol.
    if not (home.is_unfinished and system.exists(home.store / DATA_FILE)):
        return
    with LmdbStore(home.store, fitting_config(NodeConfig().map_bytes_max)) as store:
        if store.last_row() or store.meta(RESTORED) or has_queued_writes(store):
            raise StateError(
                f"the set-up of {home.path} has not finished, but its store has a node's data",
                hint="move the directory aside; then restore the backup and the keys into an "
                "empty one, or join there as a new node",
            )


def make_folder(path: Path, passphrase: Passphrase | None) -> FileKeyring:
    """Creates a private folder with an empty keyring. Raises `StateError` if it has one, unless
    its set-up is unfinished."""
    home = Home(path)
    if home.is_unfinished and is_keyring(home.keys):
        return home.open_keyring(passphrase)
    require_vacant(path)
    try:
        followed(home.keys)
        path.mkdir(parents=True, exist_ok=True, mode=0o700)
        home.prepare()
        home.keys.mkdir(exist_ok=True, mode=0o700)
    except OSError as error:
        hint = error.hint if isinstance(error, DanglingLink) else "check its permissions"
        raise StoreError(f"{path} cannot be created: {error.strerror}", hint=hint) from None
    secret = passphrase or make_unlock_file(home.keys, clocks.entropy)
    return create_keyring(home.keys, secret, clocks.entropy)


@contextmanager
def new_folder(path: Path, passphrase: Passphrase | None) -> Iterator[FileKeyring]:
    """`make_folder`, undone if the block fails or is interrupted before the home is complete."""
    home = Home(path)
    contents = [
        each for each in (home.keys, home.store, path / IGNORE_FILE) if not os.path.lexists(each)
    ]
    folders = [each for each in (path, *path.parents) if not each.exists()]
    keyring = make_folder(path, passphrase)
    try:
        yield keyring
    except KeyExists, StoreInUse:
        raise  # another process is making this home
    except BaseException:
        if not home.exists and not system.exists(home.first_settings):
            for each in contents:
                with suppress(OSError):  # the first error is the one to report
                    remove(each)
            with suppress(OSError):  # a folder that is not empty stays
                for each in folders:
                    each.rmdir()
        raise


def first_settings(
    name: str, agent: str, listen: str, advertise: str, bootstrap: tuple[str, ...]
) -> NodeConfig:
    """A new node's settings. Call it before writing anything: it raises `ConfigError`."""
    require_record_name(name)
    if agent:
        require_agent_name(agent)
    if advertise and parse_advertised(advertise)[0] in ("0.0.0.0", "::"):
        hint = "advertise one of this machine's addresses or its DNS name"
        raise ConfigError(f"peers cannot connect to {advertise}", hint=hint)
    host, port = parse_address(listen)
    return NodeConfig(
        name=name,
        agent=agent,
        listen=host,
        advertise=advertise,
        udp_port=port,
        tls_port=port,
        bootstrap=bootstrap,
    )


def require_record_name(name: str) -> None:
    """Raises `ConfigError` unless an organisation or node can have this name."""
    require_names(name)
    if len(name) > NAME_BYTES_MAX:
        raise ConfigError(f"{name!r} is too long", hint=f"use at most {NAME_BYTES_MAX} characters")


def require_agent_name(name: str) -> None:
    """Raises `ConfigError` unless the name is valid for an agent and for its key file."""
    require_names(name)
    try:
        check_name(AGENT_PREFIX + name)
    except ConfigError:
        hint = 'use 1 to 57 of a-z, 0-9, "_" and "-"'
        raise ConfigError(f"{name!r} is not a valid name for an agent", hint=hint) from None


def require_org(name: str, namespaces: Sequence[str], assertions: Sequence[str]) -> None:
    """Raises `ConfigError` unless these fit into an organisation's record."""
    require_record_name(name)
    require_names(name, *namespaces)
    if len(namespaces) > CAPABILITY_COUNT_MAX:
        hint = f"give at most {CAPABILITY_COUNT_MAX}; each includes the namespaces below it"
        raise ConfigError("too many namespaces", hint=hint)
    are_short = all(
        each.isprintable() and 0 < len(each.encode()) <= NAME_BYTES_MAX for each in assertions
    )
    if not are_short or len(assertions) > ASSERTION_COUNT_MAX:
        hint = f"give at most {ASSERTION_COUNT_MAX}, each of 1 to {NAME_BYTES_MAX} bytes"
        raise ConfigError("invalid assertions", hint=hint)


def make_pair(keyring: FileKeyring, name: str, custody: str = "") -> Pair:
    """A key and its successor's digest. Missing keys are generated, in the device that `custody`
    names or else in files."""
    keyring.ensure(name, custody)
    return Pair(keyring.signer(name).key, keyring.next_signer(name).public.digest)


def require_names(name: str, *namespaces: str) -> None:
    """Raises `ConfigError` unless each name is a valid namespace."""
    for namespace in (name, *namespaces):
        if not is_namespace(namespace):
            raise ConfigError(f"{namespace!r} is not a valid name", hint=GRAMMAR_HINT)


def initialise(
    path: Path | str,
    *,
    name: str = "laptop",
    org_name: str = "home",
    namespaces: tuple[str, ...] = (),
    agent_name: str = "me",
    region: str = "local",
    zone: str = ZONE,
    cell: str = CELL,
    listen: str = "127.0.0.1:7440",
    passphrase: Passphrase | None = None,
    assertions: tuple[str, ...] = (),
    advertise: str = "",
    bootstrap: tuple[str, ...] = (),
    custody: str = "",
) -> Made:
    """Starts a federation of one organisation in a new folder; a failure leaves nothing."""
    owned = namespaces or (org_name, COMMONS)
    require_org(org_name, owned, assertions)
    require_agent_name(agent_name)
    place = NodePlace(region, zone, cell)
    require_place(place)
    settings = first_settings(name, agent_name, listen, advertise, bootstrap)
    path = read_path(path).absolute()
    require_ready(custody)
    with new_folder(path, passphrase) as keyring:
        pairs = {name: make_pair(keyring, name, custody) for name in (ROOT, ORG, ISSUER)}
        plan = LaptopPlan(
            name=org_name,
            org_name=org_name,
            node_name=name,
            agent_name=agent_name,
            namespaces=owned,
            assertions=assertions,
            place=with_keys_on_disk(place, keyring),
            custody_class=keyring.custody_class,
            root=pairs[ROOT],
            org=pairs[ORG],
            issuer=pairs[ISSUER],
            node=make_pair(keyring, NODE),
            agent=make_pair(keyring, AGENT_PREFIX + agent_name, custody),
            agent_custody_class=keyring.signer(AGENT_PREFIX + agent_name).custody_class,
            datagram_key=make_datagram_key(keyring),
            now_ms=clocks.read().wall_us // 1_000,
        )
        made = laptop_federation(plan)
        settings = replace(settings, federation=made.root.id.hex(), namespace=owned[0])
        settle(Home(path), settings, made.records)
    return Made(
        path=path,
        federation=settings.federation,
        name=name,
        org=org_name,
        place=place,
        agent=agent_name,
        namespaces=owned,
        custody_class=keyring.custody_class,
    )


def with_keys_on_disk(place: NodePlace, keyring: FileKeyring) -> NodePlace:
    """The place for a first node's record, tagged with the organisation's keys that it has."""
    issuer, next_issuer = keyring.material(ISSUER)
    held = {ISSUER_KEY: issuer, NEXT_ISSUER_KEY: next_issuer}
    for role, name in ((ORG_KEY, ORG), (ROOT_KEY, ROOT)):
        if name in keyring.names():
            held[role] = keyring.material(name)[0]
    roles = [role for role, key in held.items() if isinstance(key, bytes)]
    return replace(place, storage_backends=with_keys(place.storage_backends, roles))


def make_datagram_key(keyring: FileKeyring) -> bytes:
    """Creates the X25519 key `datagram` unless it exists. Returns the public key."""
    if DATAGRAM not in keyring.names():
        keyring.create(DATAGRAM, clocks.entropy(SEED_BYTES), clocks.entropy(SEED_BYTES))
    return datagram_key(keyring.signer(DATAGRAM)).public


def datagram_key(held: StoredKey) -> DatagramKey:
    """The X25519 key derived from a seed in the keyring."""
    return DatagramKey(software_key(held).seed)


def software_key(held: StoredKey) -> Ed25519Key:
    """The secret key, which TLS and datagrams need. Raises `StateError` if it is in a device."""
    if not isinstance(held.key, Ed25519Key):
        raise StateError("this key is not a software Ed25519 key", hint="generate a new node key")
    return held.key


def settle(
    home: Home, settings: NodeConfig, records: tuple[bytes, ...], meta: Sequence[PutMeta] = ()
) -> None:
    """Completes a home: stores its first records and `meta`, then writes the settings file."""
    if is_provisioned := home.is_unfinished:
        require_unused_store(home)
        remove_store(home.store)  # of an interrupted attempt
        store = LmdbStore(home.store, fitting_config(settings.map_bytes_max))
    else:
        store = home.open_store(settings)
    with store:
        store.apply([PutRecord(parse_untrusted(each).id, each) for each in records])
        store.apply([*home.marks(), *meta])
    if is_provisioned:
        write_private(home.unfinished_mark, config.as_text(settings).encode())
        rename_durably(home.unfinished_mark, home.first_settings)
        config.add_missing(home.config_file, config.stated(home.first_settings, {}))
    else:
        config.write(home.config_file, settings)
