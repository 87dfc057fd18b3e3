"""Decides which deltas an as-of query may use, and whether its answer is final."""

from __future__ import annotations

from functools import partial
from typing import Final

from hive.api.calls.call import Call

ARCHIVE_HINT: Final = (
    "use a voter or an archive, or set `governance_archive = true` here and restart the node"
)


class PastView:
    """The part of the store that an as-of query may use."""

    def __init__(self, call: Call, prefix: str, as_of_ms: int | None) -> None:
        self._store = call.node.store
        self._look = partial(call.node.governance.past, prefix, as_of_ms or 0, call.may_read)
        self._row = self._store.last_row() if as_of_ms else 0
        self._past = self._look()
        self.hidden = self._past.hidden
        """Deltas that the query must treat as not yet written."""
        if self._past.needs_archive:
            call.warnings.append(
                "a final answer for that time needs an archive, because this node lacks that "
                f"part of the governance log: {ARCHIVE_HINT}"
            )

    @property
    def final(self) -> bool:
        """Read it after the query: a late delta that arrived meanwhile was not hidden from it."""
        if not self._past.final:
            return False
        return self._store.last_row() == self._row or self._look() == self._past


async def past(call: Call, prefix: str | None, as_of_ms: int | None) -> PastView:
    """Prepares an as-of query, and briefly waits for an idle log to close that time."""
    if as_of_ms:
        await call.node.governance.close_past(as_of_ms)
    return PastView(call, prefix or "", as_of_ms)
