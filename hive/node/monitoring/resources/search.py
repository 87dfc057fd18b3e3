"""Reports indexes that fail, and a search index that is near or over its limit."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import trio

from hive.errors import HiveError
from hive.node.assembly.parts import NodeParts
from hive.node.config import MIB
from hive.node.monitoring.resources import postgres
from hive.node.reporting.findings import READS, Code, Finding, sentence, stopping
from hive.store.errors import DISK_HINT, has_no_room
from hive.wire.clock import iso_time

FILLING_PERCENT: Final = 80
TRIAL_S_MAX: Final = 3
"""An index that takes longer is still catching up, which is no failure."""


async def try_search(node: NodeParts) -> None:
    """Verifies and searches the index and records the outcome, unless Postgres is down."""
    if postgres.stops_reads(node):
        return
    try:
        await node.indexer.verify()
        with trio.move_on_after(TRIAL_S_MAX):
            if node.indexer.is_local:
                await node.indexer.search("trial", (node.settings.namespace,), 1, is_exact=False)
            elif not node.indexer.pass_failure:
                return  # the follower checks Postgres every second
            await node.indexer.catch_up()
            node.indexer.pass_failure = None
    except (HiveError, OSError) as error:
        node.indexer.note_failure(error)


def outage_findings(node: NodeParts) -> list[Finding]:
    """Reads go on if an open, embedded index only lacks a partner's rows or cannot be saved."""
    indexer = node.indexer
    if indexer.pass_failure is None or postgres.stops_reads(node):
        return []
    cause = "Searches fail or are incomplete in some or all namespaces."
    found = _failure_finding(Code.SEARCH_FAILING, cause, indexer.pass_failure, node.home.recall)
    is_full = node.own.org in node.storage.index_shares.refused
    is_usable = indexer.is_local and indexer.is_open and not is_full
    return [found if is_usable else stopping(found, READS)]


def findings(node: NodeParts) -> list[Finding]:
    found = [] if node.indexer.pass_failure else _size_findings(node) + _past_findings(node)
    if reason := node.indexer.last_repair:
        cause = "A file of the search index was damaged. Its memories are indexed again."
        remedy = "No memory is lost. If it happens again, check the disk."
        found.append(Code.SEARCH_INDEX_DAMAGED.finding(cause, remedy, reason, severity="info"))
    if failure := node.graph.pass_failure:
        cause = "The graph index cannot be updated, so reads of links, keys and versions may fail."
        found.append(_failure_finding(Code.GRAPH_INDEX_FAILING, cause, failure, node.home.graph))
    return found


def _past_findings(node: NodeParts) -> list[Finding]:
    """Reports a failure that the trial does not repeat, such as that of one particular query."""
    if (failed := node.metrics.failed_read) is None:
        return []
    return [
        Code.READ_FAILED.finding(
            cause="A search or another read has failed since this process started.",
            remedy=f"If it fails again, {failed.hint or 'look for errors in the log'}.",
            detail=f"{failed.operation}: {failed.error_name} at {iso_time(failed.at_ms)}",
            severity="info",
        )
    ]


def _failure_finding(code: Code, cause: str, error: HiveError, folder: Path) -> Finding:
    rebuild = f"stop the node and delete {folder} to have the index rebuilt"
    hint = error.hint or (DISK_HINT if has_no_room(folder.parent) else rebuild)
    return code.finding(cause, sentence(hint), str(error))


def _size_findings(node: NodeParts) -> list[Finding]:
    if not node.indexer.is_local:  # with search in Postgres, the limit only holds partners back
        return []
    size_mib = node.indexer.size_bytes / MIB
    limit_mib = node.settings.search_limit_mib
    remedy = "Raise `search_memory_mib_max` in config.toml and restart the node."
    detail = f"{size_mib:.1f} of {limit_mib} MiB"
    consequence = f"Searches fail once they alone take {node.settings.search_ceiling_mib} MiB."
    if size_mib <= limit_mib:
        own_mib = node.storage.index_shares.org_bytes[node.own.org] / MIB
        if 100 * own_mib < FILLING_PERCENT * limit_mib:
            return []
        cause = f"This organisation's memories nearly fill the search index. {consequence}"
        return [Code.SEARCH_INDEX_FILLING.finding(cause, remedy, detail)]
    return [
        Code.SEARCH_INDEX_OVER_LIMIT.finding(
            cause="The search index uses more memory than its limit. This organisation's "
            f"memories are still added. {consequence}",
            remedy=remedy,
            detail=detail,
        )
    ]
