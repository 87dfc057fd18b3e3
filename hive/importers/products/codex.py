"""A Codex session (`rollout-*.jsonl`): its messages, without instructions or tool output."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from hive.importers.model import Document, located
from hive.importers.products.conversations import Message, add_conversation
from hive.importers.values import member, objects

_GENERATED: Final = re.compile(
    r"# AGENTS\.md instructions.*|<(skill|[a-z]+_\w+)\b.*</\1>|</?image\b[^>]*>", re.DOTALL
)
"""A block that the program itself sends as the user, such as the output of a shell command."""
_REQUEST: Final = re.compile(r"\A# (?:Context|Files) .*?^## My request[^\n]*:$", re.DOTALL | re.M)
"""What an editor puts in front of the user's words."""


def matches(record: Mapping[str, Any]) -> bool:
    """Whether the record shows that its whole file is a session."""
    is_entry = record.get("type") in ("session_meta", "response_item")
    return is_entry and isinstance(record.get("payload"), dict)


def read_all(document: Document, records: Iterable[tuple[str, Mapping[str, Any]]]) -> None:
    session: Mapping[str, Any] = {}
    messages = []
    for place, record in records:
        with document.skipping(place):
            kind, payload = member(record, "type", str), member(record, "payload", dict)
            role = payload.get("role") if kind == "response_item" else None
            if kind == "session_meta":
                session = session or payload
            elif role not in ("user", "assistant"):
                document.left_out[f"`{payload.get('type', kind)}` entry"] += 1
            else:
                created = document.time_of(record.get("timestamp"), "timestamp")
                messages.append(Message("", role, _text_of(document, payload), created))
    if isinstance(source := session.get("source"), dict) and "subagent" in source:
        document.left_out["subagent's session"] += 1
        return
    id = session.get("id")
    with located(document.name):
        add_conversation(document, f"codex/{id}" if id else "", document.name, "", messages)


def _text_of(document: Document, message: Mapping[str, Any]) -> str:
    texts = []
    for block in objects(message, "content"):
        text = member(block, "text", str).strip()
        if message["role"] == "user" and _GENERATED.fullmatch(text):
            document.left_out["instruction or command output"] += 1
        elif block.get("type") in ("input_text", "output_text"):
            texts.append(_REQUEST.sub("", text))
        else:
            document.left_out[f"`{block.get('type')}` block"] += 1
    return "\n\n".join(texts)
