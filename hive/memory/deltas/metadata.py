"""A memory's free-form metadata: a JSON object, stored in the body as ASCII text."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from typing import Any, Final

METADATA_BYTES_MAX: Final = 32 * 1_024
PRIORITY_MAX: Final = 10
DEPTH_MAX: Final = 16
INTEGER_BITS_MAX: Final = 256
_ENCODER: Final = json.JSONEncoder(sort_keys=True, separators=(",", ":"))


def is_text(value: object) -> bool:
    """Whether the value is a string that UTF-8 can encode, that is, without lone surrogates."""
    if not isinstance(value, str):
        return False
    try:
        return value.isascii() or bool(value.encode())
    except UnicodeEncodeError:
        return False


def is_json_value(value: object, depth: int = DEPTH_MAX) -> bool:
    """Whether strict JSON can carry the value in at most `depth` levels of nesting."""
    if isinstance(value, str):
        return is_text(value)
    if isinstance(value, dict):
        return all(map(is_text, value)) and is_json_value(list(value.values()), depth)
    if isinstance(value, list | tuple):
        return depth > 0 and all(is_json_value(item, depth - 1) for item in value)
    if isinstance(value, float):
        return math.isfinite(value)
    if isinstance(value, int):
        return value.bit_length() <= INTEGER_BITS_MAX
    return value is None


def encode_metadata(metadata: Mapping[str, Any]) -> str:
    """The stored form. Escaping non-ASCII characters keeps Unicode normalisation from the data."""
    return _ENCODER.encode(dict(metadata)) if metadata else ""


def parse_metadata(untrusted: str) -> dict[str, Any]:
    """The stored object. Ingress does not read bodies, so anything else counts as no metadata."""
    if not untrusted:
        return {}
    try:
        found = json.loads(untrusted)
    except ValueError, RecursionError:
        return {}
    return found if isinstance(found, dict) and is_json_value(found, DEPTH_MAX + 1) else {}
