"""A Claude Code transcript: the displayed text of each message, without tool calls and output."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from hive.importers.model import IMPORT_ID, Document
from hive.importers.products.claude import text_of
from hive.importers.values import member

_HIDDEN_FLAGS: Final = ("isMeta", "isSidechain", "isCompactSummary", "isApiErrorMessage")
_GENERATED: Final = re.compile(
    r"<(system-reminder|task-notification|ide_\w+|(?:local-)?command-\w+|bash-\w+)>"
    r".*?(?:</\1>|\Z)"
    r"|\A\s*(?:Another Claude session sent a message:\s*)?"
    r"<(?:agent|teammate|cross-session)-message[\s>].*"
    r"|\[Request interrupted by user[^\]]{0,40}\]",
    re.DOTALL,
)
"""What the program itself puts into a user's message."""
_COMMAND: Final = re.compile(r"<command-(name|args)>(.*?)(?:</command-\1>|\Z)", re.DOTALL)


def matches(record: Mapping[str, Any]) -> bool:
    """Whether the record shows that its whole file is a transcript."""
    is_message = "sessionId" in record and isinstance(record.get("message"), dict)
    is_index = "leafUuid" in record or record.get("type") == "file-history-snapshot"
    return is_index or (is_message and record.get("type") in ("user", "assistant"))


def _is_notification(entry: Mapping[str, Any]) -> bool:
    """Whether it is the output of a background task, which arrives as a user's message."""
    origin = entry.get("origin")
    return isinstance(origin, dict) and origin.get("kind") == "task-notification"


def _as_prompt(record: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """The user's message for a prompt that was typed during a tool call."""
    match record:
        case {"attachment": {"type": "queued_command", "prompt": prompt, **rest}}:
            is_typed = rest.get("commandMode", "prompt") == "prompt" and not rest.get("isMeta")
            if is_typed and not _is_notification(record["attachment"]):
                return {**record, "type": "user", "message": {"content": prompt}}
    return None


def _typed_command(text: str) -> str:
    """A slash command as the user typed it; "" if it has no arguments."""
    parts = dict(_COMMAND.findall(text)) if text.lstrip().startswith("<command-") else {}
    return f"{parts.get('name', '')} {parts['args']}" if parts.get("args", "").strip() else ""


def read_all(document: Document, records: Iterable[tuple[str, Mapping[str, Any]]]) -> None:
    for place, record in records:
        with document.skipping(place):
            read(document, record, place)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    record = _as_prompt(record) or record
    role = member(record, "type", str)
    if role not in ("user", "assistant"):
        document.left_out[f"`{role}` entry"] += 1
        return
    if _is_notification(record) or any(record.get(flag) for flag in _HIDDEN_FLAGS):
        document.left_out["hidden message"] += 1
        return
    text = text_of(document, member(record, "message", dict))
    if role == "user":
        own_words, count = _GENERATED.subn("", text)
        text = own_words.strip() or _typed_command(text)
        document.left_out.update(["command or reminder"] * count)
    if not text.strip():
        return
    name = f"claude-code/{member(record, 'sessionId', str)}"
    number = place.rpartition(":")[2]
    metadata = {key: record[key] for key in ("cwd", "gitBranch") if record.get(key)}
    document.add(
        text.strip(),
        source=f"{name}#{number}",
        kind="message",
        tags=[role],
        created_at_ms=document.time_of(record.get("timestamp"), "timestamp"),
        metadata={IMPORT_ID: f"{name}/{member(record, 'uuid', str) or number}", **metadata},
    )
