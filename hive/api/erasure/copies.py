"""Extends forgets and certificates to the copies that a memory has in other namespaces."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.api import projects
from hive.api.calls.call import Call
from hive.api.calls.drafts import require_forgettable
from hive.api.outbox.erasure import queue_forget
from hive.api.projects.erasure import all_copies, has_former_copy
from hive.errors import NotPermitted
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.log import Held
from hive.memory.reissue import is_relocated
from hive.memory.relocation import MOVED_WITHOUT_LINK, WITHDRAWN
from hive.node.erasure.withdrawals import forget_reasons
from hive.wire.ids import DeltaId

COPY_MAY_EXIST: Final = "copy_may_exist"
"""The issuing node's answer, in a certificate, for an entry with a copy that no forget reaches."""


async def with_copies(call: Call, targets: Sequence[Held]) -> list[Held]:
    """Adds what the caller can forget of the memories' other namespaces.

    The node erases the remaining copies by itself. Raises `NotPermitted` for a version that is no
    copy, because that would survive.
    """
    found = {held.delta.id: held for held in targets}
    for copies in await all_copies(call, targets):
        for held in copies.deltas.values():
            namespace = held.delta.header.namespace
            if held.delta.body and call.may_read(namespace) and _may_forget(call, held):
                found.setdefault(held.delta.id, held)
    for held in found.values():
        has_former_copy(call, held)
    return list(found.values())


def takes_forgets(call: Call, namespace: str) -> bool:
    """False for a former member's shared namespace, unless `write_forget` queues them there."""
    return not call.node.access.exit_refusal(namespace) or projects.has_copies(call, namespace)


async def write_forget(call: Call, namespace: str, draft: Draft) -> Sequence[DeltaId]:
    """`Call.write_checked`, but after an exit a forget in a project's shared namespace is queued.

    No log accepts it, but reads and a move honour the outbox. A withdrawal is still refused,
    because its purpose is to reach the partners.
    """
    node = call.node
    assert isinstance(draft.body, ForgetBody)
    waits_for_move = node.access.exit_refusal(namespace) and projects.has_copies(call, namespace)
    if not waits_for_move or draft.body.reason.startswith(WITHDRAWN):
        return await call.write_checked(namespace, (draft,))
    call.require_key_on_node("sign this write")
    queued = await queue_forget(node, call.chain, namespace, draft)
    call.queued[queued.id] = queued
    return (queued.id,)


def _may_forget(call: Call, held: Held) -> bool:
    try:
        require_forgettable(call.node, call.agent, call.chain.leaf, held)
    except NotPermitted:
        if not is_relocated(held.delta.header):
            raise
        return False
    return True


def was_copied_without_link(call: Call, held: Held) -> bool:
    """Whether this original was erased after an unlinked copy. If so, the caller is warned."""
    if MOVED_WITHOUT_LINK not in forget_reasons(call.node.store, held):
        return False
    warning = (
        f"a copy of {held.delta.id.hex()[:12]} may exist, also at your partners: hive "
        "copied it under a new id when its project was shared. Find the copy with `hive search`, "
        "and forget that id"
    )
    if warning not in call.warnings:
        call.warnings.append(warning)
    return True
