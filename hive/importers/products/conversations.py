"""What the chat formats share: one memory a message, numbered within its conversation."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from hive.errors import ConfigError
from hive.importers.model import IMPORT_ID, Document


class Message(NamedTuple):
    id: str
    role: str
    text: str
    created_at_ms: int
    raw_text: str = ""
    """The text with its markers, which a store may have instead."""
    is_replaced: bool = False
    """It keeps its number, so that the sources of later messages stay as they are."""


def branch_to(id: str, parents: Mapping[str, str]) -> list[str]:
    """The ids from the root to this message; all ids if there is no such message."""
    branch: list[str] = []
    while id in parents:
        if len(branch) == len(parents):
            raise ConfigError("the messages' parents form a cycle", hint="export the data again")
        branch.append(id)
        id = parents[id]
    return branch[::-1] or list(parents)


def add_conversation(
    document: Document, name: str, place: str, title: str, messages: Iterable[Message]
) -> None:
    """`name` identifies the conversation across exports; it is empty if the export has no ids."""
    for number, message in enumerate((each for each in messages if each.text.strip()), 1):
        if message.is_replaced:
            document.left_out["message on an abandoned branch"] += 1
            continue
        text = document.without_data(message.text)
        document.add(
            text.strip(),
            source=f"{name or place}#{number}",
            title=title,
            kind="message",
            tags=[message.role] if message.role else [],
            created_at_ms=message.created_at_ms,
            metadata={IMPORT_ID: f"{name}/{message.id or number}"} if name else {},
        )
        if (earlier := message.raw_text or message.text) != text:
            document.note_earlier_text(document.items[-1:], earlier.strip())
