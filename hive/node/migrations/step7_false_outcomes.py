"""Release 0.5 served a damaged coordination table as empty, and saved that its values had ended.

This step must run before the node is online, where a new orderer replaces the damaged pages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hive.node.coordination.lost_tables import is_damaged
from hive.node.coordination.outcomes import Outcome
from hive.protocol.coordination.table import stored_pages, unpack

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts


async def run(node: NodeParts) -> None:
    if node.store.is_read_only:
        return
    policies = node.access.policies
    for prefix in policies.prefixes:
        if policies.of(prefix).coordination and is_damaged(node, prefix):
            pages = stored_pages(node.store, prefix).values()
            values = (entry.value for page in pages for entry in unpack(page))
            node.key_outcomes.update(prefix, dict.fromkeys(values, Outcome.NONE))
