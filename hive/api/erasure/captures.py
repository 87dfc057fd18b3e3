"""Applies a subject request to the errors of captures, whose paths can name a person."""

from __future__ import annotations

import trio

from hive.memory.erasure.terms import Term
from hive.memory.projects import CONVERSATIONS
from hive.node.captures.capture_failures import erase_matching, failures_matching
from hive.node.inventory.items import ErasedNames
from hive.node.node import Node
from hive.trust.capability import covers_namespace


async def erase_capture_errors(node: Node, term: Term, prefix: str, dry_run: bool) -> ErasedNames:
    """An error names no project, so `prefix` must cover all conversations."""
    if not covers_namespace(prefix, f"{node.settings.namespace}/{CONVERSATIONS}"):
        return ErasedNames()
    try:
        count = len(failures_matching(node.home.path, term.is_in))
        if not dry_run:
            await trio.to_thread.run_sync(erase_matching, node.home.path, term.is_in)
    except OSError as error:
        return ErasedNames((f"the errors of captures may still have the term: {error}",))
    warning = f"the erasure gives up the failed captures that have the term ({count})"
    return ErasedNames((warning,) if count else ())
