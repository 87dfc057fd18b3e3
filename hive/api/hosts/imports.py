"""Lets an import that names a project's shared namespace share files that were private."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, TypedDict

from hive.api.calls.arguments import VERSION_ID_COUNT_MAX
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.hosts.preview import name_credentials
from hive.memory.life_cycle import VERSION_KINDS
from hive.node.projects.private_imports import ImportedMemories, imported_by_default, is_private


class SharedImports(TypedDict):
    """What was private among some sources."""

    private: Annotated[
        dict[str, bool],
        "Each source that is private, and whether the import that began it recorded that.",
    ]
    count: Annotated[int, "The memories that the call shared."]


@operation(cost=Cost.NAMESPACE)
async def import_share(
    call: Call,
    namespace: Annotated[str, "Where a project is shared."],
    sources: Annotated[Sequence[str], Range(0, VERSION_ID_COUNT_MAX), "Ids in the import history."],
    dry_run: bool = False,
) -> SharedImports:
    """Share the memories of sources that were imported into a project without a namespace."""
    node = call.node
    relocator = node.relocator
    name = call.namespace(namespace)
    result = SharedImports(private={}, count=0)
    await relocator.follow_bindings()
    for layout in relocator.layouts:
        if layout.is_private or layout.home != name:
            continue
        imported = await imported_by_default(node, layout)
        wanted = {id: imported[id] for id in sources if id in imported}
        finder = relocator.finder([layout])
        for id, source in wanted.items():
            if await is_private(finder, layout, source):
                result["private"][id] = source.is_recorded
        if wanted and not dry_run:
            plan = await relocator.share_imports(layout, ImportedMemories(node, wanted.values()))
            result["count"] += sum(held.delta.header.kind in VERSION_KINDS for held in plan.entries)
            name_credentials(call, plan)
            call.warnings += [
                f"Not shared: {what} ({count:,})." for what, count in plan.staying.items()
            ]
    if result["count"]:
        await relocator.catch_up(retries_now=True)
        if relocator.failure:
            call.warnings.append(
                f"Some memories are not in {name} yet: {relocator.failure}. The node keeps trying."
            )
    return result
