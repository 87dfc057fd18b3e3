"""The event of a hook, in one form for all hosts."""

from __future__ import annotations

from typing import NamedTuple

from .hosts import INSTALLABLE


class Event(NamedTuple):
    """What a host tells a hook. A text that it leaves out is empty."""

    name: str
    prompt: str | None = None
    conversation: str = ""
    folder: str = ""
    transcript: str = ""
    has_lost_context: bool = False
    senders: frozenset[str] = frozenset(INSTALLABLE)
    """The hosts that may have sent it."""
    is_resuming: bool = False
    wants_memories: bool = True
    """False for a fork, which has its parent's memories, and for a prompt that no person wrote."""
