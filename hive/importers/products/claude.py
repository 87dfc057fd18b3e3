"""Claude's `conversations.json`: messages and the extracted text of their attachments."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from hive.importers.model import Document
from hive.importers.products.conversations import Message, add_conversation, branch_to
from hive.importers.values import member, objects


def matches(record: Mapping[str, Any]) -> bool:
    return "chat_messages" in record


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    id, title = member(record, "uuid", str), member(record, "name", str)
    add_conversation(document, id and f"claude/{id}", place, title, _messages(document, record))


def _messages(document: Document, record: Mapping[str, Any]) -> Iterator[Message]:
    messages = objects(record, "chat_messages")
    replaced = _replaced(messages, member(record, "current_leaf_message_uuid", str))
    for message in messages:
        id = member(message, "uuid", str)
        sender = member(message, "sender", str)
        is_replaced = id in replaced
        created = document.time_of(
            message.get("created_at") or record.get("created_at"), "created_at"
        )
        text = text_of(document, message)
        yield Message(id, "user" if sender == "human" else sender, text, created, "", is_replaced)
        for number, attachment in enumerate(objects(message, "attachments"), 1):
            parts = (member(attachment, key, str) for key in ("file_name", "extracted_content"))
            text = "\n\n".join(parts)
            yield Message(id and f"{id}+{number}", "attachment", text, created, "", is_replaced)
        document.left_out.update("uploaded file" for _ in member(message, "files", list))


def _replaced(messages: list[dict[str, Any]], leaf: str) -> set[str]:
    """The messages on a branch that forks from the displayed one. An export may lack parents."""
    parents = {member(x, "uuid", str): member(x, "parent_message_uuid", str) for x in messages}
    displayed = set(branch_to(leaf, parents) if leaf else parents)
    children = defaultdict(list)
    for id in parents.keys() - displayed:
        children[parents[id]].append(id)
    pending = [parents[id] for id in displayed if parents[id]]
    replaced: set[str] = set()
    while pending:
        found = children.pop(pending.pop(), [])
        replaced.update(found)
        pending += found
    return replaced


def text_of(document: Document, message: Mapping[str, Any]) -> str:
    """The text blocks. Beside other blocks, `text` holds reasoning and placeholders."""
    content = message.get("content")
    if not content or isinstance(content, str):
        return content or member(message, "text", str)
    texts = []
    for block in objects(message, "content"):
        if (kind := block.get("type", "text")) == "text":
            texts.append(member(block, "text", str))
        else:
            document.left_out[f"`{kind}` block"] += 1
    return "\n\n".join(texts).strip()
