"""What `hive status` and `hive doctor` report about Postgres."""

from __future__ import annotations

from hive.errors import ConfigError, HiveError
from hive.node.assembly.parts import NodeParts
from hive.node.presentation.views import View
from hive.node.reporting.findings import READS, Code, Finding, sentence, stopping
from hive.store.postgres.progress import CopyPaused, is_attached


def status(node: NodeParts) -> View | None:
    """How much of the store has been copied to Postgres; None if the node has no database."""
    if (follower := node.storage.postgres) is None:
        return None
    return {
        "last_row": node.store.last_row(),
        "copied_row": follower.row,
        "indexed_row": node.indexer.followed_row if follower.searches else None,
        "erasures_pending": follower.unscrubbed_count,
        "error": str(follower.failure or ""),
    }


def stops_reads(node: NodeParts) -> bool:
    """Whether the search index is in a database that cannot be used."""
    follower = node.storage.postgres
    if follower is None or not follower.searches:
        return False
    return follower.failure is not None and not isinstance(follower.failure, CopyPaused)


def outage_findings(node: NodeParts) -> list[Finding]:
    follower = node.storage.postgres
    if not (follower and follower.failure and stops_reads(node)):
        return []
    found = _failure_finding(follower.failure)
    return [stopping({**found, "cause": f"{found['cause']} Searches and listings fail."}, READS)]


def _failure_finding(failure: HiveError) -> Finding:
    cause = "Postgres is not receiving this node's writes and erasures."
    return Code.POSTGRES_FAILED.finding(cause, sentence(failure.hint), str(failure))


def findings(node: NodeParts) -> list[Finding]:
    """Warnings while the database cannot be used or erased, unless that stops reads."""
    failure = node.storage.postgres.failure if node.storage.postgres else None
    if node.storage.postgres is None and is_attached(node.store):
        failure = ConfigError(
            "this node copied its memories to Postgres, but postgres_url is no longer set",
            hint="set it again, or drop the database and run `hive postgres detach`; a restored "
            "node needs `hive postgres restore` first, as the database may have later writes",
        )
    found = [_failure_finding(failure)] if failure and not stops_reads(node) else []
    if node.storage.postgres is None:
        return found
    from hive.store.postgres.database import OWNER_HINT

    if not node.storage.postgres.may_rewrite:
        cause = "Forgotten text stays in Postgres's files, so this node signs no erasure receipts."
        detail = "hive's role may not vacuum its tables"
        found.append(Code.POSTGRES_CANNOT_ERASE.finding(cause, sentence(OWNER_HINT), detail))
    return found
