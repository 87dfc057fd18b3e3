"""The digests by which the import history names entries. Importers and nodes both compute them."""

from __future__ import annotations

import hashlib
import json
import unicodedata


def digest_of(*values: object) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:16]


def canonical(passage: str) -> str:
    """Ignores line wrapping and indentation."""
    return " ".join(unicodedata.normalize("NFC", passage).split())


def text_mark(text: str) -> str:
    """Of `column: value` lines, only the values count, in any order."""
    lines = text.split("\n")
    if len(lines) > 1 and all(": " in line for line in lines):
        return digest_of(*sorted(canonical(line.partition(": ")[2]) for line in lines))
    return digest_of(canonical(text))


def mark_of(*values: object) -> str:
    """A short digest of JSON values."""
    return hashlib.sha256(json.dumps(values).encode("ascii")).hexdigest()[:32]


def entity_mark(where: str, name: str) -> str:
    return mark_of(where, "entity", name)
