"""Claude's `memories.json` and project files: one memory a paragraph."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from hive.importers.formats import markdown
from hive.importers.model import Document
from hive.importers.values import member, objects, typed

_BOLD_HEADING: Final = re.compile(r"^\*\*([^*\n]+)\*\*[ \t]*$", re.MULTILINE)


def matches(record: Mapping[str, Any]) -> bool:
    is_project = "prompt_template" in record or ("docs" in record and "uuid" in record)
    return is_project or "conversations_memory" in record or "project_memories" in record


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    _read_memory(document, record.get("conversations_memory"), {})
    projects = record.get("project_memories")
    if isinstance(projects, dict):
        for project, memory in projects.items():
            _read_memory(document, memory, {"project_id": project})
    else:
        _read_memory(document, projects, {})
    for file in objects(record, "memory_files"):
        _read_memory(document, file.get("content"), {"path": member(file, "path", str)})
    _read_project(document, record)


def _read_memory(document: Document, memory: object, metadata: dict[str, str]) -> None:
    for each in memory if isinstance(memory, list) else [memory]:
        text = _BOLD_HEADING.sub(r"# \1", typed(each, str, "memory"))
        markdown.add_paragraphs(document, text, kind="memory", metadata=metadata)


def _read_project(document: Document, project: Mapping[str, Any]) -> None:
    name = member(project, "name", str)
    metadata = {"project_id": member(project, "uuid", str), "project": name}
    parts = [
        ("description", name, member(project, "description", str), None),
        ("instructions", name, member(project, "prompt_template", str), None),
    ]
    parts += [
        (
            "document",
            member(doc, "filename", str),
            member(doc, "content", str),
            doc.get("created_at"),
        )
        for doc in objects(project, "docs")
    ]
    for kind, title, text, created in parts:
        created_at_ms = document.time_of(created or project.get("created_at"), "created_at")
        markdown.add_paragraphs(
            document, text, kind=kind, title=title, metadata=metadata, created_at_ms=created_at_ms
        )
