"""ChatGPT's `conversations.json`. Each conversation is a tree; the displayed branch is read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from hive.errors import ConfigError
from hive.importers.conversations import Message, add_conversation
from hive.importers.model import Document
from hive.importers.values import member, time_of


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
        if role not in ("system", "tool"):
            created = message.get("create_time") or record.get("create_time")
            yield Message(id, role, text, time_of(created, "create_time"))
        elif text.strip():
            document.left_out[f"{role} message"] += 1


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
