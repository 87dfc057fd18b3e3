"""Decides how one call uses the outbox."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.memory.durability import LOCAL
from hive.node.node import Node


class Use(NamedTuple):
    """Whether a call sees queued writes, and whether it may add to them."""

    is_visible: bool = False
    may_queue: bool = False
    shows_all: bool = False
    """The operator sees every agent's queued writes. A new version builds only on its author's."""
    is_asked: bool = False
    """The call itself chose the outbox, and not the node's setting."""

    @classmethod
    def of(
        cls, node: Node, arguments: dict[str, Any], *, is_write: bool, is_destructive: bool
    ) -> Use:
        """Takes `queue` out of the arguments. A call that asks for replicas is never queued."""
        queue = arguments.pop("queue", None)
        if not is_write:
            return cls(is_visible=True, shows_all=True)
        wants_replicas = arguments.get("durability", "") not in ("", LOCAL)
        if queue and wants_replicas:
            hint = "a queued write is on this node only: leave one of them out"
            raise ConfigError("`queue` and `durability` exclude each other", hint=hint)
        may_queue = (node.settings.outbox and not wants_replicas) if queue is None else queue
        may_queue = may_queue and not node.pool  # only this node would have the write
        is_forget = is_destructive and bool(node.outbox.entries)
        return cls(may_queue or is_forget, may_queue, is_forget, bool(queue))


UNUSED: Final = Use()
