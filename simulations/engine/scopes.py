"""The two kinds of write that a run measures separately."""

from __future__ import annotations

from typing import Final

PRIVATE: Final = "private"
"""A write to a namespace of the writer's own organisation."""
SHARED: Final = "shared"
SCOPES: Final = (PRIVATE, SHARED)
