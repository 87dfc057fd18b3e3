"""What a restore notes in the store."""

from __future__ import annotations

from typing import Final

RESTORED: Final = "restored"
"""Name of the meta value that a restored store carries; see `restored_mark`."""
