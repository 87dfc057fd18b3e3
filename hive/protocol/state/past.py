"""What the governance log says about an as-of query."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.wire.ids import DeltaId


@dataclass(frozen=True, slots=True)
class Past:
    """How to answer as of one time. `final` means that nothing will be added to that answer."""

    final: bool = False
    hidden: frozenset[DeltaId] = frozenset()
    """Deltas stamped at or before that time that must be treated as not yet written."""
    needs_archive: bool = False
    """The time is closed, but its anchors are in a part of the log that this node lacks."""
