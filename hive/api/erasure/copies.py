"""Extends forgets and certificates to the copies that a memory has in other namespaces."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.api.calls.call import Call
from hive.api.calls.drafts import require_forgettable
from hive.api.relocated import all_copies
from hive.errors import NotPermitted
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.log import Held
from hive.memory.reissue import is_relocated
from hive.memory.relocation import MOVED_WITHOUT_LINK, WITHDRAWN, HistoryCopy
from hive.node.erasure.withdrawals import forget_reasons
from hive.node.projects.copies import Copies
from hive.node.projects.planning import plan_history
from hive.node.projects.writer import RelocationWriter
from hive.wire.ids import DeltaId, RecordId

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


def has_former_copy(call: Call, held: Held) -> bool:
    """Whether its author's former organisation still has a copy.

    The caller is warned unless this node can prove the succession, and so forgets the copy next.
    """
    node = call.node
    copies = [old.delta for old in node.relocator.returns.replaced_by(held.delta.id)]
    stored = [delta for delta in copies if delta.body and call.may_read(delta.header.namespace)]
    for delta in stored[-1:]:
        author = node.trust.chain_of(RecordId(delta.header.leaf))
        if author and author.org in node.relocator.former_copies.proofs():
            continue
        name = author.org_name if author else "NAME"
        warning = (
            f"a copy stays from the membership of {name}, although hosts do not get it. "
            f"`hive org forget {name} {delta.id.hex()[:12]}` asks the team to erase it"
        )
        if warning not in call.warnings:
            call.warnings.append(warning)
    return bool(stored)


def takes_forgets(call: Call, namespace: str) -> bool:
    """False for a former member's shared namespace, unless `write_forget` queues them there."""
    return not call.node.access.exit_refusal(namespace) or call.node.relocator.covers(namespace)


async def write_forget(call: Call, namespace: str, draft: Draft) -> Sequence[DeltaId]:
    """`Call.write_checked`, but after an exit a forget in a project's shared namespace is queued.

    No log accepts it, but reads and a move honour the outbox. A withdrawal is still refused,
    because its purpose is to reach the partners.
    """
    node = call.node
    assert isinstance(draft.body, ForgetBody)
    waits_for_move = node.access.exit_refusal(namespace) and node.relocator.covers(namespace)
    if not waits_for_move or draft.body.reason.startswith(WITHDRAWN):
        return await call.write_checked(namespace, (draft,))
    call.require_key_on_node("sign this write")
    (queued,) = await node.outbox.add(call.chain, namespace, (draft,))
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


async def left_behind(call: Call, targets: Sequence[Held], *, by_content: bool) -> set[DeltaId]:
    """Those of a filter's matches that are only withdrawn, because the memory lives on elsewhere.

    A filter on content takes the whole memory if it has matched a copy of the current version.
    """
    matched = {held.delta.id for held in targets}
    withdrawn: set[DeltaId] = set()
    places: set[str] = set()
    lost_count = 0
    for copies in await all_copies(call, targets):
        memory = copies.memory
        ids = matched.intersection(copies.deltas)
        if by_content:
            is_matched = any(map(memory.is_current, ids))
        else:
            is_matched = any(head.id in ids for head in memory.heads)
            if copies.layout is None:  # this node cannot tell which copy is in use
                is_matched = all(id in ids for id in copies.deltas if memory.is_current(id))
        if memory.heads and not is_matched:
            withdrawn |= ids
            places.add(memory.namespace)
            sources = {copies.deltas[id].delta.header.namespace for id in ids}
            history = None if by_content else _uncopied_history(call, copies)
            saved = history.earlier if history else []  # a dry run has not written these
            lost_count += sum(version not in saved for version in memory.earlier_only_in(sources))
    if shown := sorted(filter(call.may_read, places)):
        call.warnings.append(
            f"these memories live on in {', '.join(shown[:3])}: forget them there, or by id, "
            "to erase them everywhere"
        )
    if lost_count:
        call.warnings.append(
            f"earlier versions that have no other copy are erased too ({lost_count:,})"
        )
    return withdrawn


async def without_uncopied(
    call: Call, matches: list[list[Held]], *, dry_run: bool
) -> list[list[Held]]:
    """A withdrawal leaves the memories whose private copy the node has yet to write.

    It first copies the earlier versions that a stop has left out. The caller holds `editing`.
    """
    relocator = call.node.relocator
    targets = [held for group in matches for held in group]
    matched = {held.delta.id for held in targets}
    waiting: set[bytes] = {held.delta.id for held in targets if relocator.awaits_copy(held)}
    if relocator.layouts and not dry_run:
        writer = RelocationWriter(call.node, relocator.finder())
        for copies in await all_copies(call, targets):
            lives_on = matched.isdisjoint(head.id for head in copies.memory.heads)
            history = _uncopied_history(call, copies) if lives_on else None
            layout = copies.layout
            if history and layout and not await writer.copy_history(copies, history, layout):
                waiting.update(copies.deltas)
    copied = [group for group in matches if waiting.isdisjoint(held.delta.id for held in group)]
    if count := len(matches) - len(copied):
        call.warnings.append(
            f"entries that have no private copy yet are not erased ({count:,}): "
            "repeat this later, or forget them by id"
        )
    return copied


def _uncopied_history(call: Call, copies: Copies) -> HistoryCopy | None:
    """None unless the memory's current version is in its project's private home."""
    layout = copies.layout
    is_at_home = layout and layout.root_of(copies.memory.namespace) == layout.home
    return plan_history(call.node, copies, layout) if is_at_home else None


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
