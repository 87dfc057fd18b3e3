"""Helpers of the API that earlier releases exported and hive no longer uses."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from inspect import signature
from typing import Any, Final, cast, get_type_hints

from hive.api.calls.arguments import Item
from hive.api.calls.drafts import checked_content, memory_draft
from hive.api.calls.idempotency import LOOK_BACK_COUNT, recent_memories, statement_of
from hive.api.calls.schema import Invalid, compile_type, object_type
from hive.api.registry import operations
from hive.errors import ConfigError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import Body, content_of
from hive.memory.deltas.log import Held
from hive.node.presentation.views import Expiries
from hive.protocol.ports import StoreReader
from hive.wire.ids import Digest

HINT: Final = "see `hive --help`"


def require_fitting(verb: str, function: Callable[..., object], arguments: object) -> None:
    """Raises `ConfigError` if the arguments do not match the function's signature."""
    hints, parameters = get_type_hints(function), signature(function).parameters
    fields = {name: compile_type(hints.get(name, Any)) for name in parameters}
    required = [name for name, each in parameters.items() if each.default is each.empty]
    try:
        object_type(fields, required).check(arguments)
    except Invalid as invalid:
        raise ConfigError(f"{verb}: {invalid}", hint=invalid.hint or HINT) from None


def require_count(count: int, count_max: int) -> None:
    """Raises `ConfigError` unless the count is between 1 and `count_max`."""
    if not 1 <= count <= count_max:
        raise ConfigError(f"count is out of range: {count}", hint=f"1 to {count_max}")


def require_items(items: Sequence[Mapping[str, Any]]) -> None:
    """Raises `ConfigError` for an invalid item of `remember_many`."""
    operations()["remember_many"].validate({"items": items})


def memories(items: Sequence[Mapping[str, Any]]) -> tuple[Draft, ...]:
    """The drafts of a batch."""
    return tuple(memory_draft(checked_content(cast("Item", item))) for item in items)


def memory(
    text: str, source: str, tags: Sequence[str], valid_from_ms: int, valid_until_ms: int
) -> Body:
    """A validated version 1 memory body."""
    validity = {"valid_from_ms": valid_from_ms, "valid_until_ms": valid_until_ms}
    return memories([{"text": text, "source": source, "tags": tags, **validity}])[0].body


def said_before(reader: StoreReader, expiry: Expiries, log: Digest, draft: Draft) -> Held | None:
    """The memory among the newest of a log that equals the draft, superseded or not."""
    content, recent = content_of(draft.body), recent_memories(reader, expiry, log, LOOK_BACK_COUNT)
    return recent.get(statement_of(content, draft.parents)) if content else None
