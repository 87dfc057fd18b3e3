"""Validates user input and builds delta bodies and replies from it."""

from __future__ import annotations

import unicodedata
from collections.abc import Mapping, Sequence
from typing import Any

from hive.errors import ConfigError, DeltaTooLarge, HiveError, MalformedFrame, NotPermitted, Refused
from hive.memory.authoring import Draft
from hive.memory.bodies import (
    NAME_TEXT_BYTES_MAX,
    TAG_BYTES_MAX,
    TAG_COUNT_MAX,
    TARGET_COUNT_MAX,
    TEXT_BYTES_MAX,
    ForgetBody,
    MemoryBody,
)
from hive.memory.delta import PARENT_COUNT_MAX, SALT_BYTES, Delta, Kind
from hive.memory.log import Held
from hive.node import clocks
from hive.node.views import View
from hive.protocol.commands import Answer, Declined
from hive.protocol.core import Core
from hive.protocol.refusals import Refusal
from hive.trust.capability import FORGET_ANY, FORGET_OWN
from hive.wire.ids import DeltaId, Inception, RecordId


def memory(
    text: str, source: str, tags: Sequence[str], valid_from_ms: int, valid_until_ms: int
) -> MemoryBody:
    """A memory's body; raises before anything is written."""
    text = unicodedata.normalize("NFC", text)
    size = len(text.encode("utf-8", "replace"))
    if not text.strip():
        raise ConfigError("the text is empty", hint="provide the text to remember")
    if size > TEXT_BYTES_MAX:
        raise DeltaTooLarge(
            f"the text is {size} bytes; the limit is {TEXT_BYTES_MAX}",
            hint="split it, e.g. with `hive import FILE`",
        )
    source = unicodedata.normalize("NFC", source)
    normal = tuple(unicodedata.normalize("NFC", tag) for tag in tags)
    if len(source.encode()) > NAME_TEXT_BYTES_MAX:
        raise DeltaTooLarge(
            "the source is too long", hint=f"use at most {NAME_TEXT_BYTES_MAX} bytes"
        )
    if len(tags) > TAG_COUNT_MAX or any(len(tag.encode()) > TAG_BYTES_MAX for tag in normal):
        raise DeltaTooLarge(
            "there are too many tags, or a tag is too long",
            hint=f"use at most {TAG_COUNT_MAX} tags of up to {TAG_BYTES_MAX} bytes each",
        )
    if valid_from_ms < 0 or valid_until_ms < 0:
        raise ConfigError("times before 1970 cannot be stored", hint="omit the time")
    if valid_until_ms and valid_until_ms <= valid_from_ms:
        raise ConfigError(
            "the validity period ends before it starts",
            hint="valid_until_ms must be later than valid_from_ms",
        )
    salt = clocks.entropy(SALT_BYTES)
    return MemoryBody(salt, text, source, normal, valid_from_ms, valid_until_ms)


def question(text: str) -> str:
    """What is asked, as memories are kept; raises `DeltaTooLarge`."""
    text = unicodedata.normalize("NFC", text)
    if (size := len(text.encode())) > TEXT_BYTES_MAX:
        raise DeltaTooLarge(
            f"the query is {size} bytes; the limit is {TEXT_BYTES_MAX}",
            hint="shorten the query",
        )
    return text


def memories(items: Sequence[Mapping[str, Any]]) -> tuple[Draft, ...]:
    """What says many things; raises what `memory` does, and names the item."""
    drafts: list[Draft] = []
    for position, item in enumerate(items):
        try:
            body = memory(item["text"], item.get("source", ""), item.get("tags", ()), 0, 0)
        except HiveError as error:
            raise type(error)(f"item {position}: {error}", hint=error.hint) from None
        drafts.append(Draft(Kind.MEMORY, body))
    return tuple(drafts)


def forgetting(targets: Sequence[Held], reason: str) -> list[tuple[str, Draft]]:
    """What forgets different deltas, and in which namespace each; raises `DeltaTooLarge`."""
    reason = unicodedata.normalize("NFC", reason)
    if (size := len(reason.encode())) > NAME_TEXT_BYTES_MAX:
        raise DeltaTooLarge(
            f"the reason is {size} bytes; the limit is {NAME_TEXT_BYTES_MAX}", hint="shorten it"
        )
    by_namespace: dict[str, list[DeltaId]] = {}
    for held in targets:
        by_namespace.setdefault(held.delta.header.namespace, []).append(held.delta.id)
    return [
        (namespace, Draft(Kind.FORGET, ForgetBody(clocks.entropy(SALT_BYTES), some, reason)))
        for namespace, ids in by_namespace.items()
        for first in range(0, len(ids), TARGET_COUNT_MAX)
        for some in (tuple(ids[first : first + TARGET_COUNT_MAX]),)
    ]


def require_sayable(draft: Draft) -> None:
    """Raises `ConfigError` where the format has no room for a draft."""
    if len(draft.parents) > PARENT_COUNT_MAX:
        raise ConfigError("too many parents", hint=f"at most {PARENT_COUNT_MAX}")
    try:
        draft.body.to_body()
    except MalformedFrame as error:
        raise ConfigError(
            f"the memory cannot be written: {error}", hint="shorten the longest fields"
        ) from None


def require_forgettable(core: Core, agent: Inception, leaf: RecordId, held: Held) -> None:
    """Raises `NotPermitted` where this agent of this node may not forget a delta."""
    header, chain = held.delta.header, core.trust.chain_of(leaf)
    now_ms, is_own = clocks.read().wall_us // 1_000, header.author == agent
    wanted = FORGET_OWN if is_own else FORGET_ANY
    if chain is None or not chain.allows(wanted, header.namespace, core.own.region, now_ms):
        name = "forget_own" if is_own else "forget_any"
        raise NotPermitted(
            f"this agent may not forget {held.delta.id.hex()[:12]}",
            hint=f"it needs `{name}` in {header.namespace}: see `hive agent issue`",
        )
    if header.kind == Kind.FORGET:
        raise NotPermitted(
            "a forget cannot be forgotten", hint="it is kept as proof of the deletion"
        )


def written(delta: Delta) -> View:
    """What a writer is told of a delta."""
    return {
        "id": delta.id.hex(),
        "namespace": delta.header.namespace,
        "sequence": delta.header.sequence,
        "hlc_ms": delta.header.hlc >> 16,
    }


def refused(answer: Answer) -> Refused:
    """The error of an answer that declines."""
    refusal = answer.refusal if isinstance(answer, Declined) else None
    assert isinstance(refusal, Refusal)
    reason = refusal.reason
    return Refused(reason.code, reason.step, detail=refusal.detail, hint=reason.remedy)
