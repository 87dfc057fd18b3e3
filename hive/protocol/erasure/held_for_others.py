"""What a node must erase after its organisation has left the federation or was expelled."""

from __future__ import annotations

from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import Head
from hive.protocol.core import Core
from hive.trust.identity.departures import Departure, departures
from hive.wire.ids import RecordId


def own_departure(core: Core) -> Departure | None:
    """The exit of this node's organisation, if the trust state proves one."""
    if not core.trust.revocation_index or not core.trust.is_signer_revoked(core.own.record):
        return None
    return departures(core.trust).get(core.own.org)


def is_held_for_others(core: Core, entry: Head | Header) -> bool:
    """Whether a log or a delta must be erased because this node's organisation has departed."""
    return own_departure(core) is not None and _is_foreign(core, entry)


def logs_held_for_others(core: Core, namespace: str) -> list[Head]:
    """The logs of a namespace for which `is_held_for_others` is true."""
    if own_departure(core) is None:
        return []
    return [head for head in core.reader.heads(namespace) if _is_foreign(core, head)]


def _is_foreign(core: Core, entry: Head | Header) -> bool:
    """If damage hides who wrote it, it is kept: it may be this organisation's only copy."""
    if core.access.holders.owners(entry.namespace) == (core.own.org,):
        return False
    if isinstance(entry, Head):
        held = core.reader.delta(entry.delta)
        if held is None:
            writer = core.trust.node_chain(entry.writer)
            return writer is not None and writer.org != core.own.org
        entry = held.delta.header
    return core.trust.org_of(RecordId(entry.leaf)) not in (None, core.own.org)
