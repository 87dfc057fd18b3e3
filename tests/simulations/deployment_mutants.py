"""Faults of release 0.9 that showed only where features met. Each mutant undoes one fix."""

from unittest.mock import AsyncMock


def keep_outdated(entries, takeover_term):
    return tuple(entries)


MUTANTS = {
    "one-voter": {"hive.api.governance.first_voters": lambda node: ()},
    "sick-primary": {"hive.node.pool.watchdog.Watchdog._fail": lambda self, reason: None},
    "staged-text": {
        "hive.node.pool.table.without_outdated": keep_outdated,
        "hive.node.pool.source.without_outdated": keep_outdated,
    },
    "retired-serves": {"hive.node.identity.removal.RemovalWatch.require_member": lambda self: None},
    "history-dropped": {"hive.api.retirement.merging._merge_histories": AsyncMock(return_value=[])},
}
