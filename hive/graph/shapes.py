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


class Statement(TypedDict):
    """Another memory or link that states the same as a recalled one."""

    id: str
    namespace: str
    author: str
    author_name: str
    org_name: str
    foreign: bool
    created_at_ms: int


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
    foreign: NotRequired[Annotated[bool, "In a recall: another organisation wrote it."]]
    also_stated_by: NotRequired[Annotated[list[Statement], "In a recall: folded duplicates."]]
    copy_count: NotRequired[int]
    corroboration: NotRequired[Annotated[int, "How many organisations state it."]]


class AliasView(TypedDict):
    """A signed statement that names refer to an entity, in its organisation's links."""

    id: str
    aliases: list[str]
    entity: str
    namespace: str
    author: str
    author_name: str
    org: str
    org_name: str


class UsedName(TypedDict):
    """A name, and one of the organisations that use it."""

    name: str
    org: str
    org_name: str


class EntityCount(UsedName):
    """A name with the number of its links, and one of the organisations that use it."""

    count: int


class RelationCount(TypedDict):
    """All organisations' links with one relation. `org` is one that uses the relation."""

    relation: str
    count: int
    org: str
    org_name: str
    direction: NotRequired[Annotated[str, "out, or in if they were followed backwards."]]
    depth: NotRequired[int]
    distinct: NotRequired[Annotated[int, "The entities reached, pairs linked, or disagreements."]]
    distinct_in_all_spellings: NotRequired[Annotated[int, "With the relation's other spellings."]]
    at_least: NotRequired[Annotated[bool, "Counting stopped at a limit."]]


class Summary(TypedDict, total=False):
    """What a first page says about the whole answer, and about what else exists."""

    link_count: Annotated[int, "On all pages."]
    counts_complete: Annotated[bool, "If false, the counts are lower bounds."]
    relations: list[RelationCount]
    more_relations: Annotated[bool, "`relations` was truncated."]
    entities: Annotated[list[EntityCount], "Those with the most links."]
    at_other_times: Annotated[int, "Links left out as invalidated or by valid_at; at most 1,000."]
    other_relations: Annotated[list[RelationCount], "What to ask for instead."]
    crowded_out: Annotated[list[LinkView], "Links of organisations with none on this page."]
    differently_spelled: Annotated[list[UsedName], "Names whose spellings hide contradictions."]
