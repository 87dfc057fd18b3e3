"""Carries the import history along, so that importing again neither duplicates nor revives."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from hive.importers.earlier import rename_destinations, share_renames
from hive.importers.local_history import local_histories
from hive.moving.plan import Plan
from hive.node.node import Node
from hive.store.import_log import ImportLog


def rename_import_history(old: Node, plan: Plan, agents: Mapping[str, str]) -> None:
    """Continues the old home's history under the new names. `agents` maps their inceptions."""
    histories = local_histories(ImportLog(old.home.path))
    heads = (head for name in old.store.namespaces() for head in old.store.heads(name))
    logs = ((head.namespace, head.author.hex()) for head in heads)
    renamed = rename_destinations(old.home.path, histories, logs, plan.namespace, agents)
    for history in histories:
        history.keep_erasures(old.store)
        moved = history.copy_to(plan.namespace(history.namespace))
        share_renames(moved, history.namespace, renamed)


def copy_import_history(old: Node, new: Path, plan: Plan) -> None:
    """Adds what `rename_import_history` has continued to the history of another home."""
    wanted = set(map(plan.namespace, old.store.namespaces()))
    log = ImportLog(new)
    known = {block for block, _ in log.read()}
    blocks = (block for block, _ in ImportLog(old.home.path).read() if block.namespace in wanted)
    if missing := [block for block in blocks if block not in known]:
        log.append(missing)
