"""How chat messages are told from knowledge."""

from __future__ import annotations

from typing import Final

from hive.memory.projects import CONVERSATIONS

MESSAGE_KIND: Final = "message"
"""The `kind` of a captured or imported chat message."""


def is_conversations(namespace: str) -> bool:
    """Whether the namespace has the form of `Project.conversations`."""
    return CONVERSATIONS in namespace.split("/")[1:][-2:]
