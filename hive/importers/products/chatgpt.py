"""ChatGPT's `conversations.json`. Each conversation is a tree; the displayed branch is read."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final

from hive.importers.model import Document, Rules
from hive.importers.products.conversations import Message, add_conversation, branch_to
from hive.importers.values import member, nested
from hive.memory.deltas.metadata import DEPTH_MAX

_HIDDEN_TYPES: Final = ("thoughts", "reasoning_recap", "model_editable_context")
_HIDDEN_FLAGS: Final = ("is_visually_hidden_from_conversation", "is_thinking_preamble_message")
_CITATIONS: Final = ("cite", "filecite", "memcite", "i")
_REFERENCE: Final = re.compile(r"(?:turn\d+[a-z]+\d+,? ?)+")
_SHOWN_KEYS: Final = ("content", "text", "title", "label", "name", "selections", "tags")
_MARKER: Final = re.compile(
    "\ue200(?P<fields>[^\ue200\ue201]*)\ue201|[\ue200-\ue20f]|【[\\d:]+†[^【】]*】"
)


def matches(record: Mapping[str, Any]) -> bool:
    is_conversation = not {"current_node", "create_time", "title"}.isdisjoint(record)
    return is_conversation and isinstance(record.get("mapping"), dict)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    id = member(record, "conversation_id", str) or member(record, "id", str)
    title = member(record, "title", str)
    add_conversation(document, id and f"chatgpt/{id}", place, title, _messages(document, record))


def _messages(document: Document, record: Mapping[str, Any]) -> Iterator[Message]:
    nodes = {id: member(record["mapping"], id, dict) for id in record["mapping"]}
    parents = {id: member(node, "parent", str) for id, node in nodes.items()}
    branch = branch_to(member(record, "current_node", str), parents)
    if others := sum(bool(nodes[id].get("message")) for id in nodes.keys() - branch):
        document.left_out["message on an abandoned branch"] += others
    for id in branch:
        message = member(nodes[id], "message", dict)
        role = member(member(message, "author", dict), "role", str)
        text = "\n\n".join(_texts(document, member(message, "content", dict)))
        if role in ("system", "tool") or _is_hidden(message):
            if text.strip():
                kind = role if role in ("system", "tool") else "hidden"
                document.left_out[f"{kind} message"] += 1
            continue
        created = document.time_of(
            message.get("create_time") or record.get("create_time"), "create_time"
        )
        yield Message(id, role, _MARKER.sub(partial(_displayed, document), text), created, text)


def _is_hidden(message: Mapping[str, Any]) -> bool:
    """Whether it is a tool call, reasoning or context that ChatGPT does not display."""
    metadata = member(message, "metadata", dict)
    return (
        message.get("recipient") not in (None, "all")
        or member(message, "content", dict).get("content_type") in _HIDDEN_TYPES
        or any(metadata.get(flag) for flag in _HIDDEN_FLAGS)
    )


def _displayed(document: Document, marker: re.Match[str]) -> str:
    """What ChatGPT shows for a marker, such as a link's label, a product's name or a formula."""
    kind, *fields = (marker["fields"] or "").split("\ue202")
    if kind == "url":
        label, _, url = "\ue202".join(fields).partition("\ue202")
        return f"{label} ({url})"
    is_legacy = document.reading.rules is Rules.LEGACY
    entity = nested("\ue202".join(fields))
    is_entity = kind == "entity" or (kind.endswith("entity") and not is_legacy)
    if is_entity and isinstance(entity, list) and len(entity) > 1:
        return str(entity[1])
    if is_legacy or not kind or kind in _CITATIONS:
        return ""
    shown = ", ".join(text for field in fields for text in _shown(nested(field), is_shown=True))
    if not shown:
        document.left_out[f"ChatGPT's `{kind[:40]}` marker"] += 1
    return shown


def _shown(value: object, *, is_shown: bool, depth: int = 0) -> Iterator[str]:
    """The texts of a widget, without its settings and its references to search results."""
    if isinstance(value, str):
        if is_shown and value and not _REFERENCE.fullmatch(value):
            yield value
    elif isinstance(value, dict) and depth < DEPTH_MAX:
        for key, part in value.items():
            yield from _shown(part, is_shown=key in _SHOWN_KEYS, depth=depth + 1)
    elif isinstance(value, list) and depth < DEPTH_MAX:
        for part in value:
            yield from _shown(part, is_shown=is_shown, depth=depth + 1)


def _texts(document: Document, content: Mapping[str, Any]) -> Iterator[str]:
    for part in member(content, "parts", list) if "parts" in content else [content]:
        text = part.get("text") if isinstance(part, dict) else part
        if isinstance(text, str):
            yield text
        elif part:
            document.left_out["image or other non-text content"] += 1
