"""How one version of a memory follows another, for updates and upserts alike."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from hive.api.calls.call import Call
from hive.api.calls.drafts import memory_draft, require_authority
from hive.api.lookup import current_in
from hive.errors import NotPermitted, StateError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import Content, content_of
from hive.memory.deltas.delta import PARENT_COUNT_MAX, Kind
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.deltas.version_hints import hints_in, with_hints, with_repeated_hint
from hive.memory.life_cycle import Life, Version
from hive.node.erasure.split_items import parts_prefix_of
from hive.node.presentation import views
from hive.protocol.erasure.deadlines import VERSION_COUNT_MAX
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId

_MARKER_COUNT_MAX: Final = 4
"""The parents that an expiry and a task take."""


def given_date_ms(life: Life, current: Held) -> int:
    """The creation date that an author gave; 0 if it was only carried over from a timestamp."""
    assert life.current is not None
    content = views.content_in(current.delta)
    date_ms, source = content.created_at_ms if content else 0, life.get(life.current.text_id)
    carried = [x for x in (life.current, source) if x and (x.origins or x is not life.current)]
    return 0 if any(each.signed_ms == date_ms for each in carried) else date_ms


def first_created_ms(current: Held, field: str) -> int:
    """The time that an earlier put has kept in this metadata field, or else the version's date."""
    old = _dated(current)
    kept = parse_metadata(old.metadata).get(field)
    return kept if type(kept) is int else old.created_at_ms


def is_unchanged(life: Life, current: Held, new: Content) -> bool:
    """Whether writing `new` would only repeat a version that nothing has replaced."""
    assert life.current is not None
    old = _dated(current)
    return _following(old, new) == old and not life.cut_off_successor(life.current)


async def next_version(
    call: Call, life: Life, current: Held, new: Content, parents: Sequence[DeltaId] = ()
) -> Draft | None:
    """The draft that replaces the current version; None if nothing changes."""
    assert life.current is not None
    if is_unchanged(life, current, new):
        return None
    return await successor(call, life, current, new, parents)


async def next_ordered_version(
    call: Call, life: Life, current: Held, new: Content, parents: Sequence[DeltaId] = ()
) -> Draft | None:
    """Like `next_version`, where an orderer says which version is current.

    That can be another organisation's, so the draft replaces this organisation's latest version.
    """
    own = current_in(call, life)
    if own is None:
        return memory_draft(new, parents)
    if own.delta.id == current.delta.id:
        return await next_version(call, life, own, new, parents)
    is_new_text = new.text != _dated(current).text
    return await successor(call, life, own, new, parents, is_new_text=is_new_text)


async def renewal(call: Call, life: Life, head: Version) -> Draft | None:
    """The draft that makes a head the latest version, unchanged; None if it was just erased."""
    life = life.at_head(head)
    if (held := current_in(call, life)) is None:
        return None
    require_authority(call.node, call.chain.leaf, held, "update")
    return await successor(call, life, held, _dated(held), ())


def conflicts_of(life: Life, current: Held) -> list[DeltaId]:
    """The concurrent versions that the writer of the current one did not know, oldest first."""
    others = [each.id for each in life.unreplaced if each.id != current.delta.id]
    body = views.body_of(current.delta) if others else None
    return others[hints_in(body.salt).conflict_count :] if body else []


async def successor(
    call: Call,
    life: Life,
    current: Held,
    new: Content,
    parents: Sequence[DeltaId],
    *,
    is_new_text: bool = False,
) -> Draft:
    """The draft that replaces the current version, even with the same content.

    With `is_new_text`, an equal text inherits neither the date nor the invalidations.
    """
    assert life.current is not None
    old, others = _dated(current), []
    is_new_text = is_new_text or parts_prefix_of(new) != parts_prefix_of(old)
    hints = life.hints_after(life.current, keeps_text=new.text == old.text and not is_new_text)
    if new.expires_at_ms:
        await _require_may_erase(call, current, new.expires_at_ms)
        others = [x.id for x in life.to_name_in_expiry(new.expires_at_ms)]
        # The hints expire with the body, so the header names the first version too.
        first = [x.id for x in life.versions if x.id.startswith(hints.first) and not x.is_cut_off]
        if len(others) + len(parents) + 2 + _MARKER_COUNT_MAX <= PARENT_COUNT_MAX:
            others += [id for id in first if id not in (current.delta.id, *others)]
    known = [x for x in life.unreplaced if x.id not in (current.delta.id, *others)]
    hints = hints._replace(conflict_count=len(known))
    content = new if is_new_text else _following(old, new)
    draft = memory_draft(replace(content, supersedes=current.delta.id), parents, others)
    return replace(draft, body=replace(draft.body, salt=with_hints(draft.body.salt, hints)))


async def marked_as_update(call: Call, life: Life, draft: Draft) -> Draft:
    """Adds what a concurrent forget must know: that it is no put, and whose text it returns to.

    The head of a split item has only the start of its text, so it is not compared.
    """
    content = content_of(draft.body)
    assert content is not None
    hints = hints_in(draft.body.salt)
    salt = with_hints(draft.body.salt, hints._replace(is_update=content.key is not None))
    if hints.first and not (hints.text or parts_prefix_of(content)):
        earlier = await call.node.lives.first_with_text(life, content.text)
        salt = with_repeated_hint(salt, earlier.id) if earlier else salt
    return replace(draft, body=replace(draft.body, salt=salt))


def _following(old: Content, new: Content) -> Content:
    """A version with the same text keeps the date, unless it has one."""
    keeps_date = new.text == old.text and not new.created_at_ms
    return replace(new, created_at_ms=old.created_at_ms) if keeps_date else new


def _dated(current: Held) -> Content:
    old = views.content_in(current.delta)
    assert old is not None
    written_ms = hlc_wall_ms(current.delta.header.hlc)
    return replace(old, supersedes=None, created_at_ms=old.created_at_ms or written_ms)


async def _require_may_erase(call: Call, current: Held, at_ms: int) -> None:
    """An expiry erases the earlier versions too, so the agent must be allowed to forget them."""
    groups = await call.memories.outliving(current, at_ms)
    if (count := sum(size for size, _ in groups)) > VERSION_COUNT_MAX:
        raise StateError(
            f"this expiry would erase {count} versions; the limit is {VERSION_COUNT_MAX}",
            hint="forget the memory, then store it again with the expiry",
        )
    for each in filter(None, (call.get(id) for _, id in groups)):
        header = each.delta.header
        expires_first = 0 < expires_at_ms(header) <= at_ms
        if not (expires_first or call.node.retention.may_expire(call.chain, header, call.now_ms)):
            raise NotPermitted(
                f"this expiry would erase version {each.delta.id.hex()[:12]}, "
                "which this agent may not forget",
                hint="it needs `forget_own`, or `forget_any` for another agent's version, and a "
                "policy that allows forgets without approval; or leave the expiry out",
            )


def replaced_by(call: Call, id: DeltaId) -> DeltaId | None:
    """The version that a write of this call has replaced."""
    header = call.require_stored(id).delta.header
    return DeltaId(header.parents[0]) if header.kind == Kind.SUPERSEDE else None
