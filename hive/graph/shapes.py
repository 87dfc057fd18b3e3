"""Links and evidence in results. Clients import this module, so it imports nothing of hive."""

from __future__ import annotations

from typing import Annotated, NotRequired, TypedDict


class Remark(TypedDict):
    """A signed delta that says something about a memory or link."""

    id: str
    target: Annotated[
        str, "The id that it names: this memory, another version or a folded duplicate."
    ]
    author: str
    author_name: str
    org: str
    org_name: str
    foreign: bool
    hlc_ms: int


class Stance(Remark):
    """A dispute or confirmation. Count organisations: one can issue any number of agents."""

    reason: str
    memory: NotRequired[Annotated[str, "The memory that contradicts or confirms it."]]
    earlier_version: NotRequired[Annotated[bool, "It names a version that was replaced."]]


class FlawedSource(TypedDict):
    """An ancestor that should not be relied on."""

    id: str
    state: Annotated[str, "forgotten, invalidated, removed, revoked, cut_off or disputed."]
    reason: str
    depth: Annotated[int, "1 for a parent."]
    foreign: Annotated[bool, "Another organisation wrote `reason`."]


class LinkView(TypedDict):
    """A link with its interval and provenance. `subject` and `object` are as signed;
    `subject_entity` and `object_entity` are their canonical names in the author's organisation.
    `via` marks one that was reached by another `spelling`, an `alias` or a memory's `version`.
    The keys of its evidence are those of a memory, and are absent if they would be empty."""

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
    disputed_by: NotRequired[list[Stance]]
    confirmed_by: NotRequired[list[Stance]]
    rests_on: NotRequired[list[FlawedSource]]
    author_revoked: NotRequired[str]
    evidence_truncated: NotRequired[bool]
