"""Ingress step 13: the durability classes that a node offers."""

from __future__ import annotations


class LocalDurability:
    """The class `local`: this node's own synced write."""

    name = "local durability"

    def classes(self) -> tuple[str, ...]:
        """The durability classes on offer."""
        return ("local",)

    def is_met(self, namespace: str, receipts: int) -> bool:
        """Whether one durable copy exists."""
        return receipts >= 1


class ReplicatedDurability(LocalDurability):
    """Every class, for a driver that issues `AwaitDurable` before it acknowledges a write."""

    name = "signed storage receipts"

    def classes(self) -> tuple[str, ...]:
        return ("local", "quorum", "regions", "audit")
