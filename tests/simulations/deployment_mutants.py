"""Faults of release 0.9 that showed only where features met. Each mutant undoes one fix."""

from unittest.mock import AsyncMock


def keep_outdated(entries, takeover_term):
    return tuple(entries)


async def merge_everything(table, peer, entries, sequence):
    for entry in entries:
        table._merge(entry)
    if entries:
        await table.save()
    table._positions[peer] = sequence


MUTANTS = {
    "one-voter": {"hive.api.governance.first_voters": lambda node: ()},
    "sick-primary": {"hive.node.pool.watchdog.Watchdog._fail": lambda self, reason: None},
    "staged-text": {
        "hive.node.pool.table.PoolTable.merge": merge_everything,
        "hive.node.pool.source.without_outdated": keep_outdated,
    },
    "retired-serves": {"hive.node.identity.removal.RemovalWatch.require_member": lambda self: None},
    "history-dropped": {"hive.api.retirement.merging._merge_histories": AsyncMock(return_value=[])},
}
