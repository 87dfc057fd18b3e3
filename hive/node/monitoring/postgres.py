"""What `hive status` and `hive doctor` report about Postgres."""

from __future__ import annotations

from hive.errors import ConfigError
from hive.node.node import Node
from hive.node.views import View
from hive.store.postgres.progress import is_attached


def status(node: Node) -> View | None:
    """How far the database has followed the store; None if the node has none."""
    if (follower := node.postgres) is None:
        return None
    return {
        "last_row": node.store.last_row(),
        "copied_row": follower.row,
        "indexed_row": node.indexer.followed_row if follower.searches else None,
        "erasures_pending": follower.unscrubbed_count,
        "error": str(follower.failure or ""),
    }


def findings(node: Node) -> list[View]:
    """A warning while the database cannot be used."""
    failure = node.postgres.failure if node.postgres else None
    if node.postgres is None and is_attached(node.store):
        failure = ConfigError(
            "this node copied its memories to Postgres, but postgres_url is no longer set",
            hint="set it again, or drop the database and run `hive postgres detach`",
        )
    if failure is None:
        return []
    return [
        {
            "code": "postgres_failed",
            "step": 13,
            "severity": "warning",
            "cause": "Postgres is not receiving this node's writes and erasures.",
            "remedy": f"{failure.hint[:1].upper()}{failure.hint[1:]}.",
            "detail": str(failure),
        }
    ]
