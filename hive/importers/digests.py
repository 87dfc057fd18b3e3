"""The digests by which an import history knows an entity or a link."""

from __future__ import annotations

import hashlib
import json

from hive.graph.model import Fact


def mark_of(*values: object) -> str:
    """A short digest of JSON values."""
    return hashlib.sha256(json.dumps(values).encode("ascii")).hexdigest()[:32]


def entity_mark(where: str, name: str) -> str:
    return mark_of(where, "entity", name)


def link_mark(where: str, fact: Fact) -> str:
    return mark_of(where, "link", *fact._replace(observed_by=""))
