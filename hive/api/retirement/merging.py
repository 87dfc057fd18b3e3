"""Merges a lost node's backup or home into this node.

A restore keeps the histories of both its stores, and so does this: the inventory lists them for
both. The node is running here, so entries pass ingress, and histories merge as between standbys.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

import trio

from hive.api.admin.repair import recover_from
from hive.api.calls.call import Call
from hive.api.cut_off.recovering import excluded_namespaces
from hive.api.standby_delivery import deliver_to_standbys
from hive.errors import ConfigError, HiveError, StoreError
from hive.memory.deltas.delta import Delta
from hive.node import config
from hive.node.concurrency.committing import commit_in_order
from hive.node.credentials.tokens import TABLE_FILE, TokenTable
from hive.node.home import ORG, Home
from hive.node.inventory.declarations import CUT_OFF_ENTRIES
from hive.node.inventory.items import Retire
from hive.node.inventory.stored import items_that, left_in_retirement
from hive.node.issuer.standby import STANDBY_META
from hive.node.issuer.standby_role import InviteChain, KeyRecipient, StandbyRole
from hive.node.migrations import saved_import_history
from hive.node.node import Node
from hive.node.presentation.labels import listed_names
from hive.node.retirement.keys import held_keys
from hive.node.standbys.agents.tokens import SharedTokens
from hive.node.standbys.kind import SavedNode
from hive.protocol.ports import StoreReader
from hive.protocol.roster.members import Member
from hive.store.backups.backup import blaming_backup, opened_backup
from hive.store.import_log import ImportLog
from hive.store.lmdb.reader import LmdbReader
from hive.trust.identity.standbys import has_standby_mark
from hive.wire.ids import RecordId

ROWS_PER_COMMIT: Final = 256


class Merged(NamedTuple):
    lines: list[str]
    cut_off_count: int


async def excluded_in_backup(node: Node, store: Path) -> set[str]:
    """The namespaces that this node could not take. Raises if the backup cannot be used."""

    def read() -> tuple[list[str], list[Delta]]:
        with _opened(node, store) as reader:
            heads = (head for name in reader.namespaces() for head in reader.heads(name))
            absent = (reader.delta(head.delta) for head in heads if not node.store.has(head.delta))
            return _used_namespaces(reader), [held.delta for held in absent if held]

    names, unsent_heads = await trio.to_thread.run_sync(read)
    return excluded_namespaces(node, unsent_heads).union(_refused_namespaces(node, names))


@contextmanager
def _opened(node: Node, store: Path) -> Iterator[LmdbReader]:
    with ExitStack() as stack:
        with blaming_backup():
            reader = stack.enter_context(opened_backup(store))
        if reader.record(RecordId(bytes.fromhex(node.settings.federation))) is None:
            hint = "pass the lost node's own backup to --from"
            raise ConfigError("the backup belongs to another federation", hint=hint)
        yield reader


async def merge_backup(call: Call, lost: Member, store: Path, *, has_keys: bool) -> Merged:
    """`store` is a backup, or the folder of that name in a home. It can be repeated."""
    node = call.node
    is_home = Home(store.parent).store == store and not Home(store).exists
    folder = store.parent if is_home else store
    with _opened(node, store) as reader:
        imports = ImportLog(folder).path.parent if is_home else folder
        read_imports = partial(saved_import_history, imports)
        saved = SavedNode(reader, read_imports, _personal_namespace(call, Home(folder)))
        recovered = await recover_from(call, reader, is_retirement=True)
        lines = [f"{recovered.admitted_count:,} entries from the backup"]
        await _repeat_token_revocations(call, folder)
        await _repeat_cancellations(call, saved)
        if refused := _refused_namespaces(node, _used_namespaces(reader)):
            call.warnings.append(
                "the backup's subject cases and import history were not taken, because this node "
                f"may not hold {listed_names(refused)}"
            )
        else:
            lines += await _merge_histories(node, saved)
        await _inherit_standbys(node, lost, reader, has_keys=has_keys)
        own_items = left_in_retirement(folder, reader, Retire.REFUSED, Retire.NAMED)
        if left := [contents for contents in own_items if contents != CUT_OFF_ENTRIES]:
            call.warnings.append(f"these stay in that copy of {lost.name}: {'; '.join(left)}")
    return Merged(lines, recovered.cut_off_count)


async def _repeat_token_revocations(call: Call, folder: Path) -> None:
    """A home lists its revoked tokens, of which no other node may have heard. A backup does not."""
    node = call.node
    if not (folder / TABLE_FILE).exists():
        return
    try:
        with closing(TokenTable(folder)) as table:
            hashes = list(table.revoked())
    except StoreError as error:
        call.warnings.append(f"repeat the last token revocations of that home, because {error}")
        return
    if hashes:
        await node.tokens.revoke(hashes)
        await node.standbys.deliver(SharedTokens.name, list(map(bytes.fromhex, hashes)))


async def _repeat_cancellations(call: Call, saved: SavedNode) -> None:
    """Ends the invites and workload rules that the lost node ended while it was disconnected."""
    for kind in call.node.standbys.kinds.values():
        try:
            has_ended_any = await kind.merge_cancellations(saved)
        except HiveError as error:
            call.warnings.append(f"repeat its last cancellations of {kind.name}, because {error}")
            continue
        if has_ended_any:
            await deliver_to_standbys(call, kind.name)


def _personal_namespace(call: Call, home: Home) -> str:
    try:
        return config.load(home.config_file, environment={}).namespace if home.exists else ""
    except ConfigError as error:
        call.warnings.append(f"the backup's projects were not taken: {error}")
        return ""


def _used_namespaces(backup: StoreReader) -> list[str]:
    return [name for name in backup.namespaces() if backup.heads(name, 1)]


def _refused_namespaces(node: Node, names: Iterable[str]) -> list[str]:
    """One case can be about several namespaces, so this node must be able to hold them all."""
    access = node.access
    return [
        name
        for name in names
        if not access.policies.is_retired(name)
        if not access.may_be_in((node.own.region,), name)
    ]


async def _merge_histories(node: Node, saved: SavedNode) -> list[str]:
    """Describes the items of which the backup had any."""
    found: dict[str, None] = {}
    for item in items_that(Retire.HISTORY):
        for kind in (node.standbys.kinds[name] for name in item.kinds):
            rows = iter(kind.saved_rows(saved))
            while page := list(islice(rows, ROWS_PER_COMMIT)):
                await kind.merge(page)
                node.standbys.changed(kind.name, [row.key for row in page])
                found[item.contents[0].lower() + item.contents[1:]] = None
    await node.standbys.flush()
    return list(found)


async def _inherit_standbys(
    node: Node, lost: Member, backup: StoreReader, *, has_keys: bool
) -> None:
    """The standbys that the lost node invited may fetch rotated keys here from now on."""
    role = node.identity.issuer_service.standby_role
    theirs = StandbyRole(node.trust, backup)
    chain = node.trust.node_chain(lost.node)
    if not (theirs.stored.recipients and chain and has_standby_mark(chain.capabilities)):
        return
    first = InviteChain(KeyRecipient(lost.node, bool(role.stored.personal)), ())
    writes = [role.extend(node.own, first, theirs.chains(node.own.org))]
    if has_keys and not backup.meta(STANDBY_META) and ORG in held_keys(node):
        writes.append(role.add_recipients(theirs.stored.recipients, node.own.inception))
    await commit_in_order(node.store, writes)
