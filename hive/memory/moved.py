"""Reissues a delta in another federation, and rebuilds the original's body from the reissue.

Unlike other reissued deltas, this one keeps the original's salt. The two bodies then differ only in
ids and in a date that was implicit. So the original's signature can be verified from its header and
the reissue. No second text is kept, and erasing the reissue erases the original too.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from enum import Enum
from itertools import product
from typing import Final

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import (
    Body,
    InvalidateBody,
    LinkBody,
    LinkBodyV2,
    body_for,
    content_of,
    parse_body_untrusted,
)
from hive.memory.deltas.delta import Delta, Header, Kind, commitment_of
from hive.memory.reissue import CurrentId, reissue_draft
from hive.wire.ids import DeltaId, digest

FormerIds = Callable[[DeltaId], Sequence[DeltaId]]
"""Maps the id of a reissued delta to the ids that it replaces."""
_ID: Final = re.compile("[0-9a-f]{64}")
FORGOTTEN_BEFORE_MOVE: Final = "forgotten before a move"
"""The reason of the forgets in which a move names what it left out."""


class Tombstone(Enum):
    """The kinds of fact that a move records as the target of a forget, which erases nothing."""

    ENDED_ENTRY = "hive/moved/ended"
    RETIRED_PREFIX = "hive/moved/retired"
    MOVED_NODE = "hive/moved/node"

    def of(self, name: bytes) -> DeltaId:
        """`name` is an id, a prefix or an inception of the old federation."""
        return DeltaId(digest(self.value, name))


def moved_draft(original: Delta, new_id: CurrentId, expired: Sequence[DeltaId] = ()) -> Draft:
    """The draft that reissues `original`. `new_id` maps an id without a reissue to itself.

    A version whose predecessor was not reissued becomes the first version. `expired` are earlier
    versions without a reissue, whose ids should lead to this one. Raises `MalformedFrame`.
    """
    draft = reissue_draft(original, new_id, expired)
    old = parse_body_untrusted(original.header.kind, original.body)
    body = with_new_ends(replace(draft.body, salt=old.salt), new_id)
    before, after = content_of(old), content_of(body)
    if before and after and before.supersedes and before.supersedes == after.supersedes:
        first = body_for(replace(after, supersedes=None), old.salt)
        return Draft(Kind.MEMORY, first, draft.parents[1:])
    return replace(draft, body=body)


def with_new_ends(body: Body, new_id: CurrentId) -> Body:
    """Maps the ends of a link that are ids. Any other body is returned as it is."""

    def new_name(end: str) -> str:
        id = _id_in(end)
        return new_id(id).hex() if id else end

    if isinstance(body, LinkBody | LinkBodyV2):
        return replace(body, subject=new_name(body.subject), object=new_name(body.object))
    return body


def original_body(original: Header, reissued: Body, former_ids: FormerIds) -> bytes:
    """The body that `original` commits to; empty if `reissued` was not made from it."""
    candidates = (each.to_body() for each in _candidates(original, reissued, former_ids))
    return next((each for each in candidates if commitment_of(each) == original.commitment), b"")


def _candidates(original: Header, reissued: Body, former_ids: FormerIds) -> Iterator[Body]:
    def names(end: str) -> list[str]:
        id = _id_in(end)
        return [end, *(each.hex() for each in (former_ids(id) if id else ()))]

    if content := content_of(reissued):
        replaced = original.parents[:1] if original.kind == Kind.SUPERSEDE else ()
        content = replace(content, supersedes=DeltaId(replaced[0]) if replaced else None)
        for date_ms in (0, content.created_at_ms):
            yield body_for(replace(content, created_at_ms=date_ms), reissued.salt)
    elif isinstance(reissued, LinkBody | LinkBodyV2):
        for subject, object in product(names(reissued.subject), names(reissued.object)):
            yield replace(reissued, subject=subject, object=object)
    elif isinstance(reissued, InvalidateBody):
        for target, until_ms in product(names(reissued.target.hex()), (0, reissued.valid_until_ms)):
            yield replace(reissued, target=bytes.fromhex(target), valid_until_ms=until_ms)
    else:
        yield reissued


def _id_in(name: str) -> DeltaId | None:
    return DeltaId(bytes.fromhex(name)) if _ID.fullmatch(name) else None
