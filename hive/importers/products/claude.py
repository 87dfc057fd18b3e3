"""Claude's `conversations.json`: messages and the extracted text of their attachments."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from hive.importers.model import Document
from hive.importers.products.conversations import Message, add_conversation
from hive.importers.values import member, objects


def matches(record: Mapping[str, Any]) -> bool:
    return "chat_messages" in record


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    id, title = member(record, "uuid", str), member(record, "name", str)
    add_conversation(document, id and f"claude/{id}", place, title, _messages(document, record))


def _messages(document: Document, record: Mapping[str, Any]) -> Iterator[Message]:
    for message in objects(record, "chat_messages"):
        id, sender = member(message, "uuid", str), member(message, "sender", str)
        created = document.time_of(
            message.get("created_at") or record.get("created_at"), "created_at"
        )
        text = text_of(document, message)
        yield Message(id, "user" if sender == "human" else sender, text, created)
        for number, attachment in enumerate(objects(message, "attachments"), 1):
            parts = (member(attachment, key, str) for key in ("file_name", "extracted_content"))
            yield Message(id and f"{id}+{number}", "attachment", "\n\n".join(parts), created)
        document.left_out.update("uploaded file" for _ in member(message, "files", list))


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
