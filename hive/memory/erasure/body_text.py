"""Reads the text of a stored version several times faster than its whole body can be parsed.

Nothing is validated, so the result only says which deltas are worth reading properly.
"""

from __future__ import annotations

from dataclasses import fields
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import BODIES_BY_VERSION
from hive.memory.deltas.delta import BODY_BYTES_MAX, Kind
from hive.memory.erasure.passages import joined_text
from hive.wire.codec import Unchecked, decode_typed

_ANY_SHAPE: Final = Unchecked()
_NOTHING: Final = ("", b"")
_POSITIONS: Final = {
    (body.LABEL, body.VERSION): tuple(
        positions.get(name, 0) for name in ("text", "title", "metadata", "target")
    )
    for bodies in BODIES_BY_VERSION.values()
    for kind, body in bodies.items()
    if kind in (Kind.MEMORY, Kind.SUPERSEDE)
    for positions in [{field.name: at for at, field in enumerate(fields(body), 2)}]
}
"""A body is `[label, version, *fields]`. Position 0 stands for a field that it does not have."""


def text_and_target(untrusted_body: bytes) -> tuple[str, bytes]:
    """Its `whole_text`, and the id that it replaces, if any. Both are empty for other bodies."""
    try:
        values = decode_typed(untrusted_body, _ANY_SHAPE, bytes_max=BODY_BYTES_MAX)
        text_at, title_at, metadata_at, target_at = _POSITIONS[values[:2]]
        title, metadata = (values[title_at], values[metadata_at]) if title_at else ("", "")
        text = joined_text(values[text_at], title, metadata)
        target = values[target_at] if target_at else b""
    except (MalformedFrame, LookupError, TypeError):  # ingress only hashes bodies
        return _NOTHING
    return (text, target) if type(text) is str and type(target) is bytes else _NOTHING
