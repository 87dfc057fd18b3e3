"""Marks listed versions that are no longer the value of their coordinated key.

One organisation cannot supersede another's memory, so only the orderer knows that a key moved on.
The version stays listed, because its author must still be able to find and forget it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.results import Memory
from hive.api.coordination.ordered_keys import OrderedKeys
from hive.api.coordination.requests import is_coordinated
from hive.errors import QuorumNotMet, StateError, StoreError
from hive.memory.reissue import origins_of
from hive.protocol.coordination.messages import Verb

WAIT_S_MAX: Final = 2
"""A listing must also work on a node that is cut off."""


async def mark_replaced(call: Call, memories: Sequence[Memory]) -> None:
    """Sets their `state` to superseded, or warns if the orderer does not answer in time."""
    by_namespace: dict[str, list[Memory]] = {}
    for each in memories:
        is_keyed = "key" in each and each.get("state") == "current"
        if is_keyed and is_coordinated(call, each["namespace"]):
            by_namespace.setdefault(each["namespace"], []).append(each)
    if not by_namespace:
        return
    with trio.move_on_after(WAIT_S_MAX):
        for namespace in list(by_namespace):
            with suppress(QuorumNotMet, StateError, StoreError):  # reported below
                await _mark(call, namespace, by_namespace[namespace])
                del by_namespace[namespace]
    if by_namespace:
        call.warnings.append(
            f"the orderer did not confirm the keys of {min(by_namespace)}, so a memory shown as "
            "current may have been replaced"
        )


async def _mark(call: Call, namespace: str, memories: Sequence[Memory]) -> None:
    stored = [(each, held) for each in memories if (held := call.get(bytes.fromhex(each["id"])))]
    if not stored:  # they are hits from other nodes
        return
    ordered, keys = OrderedKeys(call, namespace), [each["key"] for each, _ in stored]
    await ordered.read(Verb.READ, keys, overwritten=keys)
    for memory, held in stored:
        current = ordered.current[memory["key"]]
        if current and current.delta.id != held.delta.id:
            reason = f"the key is at version {current.delta.id.hex()[:12]}"
        elif not (current or origins_of(held.delta.header)):  # the table lacks moved keys
            reason = "the key no longer has this version"
        else:
            continue
        memory["state"], memory["state_reason"] = "superseded", reason
