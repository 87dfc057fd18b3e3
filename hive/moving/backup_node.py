"""Opens a copy of a backup as a node, without its keys, so that the life cycle can read it.

The node gets a keyring of random keys. It is never online, and no record names those keys, so
nothing that it signs is valid anywhere.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from io import StringIO
from pathlib import Path

import trio

from hive.custody.file import FileKeyring, create_keyring
from hive.custody.passphrase import make_unlock_file
from hive.errors import StateError
from hive.node import clocks, config
from hive.node.config import NodeConfig
from hive.node.home import NODE, Home, make_datagram_key
from hive.node.identity.records import Identity, own_node, records_named
from hive.node.inventory.restoring import restore_files
from hive.node.migrations import migrate, migrate_files
from hive.node.node import Node, driven
from hive.node.reporting.logs import Log
from hive.store.backups.backup import restore
from hive.trust.capability import covers_namespace
from hive.trust.records import OrgRecord
from hive.trust.verification.archive import RecordArchive


class _BackupNode(Node):
    def find_identity(self, boot: int) -> Identity:
        """The node that the backup's settings describe. Organisations can share a node's name."""
        records = records_named(self.store, self.settings.name)
        if len({signed.record.org for signed in records}) > 1:
            owners = self._owners_of_default_namespace()
            records = [signed for signed in records if signed.record.org in owners]
        if len({signed.record.org for signed in records}) != 1:
            raise StateError(
                "the backup's settings do not say which organisation made it",
                hint="in its config.toml, set `name` to the node's name, and `namespace` to a "
                "namespace that only your organisation owned",
            )
        return Identity(own_node(records[-1], boot), records[-1], is_copy=True)

    def _owners_of_default_namespace(self) -> set[bytes]:
        records = (signed.record for signed in RecordArchive(self.store).authorities())
        return {
            record.inception
            for record in records
            if isinstance(record, OrgRecord)
            if any(covers_namespace(name, self.settings.namespace) for name in record.namespaces)
        }


@asynccontextmanager
async def backup_node(backup: Path, scratch: Path) -> AsyncIterator[Node]:
    """Verifies a backup and opens its copy in the new folder `scratch`. Raises a `HiveError`."""
    home = Home(scratch)
    log = Log(StringIO(), "error")  # it would report the missing keys
    settings, keyring = await trio.to_thread.run_sync(_copy, backup, home)
    with await trio.to_thread.run_sync(home.open_store, settings) as store:
        async with driven(partial(_BackupNode, home, settings, keyring, store, log)) as node:
            await migrate(node)
            node.relocator.start()
            yield node


def _copy(backup: Path, home: Home) -> tuple[NodeConfig, FileKeyring]:
    if not Home(backup).exists:
        raise StateError(
            f"{backup} has no config.toml, which says whose backup it is",
            hint="copy that file from the node's home, or from another backup of it",
        )
    home.keys.mkdir(mode=0o700, parents=True)
    restore(backup, home.store)
    restore_files(backup, home.path)
    migrate_files(home.path)
    keyring = create_keyring(home.keys, make_unlock_file(home.keys, clocks.entropy), clocks.entropy)
    keyring.ensure(NODE)
    make_datagram_key(keyring)
    return _reading_settings(config.load(home.config_file, environment={})), keyring


def _reading_settings(saved: NodeConfig) -> NodeConfig:
    """Only what decides which memories exist. Other settings can name the lost machine's files."""
    return NodeConfig(
        name=saved.name,
        federation=saved.federation,
        agent=saved.agent,
        namespace=saved.namespace,
        namespace_aliases=saved.namespace_aliases,
        retention=saved.retention,
        residency=saved.residency,
        map_mib_max=saved.map_mib_max,
    )
