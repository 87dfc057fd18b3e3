"""Converts what earlier releases stored in a home, so that other code reads one format.

This module is the only entry point; an import contract protects the steps. Every step:

- finds its work in the data. A home has no version number, so a restored backup and a rollback to
  the last release need no further care;
- makes the new form durable before it removes the old one, and can be repeated after a kill;
- changes no file of a read-only home. What a reader needs is converted in memory.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from hive.errors import HiveError
from hive.node.migrations import (
    step1_store_swap,
    step2_import_marks,
    step3_tokens,
    step4_idempotency_keys,
    step5_project_file,
    step6_project_doubles,
    step7_false_outcomes,
    step8_capture_marks,
    step9_default_namespaces,
)
from hive.node.postponed import Feature
from hive.store.import_log import Block, saved_blocks

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts


class _Step(NamedTuple):
    run: Callable[[NodeParts], Awaitable[None]]
    feature: Feature | None = None
    """What cannot be used before the step has run. If it is None, a failure ends the start."""
    waits_for_use: bool = False


_STEPS: Final = (
    _Step(step3_tokens.run, Feature.TOKENS),
    _Step(step4_idempotency_keys.run, Feature.IDEMPOTENCY_KEYS),
    _Step(step5_project_file.run, Feature.PROJECTS),
    _Step(step6_project_doubles.run, Feature.PROJECTS),
    _Step(step7_false_outcomes.run),
    _Step(step8_capture_marks.run, Feature.CAPTURES, waits_for_use=True),
    _Step(step9_default_namespaces.run),
)
"""In their order."""


def migrate_for_repair(home: Path) -> None:
    """Runs the step that only a repair may run, before it looks at the store."""
    step1_store_swap.run(home)


def migrate_files(home: Path) -> None:
    """Runs the steps that need no node. Call it before the store opens, and around a restore."""
    step2_import_marks.run(home)


async def migrate(node: NodeParts) -> None:
    """Runs the steps on an opened home, before it serves any call or peer."""
    for step in _STEPS:
        if step.feature is None:
            await step.run(node)
            continue
        node.postponed.add(step.feature, partial(step.run, node))
        try:
            if not step.waits_for_use:
                await node.postponed.finish(step.feature)
        except HiveError as error:
            node.log.write("error", "migration_failed", reason=str(error), hint=error.hint)


def saved_import_history(folder: Path) -> list[Block]:
    """The `saved_blocks` of a `--from` source of any release, which stays unchanged."""
    return saved_blocks(folder, partial(step2_import_marks.blocks_in, folder))
