"""Short descriptions of the arguments of the `core` tools.

A model reads every description in every conversation, and four tools repeat the same filters. An
argument whose name and type say enough has "". One that is missing here keeps the description of
its declaration, which the command line and the API reference also show.
"""

from __future__ import annotations

from typing import Final

_TIME: Final = "ISO 8601"
_FILTERS: Final = {
    "namespace": "With its children",
    "org": "",
    "author": "Agent name",
    "tags": "All of",
    "kinds": "Any of",
    "source": "",
    "where": "Metadata filter",
    "key_prefix": "",
    "since": f"Created since, {_TIME}",
    "until": "",
    "on": "Day, month or year",
    "valid_at": "True at this time",
}
_READING: Final = {
    "limit": "",
    "offset": "",
    "cursor": "",
    "as_of": "Known at this time",
    "include_superseded": "",
    "must_see": "Write ids to await",
    "reach": "",
    "timeout_s": "",
    "budget_tokens": "",
    "fold": "Merge duplicates",
    "strong_only": "",
    "exclude_disputed": "",
}
_FIELDS: Final = {
    "content": "Up to 64 KiB",
    "source": "",
    "tags": "",
    "title": "",
    "kind": "Such as fact",
    "priority": "10 is highest",
    "confidence": "",
    "metadata": "",
    "valid_from_ms": f"{_TIME} or Unix ms",
    "valid_until_ms": "0 for open",
    "created_at_ms": "",
    "expires_at_ms": "Erase it then",
    "ttl_s": "Seconds until erased",
    "indexed": "False hides it from searches",
    "verbatim": "Do not normalise",
}
_COMMON: Final = {
    "id": "",
    "key": "",
    "scope_id": "User or session",
    "max_bytes": "Result size",
    "check_locally": "",
}
_DESTINATION: Final = "ORGANISATION/TOPIC; omit for your own"
_ERASING: Final = {"reason": "Kept forever: omit the content", "dry_run": ""}
_ENTITY: Final = "Name or memory id"
_BY_OPERATION: Final = {
    "remember": _FIELDS
    | {
        "namespace": _DESTINATION,
        "parents": "Ids it rests on",
        "once": "Skip a recent repeat",
        "durability": "local, quorum:W, regions:R or audit",
        "timeout_s": "",
        "if_absent": "Fail if key exists",
        "if_version": "Required current id of key",
    },
    "recall": _FILTERS
    | _READING
    | {
        "context": "The question",
        "exact": "Slower, full scan",
        "where": 'Metadata filter, e.g. {"n":{"$gte":3}}',
        "reach": "federation sends the query to other nodes",
    },
    "search": _FILTERS | _READING | {"query": ""},
    "list": _FILTERS | _READING | {"brief": "Less evidence"},
    "get": _READING
    | {"namespace": "Of the key", "org": "Of the key", "offset": "Read from this character"},
    "update": _FIELDS
    | {
        "if_current": "Fail if id is outdated",
        "branch": "Same, but allow concurrent versions",
        "namespace": "Fail unless id is in it",
    },
    "forget": _ERASING | {"namespace": "Of the key", "if_version": "Required current id of key"},
    "forget_matching": _FILTERS
    | _ERASING
    | {"pattern": "Substring of text or title", "links": "Erase links too, or keep them"},
    "taxonomy": _FILTERS | _READING | {"depth": ""},
    "link": {
        "subject": _ENTITY,
        "relation": "Such as works_at",
        "object": _ENTITY,
        "valid_from": _TIME,
        "valid_until": "Exclusive",
        "observed_by": "",
        "parents": "Ids it rests on",
        "namespace": _DESTINATION,
    },
    "kg_query": _FILTERS
    | _READING
    | {
        "entity": _ENTITY,
        "depth": "",
        "direction": "out: subject to object",
        "relation": "",
        "cursor": "Also repeat as_of and valid_at",
        "follow": "Join spellings and aliases",
        "disagreements": "Only disputed or conflicting links",
    },
    "kg_match": _FILTERS
    | _READING
    | {"where": '{"?n":{"$gte":3}}', "select": "", "cursor": "", "proof": "Add signed links"},
}


def short_descriptions(operation: str) -> dict[str, str]:
    """The descriptions by the tool's argument name. Some names may not be arguments of the tool."""
    return _COMMON | _BY_OPERATION.get(operation, {})
