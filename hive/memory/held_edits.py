"""Keeps a late edit for a person to review, after a forget by content has erased its memory.

For example, one machine forgets the tag `draft` while another turns a draft into the final text.
That edit may be a correction, or may repeat what had to go. Nobody can tell, because no forget
stores its filter. So the organisation's nodes keep a *held copy* among their cut-off entries, and a
second forget then erases the edit from every log.

A held copy is a new memory with the edit's content, so neither forget reaches it. It depends only
on the edit, so it has the same id on every node, and one restore, drop or forget settles it
everywhere. It belongs to no log: its writer is a constant, and `previous` is the edit's id. It has
the edit's signature and receipt, which name its author and node but do not verify. So only the
organisation's own nodes fetch it from each other.

The parts of a split item (`hive.memory.parts`) get copies of their own, beside that of their head.

A cut-off edit gets such a copy too. An edit that no log has admitted, because it awaits approval or
is found in a move, has no copy. It is kept as a refused write in its node's outbox.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.memory.deltas.bodies import body_for, content_of, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Header, Kind, commitment_of
from hive.memory.deltas.expiry import (
    expires_at_ms,
    expiry_marker,
    markers_of,
    replaced_by,
    without_expiry,
)
from hive.memory.deltas.version_hints import hints_in, with_hints
from hive.memory.life_cycle import Version
from hive.memory.reissue import cited_parents
from hive.wire.ids import DeltaId, digest

SECOND_FORGET_REASON: Final = "edited while it was being forgotten"
_WRITER: Final = digest("hive/held-edit", b"")


def is_held_copy(header: Header) -> bool:
    return header.writer == _WRITER


def is_worth_holding(edit: Version) -> bool:
    """Whether a late edit is the latest of its branch, and has a text that no forget has seen."""
    return not (edit.is_forgotten or edit.has_stored_successor or edit.is_removal)


def without_ancestry(edit: Delta) -> Delta:
    """The edit with its held copy's id and a text of its own, for a move to put in the outbox.

    The move forgets the edit and the versions before it. That must not reach the queued write.
    """
    body = parse_body_untrusted(edit.header.kind, edit.body)
    salt = with_hints(body.salt, hints_in(body.salt)._replace(text=b""))
    return replace(edit, id=held_copy_of(edit).id, body=replace(body, salt=salt).to_body())


def held_copy_of(edit: Delta) -> Delta:
    """Raises `MalformedFrame` unless the edit has its body."""
    original = parse_body_untrusted(edit.header.kind, edit.body)
    content = content_of(original)
    assert content is not None
    salt = digest("hive/held-salt", original.salt)  # as secret as the original's
    body = body_for(replace(content, supersedes=None), salt).to_body()
    header = replace(
        edit.header,
        writer=_WRITER,
        previous=edit.id,
        lease=0,
        kind=Kind.MEMORY.value,
        parents=_parents(edit.header),
        commitment=commitment_of(body),
    )
    header_bytes = header.to_body()
    id = DeltaId(Header.id_of(header_bytes))
    return Delta(id, header, header_bytes, edit.proof, body, edit.receipt)


def _parents(edit: Header) -> tuple[bytes, ...]:
    """Its sources, its task and its expiry, without the versions that it replaces."""
    replaced = replaced_by(edit)
    sources = (id for id in cited_parents(edit) if id not in replaced)
    ends_ms = expires_at_ms(edit)
    expiry = [expiry_marker(ends_ms, 0)] if ends_ms else []
    return *sources, *expiry, *without_expiry(markers_of(edit))
