"""The operation that checks the store and fetches what is damaged or missing."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncGenerator, Iterator
from contextlib import ExitStack
from itertools import chain, islice
from typing import Annotated, Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.cut_off.recovering import Recovered, is_excluded, is_wanted, recover
from hive.errors import ConfigError
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import State
from hive.memory.held_edits import is_held_copy
from hive.node.credentials.tokens import REVERTED_HINT
from hive.node.node import Node
from hive.node.presentation.labels import full_label, listed_names
from hive.node.presentation.views import View, is_damaged, log_of
from hive.paths import read_path
from hive.protocol.commands import Import
from hive.protocol.persistence.damage import Damage
from hive.protocol.ports import all_cut_offs
from hive.store.backups.backup import blaming_backup, opened_backup
from hive.store.lmdb.reader import LmdbReader
from hive.trust.identity.clones import sources_of
from hive.trust.records import NodeRecord
from hive.wire.ids import Inception, RecordId

WAIT_S_MAX: Final = 3_600
LISTED_COUNT_MAX: Final = 100
PAGE_COUNT: Final = 256
POLL_S: Final = 0.1
QUIET_S: Final = 2
"""Without progress for this long, nothing more is expected from a backup or from reconciliation."""
_NOTHING: Final = Recovered(0, 0, 0)


@operation(cost=Cost.STORE)
async def repair(
    call: Call,
    dry_run: bool = False,
    wait_s: Annotated[int, "How long to wait for peers without progress."] = 30,
    backup: Annotated[str, "A backup directory to take copies from, besides peers."] = "",
    catch_up: Annotated[bool, "First wait for peers to send what this node lacks."] = False,
) -> View:
    """Check every stored entry, and replace damaged or missing ones with verified copies."""
    if not 0 <= wait_s <= WAIT_S_MAX:
        raise ConfigError(f"cannot wait for {wait_s} s", hint=f"give 0 to {WAIT_S_MAX}")
    node = call.node
    has_peers = node.address is not None and bool(
        node.network.connected_count or node.networking.peer_cache.greeted
    )
    with ExitStack() as stack:
        with blaming_backup():
            source = stack.enter_context(opened_backup(read_path(backup))) if backup else None
        scan = await node.storage.scrubber.scan(is_dry_run=dry_run)
        found, index_count = set(_ids(scan.damage)), scan.index_fault_count
        if catch_up and has_peers:
            await _catch_up(node, wait_s)
            scan = scan if scan.damage.checked_count else await node.storage.scrubber.scan()
            found |= _ids(scan.damage).keys()
        while scan.damage and not dry_run:
            await _fetch(node, source, wait_s if has_peers else QUIET_S)
            before, scan = _ids(scan.damage), await node.storage.scrubber.scan()
            found |= _ids(scan.damage).keys()
            index_count += scan.index_fault_count
            if _ids(scan.damage).keys() <= before.keys():
                break
        recovered = await recover_from(call, source) if source and not dry_run else _NOTHING
    remaining = _ids(scan.damage)
    return {
        "checked": scan.damage.checked_count,
        "damaged": len(found),
        "repaired": len(found) - len(remaining),
        "recovered": recovered.admitted_count,
        "not_admitted": recovered.refused_count,
        "index_faults": index_count,
        "remaining": len(remaining),
        "unrepaired": list(remaining.values())[:LISTED_COUNT_MAX],
        "peers_connected": call.node.network.connected_count,
        "is_copy": node.is_copy,
        "dry_run": dry_run,
    }


async def recover_from(call: Call, source: LmdbReader, *, is_retirement: bool = False) -> Recovered:
    """Takes the organisation's writes that only the backup has.

    For a retirement, it takes revocations and other records even if no write is missing.
    """
    node = call.node
    if source.record(RecordId(bytes.fromhex(node.settings.federation))) is None:
        call.warnings.append("the backup belongs to another federation")
        return _NOTHING

    was_reset = node.access.policies.last_reset() is not None

    def is_absent(delta: Delta) -> bool:
        """A log has only the header of a write that a governance reset abandoned."""
        held = node.store.delta(delta.id) if was_reset and delta.body else None
        if held is not None and held.state is State.VOID:
            return not node.store.cut_off(delta.id) and not node.store.reissues_of(delta.id)
        return not node.store.has(delta.id)

    def absent() -> Iterator[Delta]:
        heads = (head for name in source.namespaces() for head in source.heads(name))
        logs = (
            log_of(source, head) for head in heads if was_reset or not node.store.has(head.delta)
        )
        logged = (held.delta for log in logs for held in log)
        kept = (each.delta for each in all_cut_offs(source))
        cut_off = (delta for delta in kept if delta.body and not is_held_copy(delta.header))
        return filter(is_absent, chain(logged, cut_off))

    excluded: Counter[str] = Counter()

    async def missing() -> AsyncGenerator[tuple[bytes, ...]]:
        deltas = absent()
        excluded.clear()
        while page := await trio.to_thread.run_sync(lambda: list(islice(deltas, PAGE_COUNT))):
            own = [delta for delta in page if is_wanted(node, delta)]
            excluded.update(delta.header.namespace for delta in own if is_excluded(node, delta))
            if wanted := tuple(delta.to_bytes() for delta in own if not is_excluded(node, delta)):
                yield wanted

    has_absent = await trio.to_thread.run_sync(next, absent(), None) is not None
    if not (has_absent or is_retirement):
        return _NOTHING
    records = (body for id, body in source.records_by_id() if node.store.record(id) is None)
    while page := await trio.to_thread.run_sync(lambda: list(islice(records, PAGE_COUNT))):
        await node.admit(page)
    recovered = await recover(call, missing)
    if node.revocation_state.is_in_doubt:
        call.warnings.append(
            f"this node was reverted, and refuses its older tokens and invites: {REVERTED_HINT}"
        )
    if recovered.refused_count:
        call.warnings.append(
            f"{recovered.refused_count:,} of the backup's entries were not admitted. Keep it, and "
            "repeat this when the node has reached its peers, or after the date of any that were "
            "written under a wrong clock" + _retirement_advice(node)
        )
    if excluded:
        call.warnings.append(
            f"{excluded.total():,} of the backup's entries were not admitted, because this node's "
            f"region or strict interest excludes {listed_names(excluded)}. Keep the backup, and "
            "repeat this on a node that may hold them"
        )
    return recovered._replace(refused_count=recovered.refused_count + excluded.total())


def _retirement_advice(node: Node) -> str:
    """No node can check a write whose policy is lost, but a retirement keeps it as cut off."""
    own = node.trust.signed(node.own.record)
    if own is None or not isinstance(own.record, NodeRecord) or not sources_of(own.record):
        return ""
    former = Inception(sources_of(own.record)[-1].inception)
    chain = node.trust.node_chain(former)
    if chain is None or node.trust.is_locally_revoked(chain):
        return ""
    return (
        ". If they were written under a policy that the restore dropped, run "
        f"`hive retire {full_label(own.record.name, former)}`, and then repeat this"
    )


def _ids(damage: Damage) -> dict[bytes, View]:
    listed: dict[bytes, View] = {id: {"id": id.hex(), "kind": "record"} for id in damage.records}
    for kind, table in (("entry", damage.entries), ("body", damage.bodies)):
        for id, at in table.items():
            listed[id] = {"id": id.hex(), "kind": kind, "namespace": at.namespace}
    return listed


async def _fetch(node: Node, source: LmdbReader | None, patience_s: int) -> None:
    """Returns when nothing is left, or nothing has arrived for a while."""
    least = None
    with trio.move_on_after(patience_s) as scope:
        while count := len((left := await node.storage.scrubber.progress()).entries) + len(
            left.records
        ):
            if least is None or count < least:
                least, scope.deadline = count, trio.current_time() + patience_s
            if source is not None:
                await node.admit([*filter(None, map(source.record, left.records))])
                for id in node.storage.scrubber.damaged_ids():
                    if (held := source.delta(id)) and not is_damaged(held.delta):
                        await node.driver.ask(Import((held.delta.to_bytes(),)))
            await trio.sleep(POLL_S)


async def _catch_up(node: Node, wait_s: int) -> None:
    with trio.move_on_after(wait_s):
        row = None
        while row != node.store.last_row():
            row = node.store.last_row() if node.network.connected_count else None
            await trio.sleep(POLL_S if row is None else QUIET_S)
