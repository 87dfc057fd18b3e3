"""Finds what the operator may erase in a namespace whose last owner has left.

No agent has a right there, and a holder's agents may not even read it. So the operator of the
holder's node decides, and the lookup skips the read check.
"""

from __future__ import annotations

from hive.api.calls.arguments import digits_of
from hive.api.calls.call import PREFIX_MATCH_COUNT_MAX, Call
from hive.errors import NotPermitted, StateError
from hive.memory.deltas.delta import PERMANENT_KINDS
from hive.memory.deltas.log import Held
from hive.node.erasure.remains import remains_of, versions_of
from hive.protocol.erasure.receipts import erasable


async def ownerless_versions(call: Call, id: str) -> list[Held]:
    """All versions and parts of the memory that an id names; none if its namespace has an owner."""
    node, digits = call.node, digits_of(id)
    if not node.trust.revocation_index:  # an owner leaves by a revocation; see `departures`
        return []
    octets = bytes.fromhex(digits[: len(digits) // 2 * 2])
    ids = {
        *node.store.ids_with_prefix(octets, PREFIX_MATCH_COUNT_MAX),
        *node.store.cut_off_ids(octets, PREFIX_MATCH_COUNT_MAX),
    }
    stored = [held for x in ids if x.hex().startswith(digits) and (held := erasable(node.store, x))]
    found = [
        held
        for held in stored
        if held.delta.header.kind not in PERMANENT_KINDS
        if node.kinds.abandoned.is_ownerless(held.delta.header.namespace)
    ]
    if not found:
        return []
    named, name = found[0], found[0].delta.header.namespace
    if call.acts_as_agent:
        if not call.may_read(name):
            return []
        raise NotPermitted(
            f"no agent may forget in {name}, because its last owner has left",
            hint=f"the node's operator can erase it: `hive forget {digits}`, without --agent",
        )
    if len(stored) > 1:
        raise StateError(f"{len(stored)} entries have the id {digits}", hint="give more digits")
    versions = await remains_of(node, await versions_of(node, [named.delta.id]))
    return list({held.delta.id: held for held in (*versions, named)}.values())
