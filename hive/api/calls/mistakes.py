"""Suggests the namespace that an empty read may have meant."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.api.calls.call import Call
from hive.api.calls.spelling import likely_namespace
from hive.memory.namespaces import is_namespace
from hive.node.presentation.erased_scopes import shown_name
from hive.trust.records import OrgRecord

SEARCHED_COUNT_MAX: Final = 256
"""Namespaces that are searched for a suggestion."""
SUGGESTION_COUNT: Final = 3


def namespace_warnings(call: Call, prefix: object, result: Mapping[str, Any]) -> list[str]:
    """For an empty read, suggests full names for a prefix that lacks its start: `home/b` for `b`.

    Only readable namespaces are named, and an unreadable one looks like an absent one.
    """
    if not (isinstance(prefix, str) and is_namespace(prefix)):
        return []
    if any(result.get(key) for key in ("hits", "memories", "links", "changes")):
        return []
    if call.namespaces(prefix, 1):
        return []
    inner = f"/{prefix}/"
    longer = {
        name[: at + len(inner) - 1]
        for name in call.namespaces("", SEARCHED_COUNT_MAX)
        if (at := f"{name}/".find(inner)) >= 0 and shown_name(call.node.store, name) == name
    }
    names = sorted(longer, key=lambda name: (len(name), name))[:SUGGESTION_COUNT]
    is_count = prefix.isdigit()  # as in `hive log -n 5`
    if not (names or is_count or _is_known_root(call, prefix.partition("/")[0])):
        meant = likely_namespace(prefix, call.default_namespace)
        names = [meant] if meant else []
    told = f"This node has no readable namespace {prefix}."
    return [f"{told} Did you mean the namespace {' or '.join(names)}?"] if names else []


def _is_known_root(call: Call, name: str) -> bool:
    """Whether the name is the first segment of a namespace that an organisation owns."""
    records = (signed.record for signed in call.node.trust.records_of(OrgRecord))
    return any(
        prefix.partition("/")[0] == name
        for record in records
        if isinstance(record, OrgRecord)
        for prefix in record.namespaces
    )
