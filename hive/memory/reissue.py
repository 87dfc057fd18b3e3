"""Reissues a delta that a fork or a seal cut off, as a new draft with the same content (P17).

The reissued delta has a new id, so its signed header names the original. Its `parents` end in two
entries for each *origin*: the original's id, then a marker with the original's signed time and
author. Every holder can thus tell that the original was restored, apply a forget of the original to
the reissue, and count retention from the original's date.

There are entries for up to four originals. The marker is `hive/restored`, a zero byte, the signed
time in 6 bytes and the first 12 bytes of the author. For an origin in another namespace
(`hive.memory.relocation`), `ELSEWHERE` takes the author's place.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import (
    TARGET_COUNT_MAX,
    Body,
    ForgetBody,
    InvalidateBody,
    body_for,
    content_of,
    parse_body_untrusted,
)
from hive.memory.deltas.delta import PARENT_COUNT_MAX, Delta, Header, Kind
from hive.memory.deltas.expiry import (
    expires_at_ms,
    expiry_marker,
    markers_of,
    replaced_by,
    without_expiry,
    without_marker,
)
from hive.memory.deltas.joined import Joined
from hive.memory.deltas.run import Run
from hive.memory.deltas.version_hints import (
    hints_in,
    repeated_hint,
    with_hints,
    with_repeated_hint,
)
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, digest

ORIGIN_COUNT_MAX: Final = 4
"""A delta that is reissued more often than this names the first original and the latest ones."""
AUTHOR_PREFIX_BYTES: Final = 12
ELSEWHERE: Final = b"hive/moved\0\0"
_MARKER: Final = b"hive/restored\0"
_TIME_BYTES: Final = 6

CurrentId = Callable[[DeltaId], DeltaId]
"""Maps an id to that of its reissue, or to itself."""


class Origin(NamedTuple):
    """The original of a reissued delta. `author` is a prefix of its author's inception."""

    id: DeltaId
    signed_at_ms: int
    author: bytes


def origins_of(header: Header) -> tuple[Origin, ...]:
    """What a delta was restored from, oldest first; empty for an ordinary delta."""
    return origins_in(header.parents) if header.parents else ()


def original_id(delta: Delta) -> DeltaId:
    """The id of its first original, which every reissue names; or else its own."""
    origins = origins_of(delta.header)
    return origins[0].id if origins else delta.id


def former_ids(header: Header) -> list[DeltaId]:
    """The delta's own earlier ids. An absorbed one has the marker of the origin that follows it."""
    return list({each[1:]: each.id for each in origins_of(header)}.values())


def is_relocated(header: Header) -> bool:
    """Whether a delta was reissued from another namespace."""
    return any(origin.author == ELSEWHERE for origin in origins_of(header))


def is_copy_of(header: Header, id: bytes) -> bool:
    """Whether a delta names `id` as an origin in another namespace, and so does not replace it."""
    return any((origin.id, origin.author) == (id, ELSEWHERE) for origin in origins_of(header))


def origin_parents(origins: Sequence[Origin]) -> list[DeltaId]:
    """The parents that name these origins."""
    return [parent for origin in origins for parent in (origin.id, _marker(origin))]


def origins_in(parents: Sequence[bytes]) -> tuple[Origin, ...]:
    """`origins_of` for the parents of a draft."""
    found: list[Origin] = []
    while len(parents) >= 2 and len(found) < ORIGIN_COUNT_MAX and parents[-1].startswith(_MARKER):
        fields = parents[-1][len(_MARKER) :]
        at_ms = int.from_bytes(fields[:_TIME_BYTES])
        found.insert(0, Origin(DeltaId(parents[-2]), at_ms, fields[_TIME_BYTES:]))
        parents = parents[:-2]
    return tuple(found)


def has_reissues(run: Run) -> bool:
    """Whether a run may contain a reissued delta. It decodes no delta of a joined run."""
    if isinstance(run, Joined):
        return _MARKER in run.envelope
    return bool(origins_of(run.first))


def cited_parents(header: Header) -> tuple[bytes, ...]:
    """The parents that the author cited, without the entries that name origins or an expiry."""
    return without_marker(header.parents[: len(header.parents) - 2 * len(origins_of(header))])


def first_signed_ms(header: Header) -> int:
    """When the content was first signed. Retention counts from this time."""
    return min([hlc_wall_ms(header.hlc), *(each.signed_at_ms for each in origins_of(header))])


def reissue_draft(
    original: Delta, current_id: CurrentId = lambda id: id, absorbed: Sequence[DeltaId] = ()
) -> Draft:
    """The draft that reissues a cut-off delta in its namespace. Depends only on the arguments.

    Targets and parents are mapped by `current_id`. So write deltas in order of (hlc, id), and store
    a reissue before drafting any delta that refers to its original. A memory keeps its date as
    `created_at_ms`. The last parents are left out if the origins need their room. `absorbed` are
    further ids that should lead to the reissue. Raises `MalformedFrame` for an invalid body.
    """
    header = original.header
    own = Origin(original.id, hlc_wall_ms(header.hlc), header.author)
    origins = (*origins_of(header), *(own._replace(id=id) for id in absorbed), own)
    origins = (origins[0], *origins[1:][1 - ORIGIN_COUNT_MAX :])
    cited = [current_id(DeltaId(each)) for each in cited_parents(header)]
    named = [*markers_of(header), *origin_parents(origins)]
    parents = (*cited[: PARENT_COUNT_MAX - len(named)], *named)
    return Draft(Kind(header.kind), _body(original, current_id), parents)


def as_first_version(reissue: Draft, original: Header) -> Draft:
    """The reissue of an update as a new memory, which replaces no version."""
    content = content_of(reissue.body)
    assert content is not None
    body = body_for(replace(content, supersedes=None), digest("hive/new-salt", reissue.body.salt))
    ends_ms = expires_at_ms(original)
    expiry = [expiry_marker(ends_ms, 0)] if ends_ms else []
    others = without_expiry(reissue.parents[len(replaced_by(original)) :])
    return replace(reissue, kind=Kind.MEMORY, body=body, parents=(*expiry, *map(DeltaId, others)))


def references(original: Delta) -> Sequence[DeltaId]:
    """The ids that `reissue_draft` looks up. Raises `MalformedFrame`."""
    found: list[DeltaId] = []

    def note(id: DeltaId) -> DeltaId:
        found.append(id)
        return id

    reissue_draft(original, note)
    return found


def drop_target(id: DeltaId) -> DeltaId:
    """The forget target that erases only a cut-off delta, not its other versions or reissues."""
    return DeltaId(digest("hive/drop-cut-off", id))


def _marker(origin: Origin) -> DeltaId:
    at_ms = origin.signed_at_ms.to_bytes(_TIME_BYTES)
    return DeltaId(_MARKER + at_ms + origin.author[:AUTHOR_PREFIX_BYTES])


def _body(original: Delta, current_id: CurrentId) -> Body:
    body = parse_body_untrusted(original.header.kind, original.body)
    salt: bytes = digest("hive/restored-salt", body.salt)  # as secret as the original's
    if content := content_of(body):
        content = replace(
            content,
            created_at_ms=content.created_at_ms or first_signed_ms(original.header),
            supersedes=content.supersedes and current_id(content.supersedes),
        )
        if (hints := hints_in(body.salt)).first:
            salt = with_repeated_hint(with_hints(salt, hints), repeated_hint(body.salt))
        return body_for(content, salt)
    if isinstance(body, InvalidateBody):
        # 0 means the signed time.
        until_ms = body.valid_until_ms or first_signed_ms(original.header)
        target = current_id(DeltaId(body.target))
        return replace(body, salt=salt, target=target, valid_until_ms=until_ms)
    if isinstance(body, ForgetBody):
        both = dict.fromkeys([*body.targets, *(current_id(DeltaId(id)) for id in body.targets)])
        return replace(body, salt=salt, targets=tuple(both)[:TARGET_COUNT_MAX])
    return replace(body, salt=salt)
