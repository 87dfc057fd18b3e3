"""The type of a link in results. Clients import this module, so it imports nothing of hive."""

from __future__ import annotations

from typing import NotRequired, TypedDict


class LinkView(TypedDict):
    """A link with its interval and provenance. `subject` and `object` are as signed;
    `subject_entity` and `object_entity` are their canonical names in the author's organisation.
    `via` marks one that was reached by another `spelling`, an `alias` or a memory's `version`."""

    id: str
    subject: str
    relation: str
    object: str
    subject_entity: str
    object_entity: str
    valid_from: str | None
    valid_until: str | None
    invalidated_by: str | None
    observed_by: str
    known_at: str | None
    hlc_ms: int
    namespace: str
    author: str
    author_name: str
    org: str
    org_name: str
    writer: str
    writer_name: str
    depth: NotRequired[int]
    via: NotRequired[str]
