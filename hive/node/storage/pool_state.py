"""Where a node keeps its state of a pool, and the state that it carries into one."""

from __future__ import annotations

from typing import Final

STATE_META: Final = "pool/state"
"""The node's inception, followed by a `PoolState`."""
MARKS_META: Final = "pool/marks/"
"""Followed by another node's peer id in hex."""
TABLE_FILE: Final = "pool.sqlite"
CURSOR_SECRET_META: Final = "cursor-secret"
"""The node's own secret. The founder of a pool shares it, for the cursors that it issued before."""
FORMER_SECRET_META: Final = "pool/cursor-secret"
"""The cursor secret of the pool that this node has left."""
