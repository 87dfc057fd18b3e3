"""Reports searches that fail, and a search index that is over its limit."""

from __future__ import annotations

from typing import Final

import trio

from hive.errors import HiveError
from hive.node.config import MIB
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.wire.clock import iso_time

TRIAL_S_MAX: Final = 3
"""An index that takes longer is still catching up, which is no failure."""


async def trial_findings(node: Node) -> list[View]:
    """Tries a search in the embedded index. Postgres has findings of its own."""
    if not node.indexer.is_local:
        return _past_findings(node)
    try:
        with trio.move_on_after(TRIAL_S_MAX):
            await node.indexer.search("trial", (node.settings.namespace,), 1, is_exact=False)
            await node.indexer.catch_up()
    except (HiveError, OSError) as error:
        return [_failure_finding(node, error)]
    return _size_findings(node) + _past_findings(node)


def _past_findings(node: Node) -> list[View]:
    """Reports a failure that the trial does not repeat, such as that of one particular query."""
    if (failed := node.metrics.failed_read) is None:
        return []
    return [
        {
            "code": "read_failed",
            "step": -1,
            "severity": "info",
            "cause": "A search or another read has failed since this process started.",
            "remedy": f"If it fails again, {failed.hint or 'look for errors in the log'}.",
            "detail": f"{failed.operation}: {failed.error_name} at {iso_time(failed.at_ms)}",
        }
    ]


def _failure_finding(node: Node, error: Exception) -> View:
    hint = error.hint if isinstance(error, HiveError) else ""
    hint = hint or f"stop the node and delete {node.home.recall} to have the index rebuilt"
    return {
        "code": "search_failing",
        "step": -1,
        "severity": "warning",
        "cause": "Searches fail or are incomplete in some or all namespaces.",
        "remedy": f"{hint[0].upper()}{hint[1:]}.",
        "detail": str(error),
    }


def _size_findings(node: Node) -> list[View]:
    size_mib = node.indexer.size_bytes / MIB
    if size_mib <= node.settings.search_memory_mib_max:
        return []
    return [
        {
            "code": "search_index_over_limit",
            "step": -1,
            "severity": "warning",
            "cause": "The search index uses more memory than its limit. This organisation's "
            "memories are still added, until they alone reach the limit.",
            "remedy": "Raise `search_memory_mib_max` in config.toml and restart the node.",
            "detail": f"{size_mib:.1f} of {node.settings.search_memory_mib_max} MiB",
        }
    ]
