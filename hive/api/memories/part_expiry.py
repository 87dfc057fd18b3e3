"""Passes the expiry of a split item's head on to its parts, which are memories of their own."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.api.calls.call import Call
from hive.api.memories.succession import next_version
from hive.errors import HiveError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.parts import listed_parts
from hive.node.erasure.split_items import is_part, item_of
from hive.node.presentation import views
from hive.wire.ids import DeltaId


async def expire_parts(call: Call, written: Sequence[DeltaId], *, extends: bool = False) -> None:
    """Makes no part outlive these new versions. Hold the editing lock.

    With `extends`, the parts of a version's own text also last as long as it does.
    """
    heads = [x for x in map(call.require_stored, written) if not is_part(x.delta)]
    pieces = await call.memories.pieces_of(heads)
    for head in heads if pieces else ():
        item, content = item_of(call.node, head.delta), views.content_in(head.delta)
        if item is None or content is None:
            continue
        try:
            parts = (each for each in pieces.get(item, ()) if is_part(each.delta))
            drafts = [await _following(call, content, each, extends) for each in parts]
            if any(drafts):
                call.require_key_on_node("change the expiry of an item's parts")
                await call.write(item.namespace, list(filter(None, drafts)))
        except HiveError as error:  # the head is written, so the call must not fail
            call.warnings.append(f"the other parts of this item keep their expiry: {error}")


async def _following(call: Call, head: Content, part: Held, extends: bool) -> Draft | None:
    old = views.content_in(part.delta)
    assert old is not None
    prefix, count = listed_parts(parse_metadata(head.metadata))
    is_listed = count and (old.key or "").startswith(prefix)
    outlives = head.expires_at_ms and not 0 < old.expires_at_ms <= head.expires_at_ms
    if not (outlives or (extends and is_listed)):
        return None
    life = await call.memories.life_of(part)
    if life.current is None or life.current.id != part.delta.id:
        return None
    new = replace(old, supersedes=None, expires_at_ms=head.expires_at_ms)
    return await next_version(call, life, part, new)
