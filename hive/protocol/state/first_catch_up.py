"""The stored state of a node's first catch-up."""

from __future__ import annotations

from typing import Final

FIRST_CATCH_UP_META: Final = "first-catch-up"
PENDING: Final = b"pending"
DONE: Final = b"done"
AFTER_RESTORE: Final = b"restored"
"""The pending state of a restored node."""
