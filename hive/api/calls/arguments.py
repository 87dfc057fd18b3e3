"""Argument types that several operations share, and their parsers."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import Annotated, Any, Final, Required, TypedDict

from hive.api.calls.schema import ECHO_MAX, Pattern, Range
from hive.errors import ConfigError
from hive.memory.deltas.attributes import Attributes
from hive.memory.deltas.metadata import PRIORITY_MAX
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace

PREFIX_DIGITS_MIN: Final = 6
ITEM_COUNT_MAX: Final = 4_096
KEY_COUNT_MAX: Final = 256
"""The keys in one call of `get_many`."""
SUBSTRING_COUNT_MAX: Final = 128
VERSION_ID_COUNT_MAX: Final = 4_096
TIME_MS_MAX: Final = 253_402_300_799_999
"""The end of the year 9999."""
_DIGITS: Final = re.compile("[0-9A-Fa-f]{1,64}")

Id = Annotated[str, Pattern("^[0-9A-Fa-f]{6,64}$"), "An id, or its first 6 or more hex digits."]
Namespace = Annotated[str | None, "A full path: ORGANISATION/TOPIC. Default: the agent's own."]
Prefix = Annotated[str, "Only this namespace and its children."]
Time = Annotated[
    str | Annotated[int, Range(0, TIME_MS_MAX)] | date,
    "ISO 8601 (UTC without an offset), 'now', or milliseconds since 1970.",
]
Cursor = Annotated[str, Range(0, 1_024), "The `cursor` of the previous result, to continue."]
DURABILITY_TIMEOUT_S: Final = 10
Durability = Annotated[str, "Also meet this class: local, quorum:W, regions:R or audit."]
Timeout = Annotated[float, Range(1, 240), "Seconds to wait for durability."]
Encoded = Annotated[str, Range(0, 2**29)]
"""A bundle, record or charter as text. It can be far longer than other strings."""
DryRun = Annotated[bool, "Report what would happen and change nothing."]

Text = Annotated[str, "The memory's text, at most 64 KiB."]
Title = Annotated[str, "A short title."]
Source = Annotated[str, "Where the text comes from."]
Tags = Annotated[Sequence[str], "Up to 32 tags."]
MemoryKind = Annotated[str, "A category of your choice, such as fact or decision."]
Priority = Annotated[int, Range(0, PRIORITY_MAX), "1 (lowest) to 10; 0 for none."]
Confidence = Annotated[float, Range(0, 1), "How sure the author is, 0 to 1."]
Metadata = Annotated[Mapping[str, Any], "Any JSON object, at most 32 KiB."]
Parents = Annotated[Sequence[Id], Range(0, 32), "Memories that informed this one."]
_Moment = str | Annotated[int, Range(0, TIME_MS_MAX)] | date
ValidFrom = Annotated[int | str | date, "When it became true: ISO 8601 or Unix ms; 0 for open."]
ValidUntil = Annotated[int | str | date, "When it stops being true, in the same form; 0 for open."]
CreatedAt = Annotated[_Moment, "Its original date: ISO 8601 or Unix milliseconds."]
ExpiresAt = Annotated[_Moment, "Erase it then: ISO 8601 or Unix milliseconds; 0 for never."]
Ttl = Annotated[
    Annotated[float, Range(0.001, 10**10)] | timedelta | None, "Erase it after this many seconds."
]
Key = Annotated[str, "Any string that names one memory of a namespace and organisation."]
KeyNamespace = Annotated[str | None, "The namespace of `key`. Default: the agent's own."]
KeyOrg = Annotated[str | None, "The organisation of `key`. Default: the agent's own."]
IfAbsent = Annotated[bool, "Fail if `key` already has a memory."]
IfVersion = Annotated[Id | None, "Fail unless this id is the current version of `key`."]
CheckLocally = Annotated[
    bool, "Check the condition on this node only, although other nodes may accept it too."
]
Offset = Annotated[int, Range(0, 1_000_000), "Results to skip."]
ScopeId = Annotated[
    str | Annotated[Sequence[str], Range(0, 7)] | None,
    "Any user or session id, or a list of ids; each selects a child of the namespace.",
]
ProjectName = Annotated[
    Annotated[str, Range(0, 64)] | None,
    'Hide the children of the default namespace, except this one; "" hides them all.',
]
MUST_SEE_TIMEOUT_S: Final = 5


class MustSee(TypedDict, total=False):
    """The arguments of every read that make it wait for earlier writes."""

    must_see: Annotated[Sequence[Id], Range(0, ITEM_COUNT_MAX), "First wait for these writes."]
    must_see_timeout_s: Annotated[float, Range(0, 60), "How long to wait for them. Default: 5."]


class ReadOptions(MustSee, total=False):
    """The arguments of every read."""

    project: ProjectName


class Queueing(TypedDict, total=False):
    """The choice of the outbox for one write."""

    queue: Annotated[bool | None, "Queue it if the node is offline. Default: the node's `outbox`."]


class Dated(TypedDict, total=False):
    """For a job that writes in several requests."""

    named_at_ms: Annotated[
        int,
        Range(0, 2**48),
        "Fail if a project has stopped sharing in `namespace` since this time, which is the "
        "`now_ms` of `destination`.",
    ]


class MemoryFields(Attributes, total=False):
    """The optional fields of a memory."""

    source: Source
    tags: Tags
    valid_from_ms: ValidFrom
    valid_until_ms: ValidUntil
    title: Title
    kind: MemoryKind
    priority: Priority
    confidence: Confidence | None
    metadata: Metadata | None
    created_at_ms: CreatedAt
    expires_at_ms: ExpiresAt
    ttl_s: Ttl


class Item(MemoryFields, total=False):
    """One memory of a batch."""

    text: Required[Text]
    parents: Parents
    key: Key | None
    if_absent: IfAbsent
    if_version: IfVersion
    first_created_field: Annotated[
        str, Range(1, 64), "If `key` has a value, keep its first creation time in this metadata."
    ]


class MemoryChanges(MemoryFields, total=False):
    """The fields that an update replaces."""

    text: Text


class Filters(TypedDict, total=False):
    """Conditions on memories; a memory must meet all of them."""

    org: Annotated[str | None, "Only memories of this organisation."]
    author: Annotated[str | None, "Only memories of agents with this name or hex inception."]
    tags: Annotated[Sequence[str], Range(0, 32), "Only memories with all of these tags."]
    kinds: Annotated[Sequence[str], Range(0, 32), "Only memories of one of these kinds."]
    source: Annotated[str, Range(0, 1_024), "Only memories from this source or import."]
    source_paths: Annotated[
        Sequence[str],
        Range(0, 2),
        "With `source`: also match what was imported from these absolute paths.",
    ]
    where: Annotated[
        Mapping[str, Any] | None,
        'Only with this metadata, as in {"user": "ann", "row": {"$gte": 3}}. '
        "Operators: $eq $ne $gt $gte $lt $lte $in $nin $contains $or $and.",
    ]
    key_prefix: Annotated[str, "Only memories whose key starts with this."]
    since: Annotated[Time | None, "Only memories created at or after this time."]
    until: Annotated[Time | None, "Only memories created at or before this time."]
    on: Annotated[str | None, "Only memories created on this day, month or year, such as 2026-05."]
    valid_at: Annotated[Time | None, "Only memories that were true at this time."]


class HistoryFilters(Filters, total=False):
    """Filters that can also select earlier versions."""

    as_of: Annotated[Time | None, "Answer from what had been written by this time."]
    include_superseded: Annotated[bool, "Include versions that an update replaced."]


def require_namespace(name: str) -> None:
    """Raises `ConfigError` for an invalid namespace name."""
    if not is_namespace(name):
        raise ConfigError(f"{name[:ECHO_MAX]!r} is not a valid namespace", hint=GRAMMAR_HINT)


def digits_of(prefix: str) -> str:
    """An id or id prefix in lower case; raises `ConfigError` if it is neither."""
    if len(prefix) < PREFIX_DIGITS_MIN:
        raise ConfigError(
            f"{prefix!r} is too short", hint=f"use at least {PREFIX_DIGITS_MIN} digits"
        )
    if not _DIGITS.fullmatch(prefix):
        hint = f"give an id, or its first {PREFIX_DIGITS_MIN} or more hex digits"
        raise ConfigError(f"{prefix[:ECHO_MAX]!r} is not a valid id", hint=hint)
    return prefix.lower()
