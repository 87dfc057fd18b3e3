"""ChatGPT's `conversations.json`. Each conversation is a tree; the displayed branch is read."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from hive.errors import ConfigError
from hive.importers.model import Document
from hive.importers.products.conversations import Message, add_conversation
from hive.importers.values import member, nested

_HIDDEN_TYPES: Final = ("thoughts", "reasoning_recap", "model_editable_context")
_HIDDEN_FLAGS: Final = ("is_visually_hidden_from_conversation", "is_thinking_preamble_message")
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
    branch = _branch(nodes, member(record, "current_node", str))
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
        yield Message(id, role, _MARKER.sub(_displayed, text), created, text)


def _is_hidden(message: Mapping[str, Any]) -> bool:
    """Whether it is a tool call, reasoning or context that ChatGPT does not display."""
    metadata = member(message, "metadata", dict)
    return (
        message.get("recipient") not in (None, "all")
        or member(message, "content", dict).get("content_type") in _HIDDEN_TYPES
        or any(metadata.get(flag) for flag in _HIDDEN_FLAGS)
    )


def _displayed(marker: re.Match[str]) -> str:
    """What ChatGPT shows for a marker: a link's label, an entity's name, or nothing."""
    kind, _, data = (marker["fields"] or "").partition("\ue202")
    if kind == "url":
        label, _, url = data.partition("\ue202")
        return f"{label} ({url})"
    entity = nested(data) if kind == "entity" else None
    return str(entity[1]) if isinstance(entity, list) and len(entity) > 1 else ""


def _branch(nodes: Mapping[str, Mapping[str, Any]], id: str) -> list[str]:
    """The ids from the root to this node; all ids if the export names no current node."""
    branch: list[str] = []
    while id in nodes:
        if len(branch) == len(nodes):
            raise ConfigError("the messages' parents form a cycle", hint="export the data again")
        branch.append(id)
        id = member(nodes[id], "parent", str)
    return branch[::-1] or list(nodes)


def _texts(document: Document, content: Mapping[str, Any]) -> Iterator[str]:
    for part in member(content, "parts", list) if "parts" in content else [content]:
        text = part.get("text") if isinstance(part, dict) else part
        if isinstance(text, str):
            yield text
        elif part:
            document.left_out["image or other non-text content"] += 1
