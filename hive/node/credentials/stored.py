"""The names under which the store keeps state about credentials."""

from __future__ import annotations

from typing import Final

RULES_META: Final = "workload-rules"

REVERTED_META: Final = "reverted"
"""The time in ms before which credentials are in doubt, in 8 bytes; 0 if none is."""
