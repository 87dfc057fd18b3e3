"""Recognises the edits outside the logs that a forget by content must not destroy.

See `hive.memory.held_edits`. The index finds the late edits in logs. The peer itself erases cut-off
versions and the drafts that await approval, so it decides on those from their hints.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import content_of, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.forget_marks import covers_late_edits, is_ending
from hive.memory.deltas.version_hints import hints_in
from hive.memory.held_edits import held_copy_of
from hive.memory.reissue import drop_target, origins_in, origins_of
from hive.protocol.core import Core
from hive.wire.ids import DeltaId, RecordId


def is_forgotten_by_content(core: Core, id: DeltaId, like: Header) -> bool:
    """Whether a forget by content names the version, and no forget has ended its memory.

    `like` stands for the version's header if this node lacks that.
    """
    forgets = _forgets_of(core, id, like)
    return any(map(covers_late_edits, forgets)) and not any(map(is_ending, forgets))


def is_draft_to_hold(core: Core, draft: Draft) -> bool:
    """Whether the draft gives a new text to a version that a forget by content has erased.

    A reissue does not count, because its original is still in the outbox or cut off.
    """
    content = content_of(draft.body)
    if not (content and content.supersedes) or content.is_removal or origins_in(draft.parents):
        return False
    base = _stored(core, content.supersedes)
    is_new = not hints_in(draft.body.salt).text
    return is_new and base is not None and is_forgotten_by_content(core, base.id, base.header)


def held_copies_for(core: Core, erased: Sequence[Delta]) -> Iterator[Delta]:
    """The copies to store before these cut-off versions, oldest first, go with their bases."""
    replaced: set[bytes] = set()
    for edit in reversed(erased):
        replaced.update(edit.header.parents[:1])
        is_own = core.trust.org_of(RecordId(edit.header.leaf)) == core.own.org
        if is_own and edit.id not in replaced and _has_unseen_text(core, edit):
            copy = held_copy_of(edit)
            if not (core.reader.cut_off(copy.id) or core.reader.forgets_of(drop_target(copy.id))):
                yield copy


def _has_unseen_text(core: Core, edit: Delta) -> bool:
    """Whether a cut-off edit's text is newer than the version that a forget by content erased."""
    try:
        body = parse_body_untrusted(edit.header.kind, edit.body)
    except MalformedFrame:
        return False
    content = content_of(body)
    if content is None or content.is_removal:
        return False
    text_hint = hints_in(body.salt).text
    is_new = not text_hint
    version = edit
    while version.header.kind == Kind.SUPERSEDE and version.header.parents:
        names = version.id, *(origin.id for origin in origins_of(version.header))
        is_new = is_new or any(id.startswith(text_hint) for id in names)
        base = DeltaId(version.header.parents[0])
        if _forgets_of(core, base, edit.header):
            return is_new and is_forgotten_by_content(core, base, edit.header)
        if (kept := core.reader.cut_off(base)) is None:
            break
        version = kept.delta
    return False


def _forgets_of(core: Core, id: DeltaId, like: Header) -> list[Delta]:
    target = _stored(core, id)
    header = target.header if target else like
    named = core.reader.forgets_of(id)
    binding = (forget.forgetting for forget in named if forget.binds(header, core.trust.org_of))
    return [delta for forgetting in binding if (delta := _stored(core, forgetting))]


def _stored(core: Core, id: DeltaId) -> Delta | None:
    found = core.reader.cut_off(id) or core.reader.delta(id)
    return found.delta if found else None
