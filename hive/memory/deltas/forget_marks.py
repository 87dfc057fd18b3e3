"""What a forget says about its intent in the first half of its salt.

A forget that a user asked for *ends* its memories, so it also covers the updates that it did not
know (`hive.memory.life_cycle.late_edits`). Other forgets erase only their targets: a withdrawal of
shared copies, the drop of a cut-off version, and every forget that was written without this mark.

The mark is `hive/ends/v1` and one byte. In a subject erasure of a scope, that byte is the position
of the scope's segment in the namespace, counted from 0. Otherwise it is 0, as no scope comes first.

The mark is in the salt so that nodes that do not know it see an ordinary forget.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind

_MARK: Final = b"hive/ends/v1"


def ending(forget: Draft, scope_position: int = 0) -> Draft:
    """Marks a forget as the end of its targets' memories, and optionally of their scope."""
    mark = _MARK + bytes([scope_position])
    return replace(forget, body=replace(forget.body, salt=mark + forget.body.salt[len(mark) :]))


def is_ending(delta: Delta) -> bool:
    """Whether `ending` marked this delta."""
    return bool(_after_mark(delta))


def erased_scope_position(delta: Delta) -> int:
    """The `scope_position` that `ending` gave this delta; 0 for any other delta."""
    return int.from_bytes(_after_mark(delta)[:1])


def _after_mark(delta: Delta) -> bytes:
    if delta.header.kind != Kind.FORGET or _MARK not in delta.body:
        return b""
    try:
        salt = ForgetBody.from_body_untrusted(delta.body).salt
    except MalformedFrame:
        return b""
    return salt[len(_MARK) :] if salt.startswith(_MARK) else b""
