"""Recognises the edits outside the logs that a forget by content must not destroy.

See `hive.memory.held_edits`. The index finds the late edits in logs. The peer itself erases cut-off
versions and the drafts that await approval, so it decides on those from their hints.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody, content_of, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.forget_marks import covers_late_edits, is_ending
from hive.memory.deltas.version_hints import hints_in, repeated_hint
from hive.memory.held_edits import SECOND_FORGET_REASON, held_copy_of
from hive.memory.reissue import drop_target, origins_in, origins_of
from hive.protocol.core import Core
from hive.protocol.ports import StoreReader, binding_forgets
from hive.wire.ids import DeltaId, RecordId

_MATCH_COUNT_MAX: Final = 8
"""More than the stored ids that start with the same four bytes."""


def returns_to_forgotten_text(store: StoreReader, edit: Delta) -> bool:
    """Whether an update says that its text is that of a version which a user has forgotten.

    A second forget does not count, because nobody has judged the text that it erases.
    """
    try:
        return _names_forgotten(store, parse_body_untrusted(edit.header.kind, edit.body).salt)
    except MalformedFrame:
        return False


def _names_forgotten(store: StoreReader, salt: bytes) -> bool:
    first_hint = hints_in(salt).first
    ids = store.ids_with_prefix(repeated_hint(salt), _MATCH_COUNT_MAX) if first_hint else ()
    return any(
        _has_first_forget(store, held.delta) and _descends_from(store, held.delta, first_hint)
        for held in filter(None, map(store.delta, ids))
    )


def _has_first_forget(store: StoreReader, version: Delta) -> bool:
    forgets = (store.delta(forget.forgetting) for forget in binding_forgets(store, version))
    return any(
        ForgetBody.from_body_untrusted(held.delta.body).reason != SECOND_FORGET_REASON
        for held in forgets
        if held and covers_late_edits(held.delta)
    )


def _descends_from(store: StoreReader, version: Delta, first_hint: bytes) -> bool:
    """It reads only headers, which outlive their bodies."""
    while True:
        header = version.header
        names = version.id, *(origin.id for origin in origins_of(header))
        if any(id.startswith(first_hint) for id in names):
            return True
        has_base = header.kind == Kind.SUPERSEDE and header.parents
        if not (base := store.delta(DeltaId(header.parents[0])) if has_base else None):
            return False
        version = base.delta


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
    is_new = not (hints_in(draft.body.salt).text or _names_forgotten(core.reader, draft.body.salt))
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
    source = None if text_hint else edit
    version = edit
    while version.header.kind == Kind.SUPERSEDE and version.header.parents:
        names = version.id, *(origin.id for origin in origins_of(version.header))
        if source is None and any(id.startswith(text_hint) for id in names):
            source = version
        base = DeltaId(version.header.parents[0])
        if _forgets_of(core, base, edit.header):
            is_new = source is not None and not returns_to_forgotten_text(core.reader, source)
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
