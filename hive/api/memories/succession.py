"""How one version of a memory follows another, for updates and upserts alike."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.api.call import Call
from hive.api.drafts import memory_draft
from hive.api.pacing import paced_map
from hive.errors import NotPermitted, StateError
from hive.graph.index import GraphIndex
from hive.graph.lineage import Lineage
from hive.memory.authoring import Draft
from hive.memory.authority import org_in
from hive.memory.bodies import Content
from hive.memory.delta import Kind
from hive.memory.expiry import expires_at_ms, replaced_by
from hive.memory.log import Held, State
from hive.memory.reissue import first_signed_ms, origins_of
from hive.node import views
from hive.policy.decisions import ALLOW, DENY
from hive.protocol.persistence.deadlines import VERSION_COUNT_MAX
from hive.protocol.ports import is_dropped
from hive.wire.ids import DeltaId


async def surviving_version(call: Call, expired: Held) -> Held | None:
    """A later version of one that has expired, so that the first id still names the memory."""
    store, header = call.node.store, expired.delta.header
    if header.kind not in (Kind.MEMORY, Kind.SUPERSEDE) or not is_dropped(store, expired):
        return None
    org = org_in(store.record, header.leaf)

    def find(index: GraphIndex) -> Held | None:
        lineage, reached = Lineage(index, store, [header.namespace]), {expired.delta.id}
        pending = [expired]
        while pending:
            for held in lineage.next_versions(pending.pop()):
                if held.delta.id in reached or org_in(store.record, held.delta.header.leaf) != org:
                    continue
                if held.state is State.LIVE and held.delta.body:
                    return held
                reached.add(held.delta.id)
                pending.append(held)
        return None

    return await call.node.graph.read(find)


def given_date_ms(call: Call, held: Held) -> int:
    """The creation date that an author gave; 0 if it was only carried over from a timestamp."""
    content = views.content_in(held.delta)
    date_ms = content.created_at_ms if content else 0
    if origins_of(held.delta.header) and first_signed_ms(held.delta.header) == date_ms:
        return 0
    while content and content.supersedes and content.created_at_ms == date_ms != 0:
        if (earlier := call.get(content.supersedes)) is None:
            break
        if first_signed_ms(earlier.delta.header) == date_ms:
            return 0
        content = views.content_in(earlier.delta)
    return date_ms


async def next_version(
    call: Call,
    versions: Sequence[DeltaId],
    current: Held,
    new: Content,
    parents: Sequence[DeltaId] = (),
) -> Draft | None:
    """None if nothing changes. A version with the same text keeps the date, unless it has one."""
    old = views.content_in(current.delta)
    assert old is not None
    written_ms = current.delta.header.hlc >> 16
    old = replace(old, supersedes=None, created_at_ms=old.created_at_ms or written_ms)
    if new.text == old.text and not new.created_at_ms:
        new = replace(new, created_at_ms=old.created_at_ms)
    if new == old:
        return None
    concurrent = await _expiring_with(call, versions, current, new.expires_at_ms)
    return memory_draft(replace(new, supersedes=current.delta.id), parents, concurrent)


def require_expirable(call: Call, namespace: str) -> None:
    """An expiry is a forget in advance, so a policy that restricts forgets refuses it."""
    if not call.node.access.policies.of(namespace):
        return
    write, forget = (
        call.node.access.decide_write(
            call.chain, kind, namespace, call.node.own.region, call.now_ms
        )
        for kind in (Kind.MEMORY, Kind.FORGET)
    )
    if forget.effect != ALLOW and write.effect != DENY:  # a denied write reports its own reason
        raise NotPermitted(
            f"a memory in {namespace} cannot have an expiry: {forget.reason}",
            hint="leave the expiry out; `valid_until` ends a memory without erasing it",
        )


async def _expiring_with(
    call: Call, versions: Sequence[DeltaId], current: Held, at_ms: int
) -> list[DeltaId]:
    """An expiry erases the earlier versions too. Returns those that no later version replaces."""
    if not at_ms:
        return []
    held = list(filter(None, await paced_map(call.get, versions)))
    outliving = [each for each in held if not 0 < expires_at_ms(each.delta.header) <= at_ms]
    if len(outliving) > VERSION_COUNT_MAX:
        raise StateError(
            f"this expiry would erase {len(outliving)} versions; the limit is {VERSION_COUNT_MAX}",
            hint="forget the memory, then store it again with the expiry",
        )
    for each in {each.delta.header.author: each for each in outliving}.values():
        header = each.delta.header
        if not call.node.retention.may_expire(call.chain, header, call.now_ms):
            raise NotPermitted(
                f"this expiry would erase version {each.delta.id.hex()[:12]}, "
                "which this agent may not forget",
                hint="it needs `forget_own`, or `forget_any` for another agent's version, and a "
                "policy that allows forgets without approval; or leave the expiry out",
            )
    replaced = {id for each in held for id in replaced_by(each.delta.header)} | {current.delta.id}
    return [each.delta.id for each in outliving if each.delta.id not in replaced]
