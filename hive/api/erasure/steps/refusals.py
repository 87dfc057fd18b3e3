"""Refuses a forget by filter that would seem to succeed although it leaves what was meant."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Any, Final

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.erasure.filtering import ForgetFilter
from hive.api.erasure.other_types import with_other_types
from hive.errors import ConfigError, NotPermitted
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import compile_where
from hive.node.concurrency.pacing import paced_map
from hive.trust.capability import FORGET_ANY, FORGET_OWN

_SHOWN_LENGTH_MAX: Final = 1_024


def unerasable_match(call: Call, cause: NotPermitted) -> NotPermitted:
    """The error for a match of the caller's organisation that the caller may read but not erase."""
    author = shlex.quote(call.chain.name)
    return NotPermitted(
        f"{cause}, which matches the filter; nothing was erased",
        hint=f"{cause.hint.rstrip('. ')}. To forget only what this agent wrote and may erase, "
        f"add `--author {author}` (the filter `author`)",
    )


async def may_meet_unerasable(call: Call, namespaces: Sequence[str]) -> bool:
    """False if the agent's rights cover every entry that its organisation has there."""
    store = call.node.store
    has_unlogged = bool(outbox.queued_writes(call.node) or store.cut_off_ids(b"", 1))

    def is_covered(namespace: str) -> bool:
        if not call.allows(FORGET_OWN, namespace):
            return False
        if call.allows(FORGET_ANY, namespace):
            return True
        is_only_author = all(head.author == call.agent for head in store.heads(namespace))
        return is_only_author and not has_unlogged

    return not all(await paced_map(is_covered, namespaces))


async def require_right_types(
    call: Call,
    wanted: RecallFilter,
    where: Mapping[str, Any],
    filter_for: Callable[[RecallFilter], ForgetFilter],
) -> None:
    """For a filter without matches: raises `ConfigError` if a value's other type would match.

    Only the organisation's own memories count, so that no partner can make a forget fail.
    """
    own = call.node.own.org
    if own not in (wanted.orgs or [own]):
        return
    for other in with_other_types(where):
        selector = filter_for(replace(wanted, where=compile_where(other), orgs=(own,)))
        async with aclosing(selector.groups(call.memories)) as groups:
            async for group in groups:
                call.disclose(group[-1].delta.header.namespace, [group[-1].delta.id])
                raise _wrong_type(other)


def _wrong_type(other: Mapping[str, Any]) -> ConfigError:
    text = json.dumps(other, ensure_ascii=False)
    if len(text) <= _SHOWN_LENGTH_MAX:
        hint = f"see those memories with `hive list --where {shlex.quote(text)}`"
    else:
        hint = "see those memories with `hive list`, and the other type in --where"
    return ConfigError(
        "nothing matches `where`, but memories have the same value in another type, "
        'such as 1042 for "1042"; nothing was erased',
        hint=f"{hint}, beside your other filters",
    )
