"""Release 0.14 derived an agent's default namespace on each call. This step stores it.

A call stores it too, so an agent that this step has missed keeps the default of its next call.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import trio

from hive.batches import batched
from hive.errors import StoreError
from hive.node.identity.agent_table import AgentFilter

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts

_NOTE: Final = "default-namespaces"
"""Set once the agent table has been read, because that may be long."""
_COMMIT_COUNT: Final = 1_000


async def run(node: NodeParts) -> None:
    if node.store.is_read_only:
        return
    try:
        await _record(node, list(node.agents.with_key_files()))
        table = node.agents.table
        if table.page(AgentFilter(), 1) and not table.note(_NOTE):
            await _record(node, table.inceptions())
            await table.set_note(_NOTE, b"1")
    except StoreError as error:  # a node with a full disk or a damaged table must still start
        node.log.write("error", "migration_failed", reason=str(error), hint=error.hint)


async def _record(node: NodeParts, agents: list[bytes]) -> None:
    for batch in batched(agents, _COMMIT_COUNT):
        found = filter(None, map(node.agent_directory.records_of, batch))
        records = (signed[-1].record for signed in found)
        rights = [(record.inception, record.capabilities) for record in records]
        await node.kinds.default_namespaces.record(rights, node.settings.namespace)
        await trio.lowlevel.checkpoint()
