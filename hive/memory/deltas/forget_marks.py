"""What a forget says about its intent in the first half of its salt.

A forget that a user asked for *ends* its memories, so it also covers the updates that it did not
know (`hive.memory.life_cycle.late_edits`). Other forgets erase only their targets: a withdrawal of
shared copies, the drop of a cut-off version, an adapter's conditional forget, and every forget that
was written without this mark.

The mark is `hive/ends/v1` and one byte. In a subject erasure of a scope, that byte is the position
of the scope's segment in the namespace, counted from 0. Otherwise it is 0, as no scope comes first.

In an adapter's namespace the mark ends a memory only if `del` follows it. Older nodes write the
mark without that, and also when the memory tool renames a file. Nobody can tell such a rename from
a deletion, so a concurrent edit is held for review.

A forget by text, tag, kind or metadata has the mark `hive/holds/v1` instead. Its filter may not
match an update that it did not know, so that is kept for review (`hive.memory.held_edits`).

The marks are in the salt so that nodes that do not know them see an ordinary forget.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.parts import is_adapter_namespace

_MARK: Final = b"hive/ends/v1"
_DELETION: Final = b"del"
_HOLDING_MARK: Final = b"hive/holds/v1"


def ending(forget: Draft, scope_position: int = 0) -> Draft:
    """Marks a forget as the end of its targets' memories, and optionally of their scope."""
    return _marked(forget, _MARK + bytes([scope_position]) + _DELETION)


def holding(forget: Draft) -> Draft:
    """Like `ending`, but the new text of a late edit is held instead of erased."""
    return _marked(forget, _HOLDING_MARK)


def is_ending(delta: Delta) -> bool:
    """Whether `ending` marked this delta."""
    rest = _after(_MARK, delta)
    if rest and is_adapter_namespace(delta.header.namespace):
        return rest.startswith(_DELETION, 1)
    return bool(rest)


def covers_late_edits(delta: Delta) -> bool:
    """Whether `ending` or `holding` marked this delta."""
    return bool(_after(_MARK, delta) or _after(_HOLDING_MARK, delta))


def may_be_rename(delta: Delta) -> bool:
    """Whether an older node marked this delta in an adapter's namespace."""
    return bool(_after(_MARK, delta)) and not is_ending(delta)


def erased_scope_position(delta: Delta) -> int:
    """The `scope_position` that `ending` gave this delta; 0 for any other delta."""
    return int.from_bytes(_after(_MARK, delta)[:1])


def _marked(forget: Draft, mark: bytes) -> Draft:
    return replace(forget, body=replace(forget.body, salt=mark + forget.body.salt[len(mark) :]))


def _after(mark: bytes, delta: Delta) -> bytes:
    if delta.header.kind != Kind.FORGET or mark not in delta.body:
        return b""
    try:
        salt = ForgetBody.from_body_untrusted(delta.body).salt
    except MalformedFrame:
        return b""
    return salt[len(mark) :] if salt.startswith(mark) else b""
