"""Operations that forget memories, by id or by filter. Both erase every version."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Final

from hive.api.arguments import DryRun, Id
from hive.api.call import Call
from hive.api.drafts import forgetting, require_forgettable
from hive.api.log import entry
from hive.api.operation import operation
from hive.api.pacing import paced_map
from hive.api.results import Forgotten, Written
from hive.memory.log import Held
from hive.trust.capability import FORGET_ANY, FORGET_OWN

SCAN_COUNT: Final = 512

Reason = Annotated[str, "Why. It is kept permanently, so do not repeat the content."]


@operation(agents=True, destructive=True, tool="memory_delete", needs=FORGET_OWN | FORGET_ANY)
async def forget(
    call: Call, ids: Sequence[Id], reason: Reason = "", dry_run: DryRun = False
) -> Forgotten:
    """Erase memories by id, with all their versions, on every node. It cannot be undone."""
    named = await paced_map(call.find, dict.fromkeys(ids))
    async with call.shared.editing:
        targets = [each for held in named for each in await _forgettable_versions(call, held)]
        return await _erase(call, targets, reason, dry_run)


async def _forgettable_versions(call: Call, held: Held) -> list[Held]:
    """Raises `NotPermitted` unless the agent may forget all of them."""
    versions = [held]
    for each in versions:
        require_forgettable(call.core, call.agent, call.chain.leaf, each)
    return versions


async def _erase(call: Call, found: Iterable[Held], reason: str, dry_run: bool) -> Forgotten:
    targets = list({held.delta.id: held for held in found}.values())
    drafts = forgetting(targets, reason)
    entries = await paced_map(lambda held: entry(call, held), targets)
    made: list[Written] = []
    if not dry_run:
        for namespace, draft in drafts:
            made += map(call.written, await call.write(namespace, (draft,)))
        for each in entries:
            each["state"] = "forgotten"
    return {"dry_run": dry_run, "targets": entries, "forgets": made}
