"""Runs the erasers that the inventory declares for items that have names but no memory's text."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from hive.api.erasure.captures import erase_capture_errors
from hive.api.projects.subjects import erase_unused_projects
from hive.memory.erasure.terms import Term
from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.items import ErasedNames
from hive.node.node import Node

ERASERS: Final[dict[str, Callable[[Node, Term, str, bool], Awaitable[ErasedNames]]]] = {
    "projects": erase_unused_projects,
    "capture_errors": erase_capture_errors,
}


async def erase_names(node: Node, term: Term, prefix: str, *, dry_run: bool) -> ErasedNames:
    erasers = (ERASERS[item.name_eraser] for item in INVENTORY if item.name_eraser)
    results = [await erase(node, term, prefix, dry_run) for erase in erasers]
    return ErasedNames(
        tuple(warning for result in results for warning in result.warnings),
        any(result.needs_pass for result in results),
    )
