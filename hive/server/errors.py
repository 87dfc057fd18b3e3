"""What the HTTP and MCP servers share: the size limit and the handling of their own bugs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from hive.errors import HiveError

if TYPE_CHECKING:
    from hive.node.reporting.logs import Log

REQUEST_BYTES_MAX: Final = 4 * 2**20


def internal_error(log: Log, defect: Exception) -> HiveError:
    """Logs an unexpected exception and returns an error that reveals only its type."""
    name = type(defect).__name__
    log.write("error", "request_failed", reason=f"{name}: {defect}"[:200])
    return HiveError(f"internal error: {name}", hint="see the node's log")
