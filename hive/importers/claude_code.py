"""A Claude Code transcript: the displayed text of each message, without tool calls and output."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from hive.importers.claude import text_of
from hive.importers.model import IMPORT_ID, Document
from hive.importers.values import member

_HIDDEN_FLAGS: Final = ("isMeta", "isSidechain", "isCompactSummary", "isApiErrorMessage")
_GENERATED: Final = re.compile(
    r"<(system-reminder|ide_\w+|(?:local-)?command-\w+|bash-\w+)>.*?(?:</\1>|\Z)"
    r"|\[Request interrupted by user[^\]]{0,40}\]",
    re.DOTALL,
)
"""What the program itself puts into a user's message."""


def matches(record: Mapping[str, Any]) -> bool:
    """Whether the record shows that its whole file is a transcript."""
    is_message = "sessionId" in record and isinstance(record.get("message"), dict)
    is_index = "leafUuid" in record or record.get("type") == "file-history-snapshot"
    return is_index or (is_message and record.get("type") in ("user", "assistant"))


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    role = member(record, "type", str)
    if role not in ("user", "assistant"):
        document.left_out[f"`{role}` entry"] += 1
        return
    if any(record.get(flag) for flag in _HIDDEN_FLAGS):
        document.left_out["hidden message"] += 1
        return
    text = text_of(document, member(record, "message", dict))
    if role == "user":
        text, count = _GENERATED.subn("", text)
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
