"""A Gemini CLI session: its messages, without thoughts, tool calls, output and included files.

The file is a log in which a later line can repeat, complete or rewind earlier messages. Older
versions wrote one object with `messages`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from itertools import takewhile
from typing import Any, Final

from hive.importers.model import Document, located
from hive.importers.products.conversations import Message, add_conversation
from hive.importers.values import member, objects

_ROLES: Final = {"user": "user", "gemini": "assistant"}
_GENERATED: Final = re.compile(
    r"<(hook_context|session_context|state_snapshot)>.*?(?:</\1>|\Z)"
    r"|(?:--- Content from referenced files ---|\AI ran the following shell command:"
    r"|\AHere is (?:the user's|a summary of changes in the user's) editor context).*",
    re.DOTALL,
)
"""What the program itself puts into a user's message."""


def matches(record: Mapping[str, Any]) -> bool:
    """Whether the record shows that its whole file is a session."""
    is_answer = record.get("type") == "gemini" and {"id", "timestamp", "content"} <= record.keys()
    return is_answer or ("sessionId" in record and "projectHash" in record)


def read_all(document: Document, records: Iterable[tuple[str, Mapping[str, Any]]]) -> None:
    session: Mapping[str, Any] = {}
    messages: dict[str, Message] = {}
    for place, record in records:
        with document.skipping(place):
            session = session or (record if "sessionId" in record else {})
            if rewound := member(record, "$rewindTo", str):
                messages = {id: messages[id] for id in takewhile(rewound.__ne__, messages)}
            elif "type" in record:
                message = _message_of(document, record)
                messages[message.id or place] = message
            elif history := list(objects(member(record, "$set", dict) or record, "messages")):
                # The model's history after a compression, which has new ids for old messages.
                known = {"", *(each.text for each in messages.values())}
                for number, each in enumerate(history):
                    if (message := _message_of(document, each)).text not in known:
                        messages.setdefault(message.id or f"{place}/{number}", message)
    if session.get("kind") == "subagent":
        document.left_out["subagent's session"] += 1
        return
    with located(document.name):
        name = f"gemini/{session['sessionId']}" if session else ""
        add_conversation(document, name, document.name, "", messages.values())


def _message_of(document: Document, record: Mapping[str, Any]) -> Message:
    content = record.get("displayContent") or record.get("content")
    given = content if isinstance(content, list) else [content]
    parts = [each if isinstance(each, dict) else {"text": each} for each in given]
    role, text = _ROLES.get(member(record, "type", str), ""), ""
    if role and not any("functionResponse" in each for each in parts):
        text = "".join(member(each, "text", str) for each in parts if not each.get("thought"))
        text = _GENERATED.sub("", text) if role == "user" else text
    if not text.strip():
        document.left_out["notice, tool call or tool output"] += 1
    created = document.time_of(record.get("timestamp"), "timestamp")
    return Message(member(record, "id", str), role, text.strip(), created)
