"""Makes a stopped node able to start again when its store is damaged, empty or gone.

If only indexes or trust records are damaged, they are repaired in place. Otherwise a new store gets
what can be salvaged, and the node's own records from a peer. That store may lack the end of a log
that peers have, so it is marked as restored: the node takes a new identity before it writes.

A peer's answer is believed only if an issuer key from the key backup signed it.

The node asks for its records at the peers in `bootstrap`, those of the last run and any `--peer`.
If none answers, nothing is changed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Final

import trio

from hive.addresses import format_address
from hive.custody.backup_record import load_record
from hive.custody.file import FileKeyring
from hive.errors import (
    ConfigError,
    HiveError,
    RebuildNeeded,
    StateError,
    StoreDamaged,
    StoreError,
)
from hive.files import staging
from hive.lazy_dataclass import dataclass
from hive.node import clocks, config
from hive.node.home import AGENT_PREFIX, NODE, Home, first_settings
from hive.node.identity.provisioning import complete_template
from hive.node.identity.records import newest_record, node_search
from hive.node.index_files import remove_index
from hive.node.issuer.client import ask_for_renewal
from hive.node.peer_cache import PeerCache
from hive.node.reporting.logs import Log
from hive.protocol.persistence.damage import damaged_records
from hive.protocol.ports import PutMeta, PutRecord, StoreReader
from hive.store.backups.backup import blaming_backup, opened_backup
from hive.store.backups.marks import RESTORED
from hive.store.backups.salvage import salvage
from hive.store.errors import fault_of
from hive.store.lmdb.folder import replace_store, replacement_path
from hive.store.lmdb.integrity import require_sound_pages
from hive.store.lmdb.reindex import UNREADABLE
from hive.store.lmdb.store import DATA_FILE, LmdbStore
from hive.store.lock import StoreLock
from hive.trust.capability import covers_namespace
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.issuing import identity_of
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord, OrgRecord, RevocationRecord
from hive.trust.revocation import ROTATED
from hive.trust.verdicts import Admitted
from hive.trust.verification.archive import RecordArchive
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import encode
from hive.wire.ids import FederationId, Inception, RecordId

DEADLINE_S: Final = 5
FIRST_AGENT: Final = "me"
_START_PEER: Final = (
    "start another node of the federation and repeat this, if necessary with `--peer HOST:PORT`"
)
RESTORE_HINT: Final = f"{_START_PEER}; without one, run `hive restore BACKUP`"
BACKUP_HINT: Final = f"{_START_PEER}; without one, pass `--from BACKUP`"
"""Only for a store that still opens: a backup replaces its damaged records."""


@dataclass(frozen=True, slots=True)
class Rebuilt:
    """Where the old store is now, if there was one, and whether all of it was copied."""

    old: Path | None
    is_complete: bool


class Loss(Enum):
    """What is known of an agent whose record no peer had."""

    UNRECORDED = auto()
    REVOKED = auto()
    MAYBE_REVOKED = auto()


class Rebuilder:
    """Repairs a stopped node's home. It asks `peers` first, then the addresses saved there."""

    def __init__(self, home: Home, keyring: FileKeyring, peers: Sequence[str]) -> None:
        self._home, self._keyring, self._peers = home, keyring, tuple(peers)

    def recover_settings(self, listen: str) -> None:
        """Recreates the settings of a node with the issuer key that has lost all but its keys."""
        if not self._peers:
            raise ConfigError(
                f"{self._home.path} contains keys but no settings",
                hint="run `hive restore BACKUP`, or name a running peer with `--peer HOST:PORT`",
            )
        envelopes = self._own_records(None, self._peers, f"{RESTORE_HINT}. {_REJOIN}")
        records = [parse_untrusted(each).record for each in envelopes]
        node = records[-1]
        org = next(each for each in reversed(records) if isinstance(each, OrgRecord))
        assert isinstance(node, NodeRecord)
        settings = first_settings(node.name, self._default_agent(), listen, "", self._peers)
        namespace = next(iter(org.namespaces), "")
        settings = replace(settings, federation=node.federation.hex(), namespace=namespace)
        complete_template(self._home, settings)

    def _default_agent(self) -> str:
        """The one that the key backup marks. A backup may mark none.

        Then it is the only agent, or the one that `hive init` creates. Otherwise it stays unset.
        """
        names = [name for name in self._keyring.names() if name.startswith(AGENT_PREFIX)]
        record = load_record(self._home.keys)
        candidates = (record.default_key if record else "", AGENT_PREFIX + FIRST_AGENT)
        only = names[0] if len(names) == 1 else ""
        return next((name for name in candidates if name in names), only).removeprefix(AGENT_PREFIX)

    def lost_agents(self, store: StoreReader) -> dict[str, Loss]:
        """The agents that have a key file, but no record in the store, by name.

        A revocation names an agent's inception, which follows only from its first two keys. So a
        revocation of an unknown subject may be that of any agent whose key was rotated.
        """
        own = newest_record(store, self._keyring.signer(NODE).public)
        if own is None:
            return {}
        stored, org = RecordArchive(store), Inception(own.record.org)
        revocations = [
            signed.record
            for signed in stored.authorities()
            if isinstance(signed.record, RevocationRecord) and signed.record.org == org
        ]
        revoked = {record.subject for record in revocations if record.reason != ROTATED}
        rotated = {record.subject for record in revocations if record.reason == ROTATED}
        unknown = {id for id in revoked & rotated if not any(stored.series_named(id.hex()))}
        lost = {}
        for name in (name for name in self._keyring.names() if name.startswith(AGENT_PREFIX)):
            key, following, *_ = (signer.public for signer in self._keyring.signers(name))
            if not any(any(stored.series_of(each.digest)) for each in (key, following)):
                lost[name.removeprefix(AGENT_PREFIX)] = identity_of(
                    AgentRecord, org, key, following.digest
                )
        other = Loss.MAYBE_REVOKED if unknown - set(lost.values()) else Loss.UNRECORDED
        return {name: Loss.REVOKED if id in revoked else other for name, id in lost.items()}

    def repair_in_place(self, backup: Path | None) -> int | None:
        """Repairs indexes and trust records. Returns the number of corrected index entries, or None
        if the store must be rebuilt."""
        home, data = self._home, self._home.store / DATA_FILE
        if not data.exists():
            return None
        try:
            with home.open_store(home.settings()) as store:
                if next(store.records(), None) is None:
                    return None
                require_sound_pages(data)
                fault_count = store.reindex()
                self._complete_records(store, backup, RESTORE_HINT if backup else BACKUP_HINT)
                return fault_count
        except UNREADABLE as error:
            is_damage = isinstance(error, StoreDamaged | RebuildNeeded)
            if isinstance(error, StoreError) and not is_damage:
                raise
            return None

    def rebuild(self, discarded: Sequence[str] = ()) -> Rebuilt:
        """Replaces the store, and keeps the old one on its volume. A failure changes nothing."""
        home = self._home
        lock = StoreLock(home.store) if home.store.is_dir() else None
        try:
            with staging(replacement_path(home.store)) as fresh:
                is_complete = lock is not None and salvage(home.store, fresh, discarded)
                with LmdbStore(fresh) as store:
                    was_empty = is_complete and not store.last_row() and not any(store.records())
                    store.apply([PutMeta(RESTORED, encode((0, 0)))])
                    self._complete_records(store, None, RESTORE_HINT)
                for index in (home.recall, home.graph):
                    remove_index(index)
                old = replace_store(fresh, home.store, lock, keeps_old=not was_empty)
            return Rebuilt(old, is_complete and not was_empty)
        except OSError as error:
            raise fault_of(error) from None
        finally:
            if lock is not None:
                lock.release()

    def _complete_records(self, store: LmdbStore, backup: Path | None, hint: str) -> None:
        """Fetches the node's own trust chain, which it needs to connect, if that is damaged.

        `hint` is for the error if no peer supplies it.
        """
        settings = self._home.settings()
        try:
            federation = FederationId(bytes.fromhex(settings.federation))
        except ValueError:
            raise ConfigError(
                "the federation id is not hexadecimal",
                hint="copy `federation` from config.toml of another node",
            ) from None
        damaged, own = damaged_records(store, federation), self._keyring.signer(NODE).public
        if backup is not None:  # its records are verified whenever they are loaded
            with blaming_backup(), opened_backup(backup) as source:
                copies = [(id, source.record(id)) for id in damaged]
            store.apply([PutRecord(id, each, is_repair=True) for id, each in copies if each])
        trust, newest = (
            TrustState(federation, TrustConfig(), store.record),
            newest_record(store, own),
        )
        if newest is not None and trust.load(newest.id, clocks.read().wall_us // 1_000):
            return
        remembered = map(format_address, PeerCache(self._home, (), Log()).remembered())
        addresses = dict.fromkeys((*self._peers, *settings.bootstrap, *remembered))
        fetched = self._own_records(federation, [*addresses], hint)
        envelopes = {parse_untrusted(each).id: each for each in fetched}
        store.apply([PutRecord(id, e, is_repair=True) for id, e in envelopes.items()])

    def _own_records(
        self, federation: FederationId | None, addresses: Sequence[str], hint: str
    ) -> tuple[bytes, ...]:
        """Fetches and verifies this node's trust chain. Without a federation id, the node record
        must be signed by an issuer key that is in this keyring."""

        async def verifies(untrusted: Sequence[bytes]) -> bool:
            try:
                last = parse_untrusted(untrusted[-1]).record
                if not isinstance(last, NodeRecord):
                    return False
                trust = TrustState(federation or FederationId(last.federation), TrustConfig())
                now_ms = clocks.read().wall_us // 1_000
                if not all(isinstance(trust.admit(each, now_ms), Admitted) for each in untrusted):
                    return False
            except HiveError:
                return False
            issuer = getattr(trust.signed(RecordId(last.issuer_record)), "record", None)
            return self._holds(issuer) or (federation is not None and self._fits(issuer))

        letter = node_search(self._keyring.signer(NODE))
        home = self._home
        proxy = home.settings().outbound_proxy if federation else config.proxy_before_home()
        reply, heard = trio.run(
            partial(ask_for_renewal, proxy=proxy), addresses, letter, verifies, DEADLINE_S
        )
        if reply is None:
            said = "; ".join(map(str, heard)) or "no peer is known"
            raise StateError(f"no peer supplied this node's trust records: {said}", hint=hint)
        return reply.records

    def _fits(self, issuer: object) -> bool:
        """Whether the issuer has rights in this node's default namespace.

        Any organisation can sign a record for this node's key. This check tells the node's real
        organisation from the others.
        """
        namespace = self._home.settings().namespace
        return isinstance(issuer, IssuerRecord) and (
            not namespace or any(covers_namespace(c.prefix, namespace) for c in issuer.capabilities)
        )

    def _holds(self, issuer: object) -> bool:
        keys = (self._keyring.signer(name).public for name in self._keyring.names())
        return isinstance(issuer, IssuerRecord) and issuer.key in keys


_REJOIN: Final = "A node without the issuer key joins again, in a new home, with a new invite"
