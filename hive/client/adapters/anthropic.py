"""Anthropic's memory tool. Each file is a memory whose key is its path."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from anthropic.lib.tools import BetaAsyncBuiltinFunctionTool, ToolError
from anthropic.tools.memory import BetaAbstractMemoryTool
from anthropic.types import beta
from anyio import to_thread

from hive.api.calls.results import Memory
from hive.client.adapters.collection import Collection, ScopeId
from hive.client.adapters.lost_edits import lost_lines
from hive.client.client import Client
from hive.errors import Conflict, NotFound, NotYetDurable
from hive.node.clocks import entropy

ROOT: Final = "/memories"
LISTED_DEPTH: Final = 2
EDIT_ATTEMPTS: Final = 64
PAUSE_S: Final = 0.005
PAUSE_S_MAX: Final = 0.5
COMPARED_VERSION_COUNT: Final = 64
LOST_EDITS_NOTE: Final = (
    "Conflict: an agent on another node edited this file at the same time. These changes are not "
    "in the file; make them again if they still apply:"
)


class HiveMemoryTool(BetaAbstractMemoryTool):
    """Keeps files in `NAMESPACE/anthropic.files`. A directory exists while it contains a file."""

    def __init__(
        self,
        client: Client,
        namespace: str | None = None,
        *,
        scope_id: ScopeId = None,
        cache_control: beta.BetaCacheControlEphemeralParam | None = None,
        durability: str = "",
    ) -> None:
        super().__init__(cache_control=cache_control)
        self._files = Collection(client, "anthropic.files", namespace, scope_id, durability)

    def view(self, command: beta.BetaMemoryTool20250818ViewCommand) -> str:
        path = _checked(command.path)
        if file := self._files.get(path):
            lines = self._text_of(file).split("\n")
            wanted = command.view_range or []
            first, last = wanted if len(wanted) == 2 else (1, -1)
            numbered = [f"{number:6}\t{line}" for number, line in enumerate(lines, 1)]
            shown = numbered[max(first, 1) - 1 : None if last == -1 else last]
            title = f"The content of {path}, with line numbers:"
            return "\n".join([title, *shown]) + self._conflict_note(file)
        sizes = Counter({path: 0})
        for file in self._files.whole(self._below(path)):
            names = file["key"].removeprefix(path).split("/")
            for depth in range(min(len(names), LISTED_DEPTH + 1)):
                end = "/" if 0 < depth < len(names) - 1 else ""
                sizes[path + "/".join(names[: depth + 1]) + end] += len(file["text"])
        rows = [f"{size}\t{name}" for name, size in sorted(sizes.items())]
        return "\n".join([f"Sizes and paths up to {LISTED_DEPTH} levels below {path}:", *rows])

    def create(self, command: beta.BetaMemoryTool20250818CreateCommand) -> str:
        path = _checked(command.path)
        self._require_free(path)
        self._add(path, {path: command.file_text})
        return f"Created {path}"

    def str_replace(self, command: beta.BetaMemoryTool20250818StrReplaceCommand) -> str:
        def replaced(text: str) -> str:
            if (count := text.count(command.old_str)) != 1:
                raise ToolError(f"Nothing changed: old_str occurs {count} times, not exactly once")
            return text.replace(command.old_str, command.new_str or "")

        return self._edit(_checked(command.path), replaced)

    def insert(self, command: beta.BetaMemoryTool20250818InsertCommand) -> str:
        def inserted(text: str) -> str:
            lines = text.removesuffix("\n").split("\n") if text else []
            if not 0 <= command.insert_line <= len(lines):
                raise ToolError(f"insert_line must be from 0 to {len(lines)}")
            lines.insert(command.insert_line, command.insert_text.rstrip("\n"))
            return "\n".join(lines).removesuffix("\n") + "\n"

        return self._edit(_checked(command.path), inserted)

    def delete(self, command: beta.BetaMemoryTool20250818DeleteCommand) -> str:
        path = _checked(command.path)
        if path == ROOT:
            raise ToolError(f"{ROOT} itself cannot be deleted")
        if not self._files.forget(path):
            self._below(path)
            self._files.forget_all(f"{path}/")
        return f"Deleted {path}"

    def rename(self, command: beta.BetaMemoryTool20250818RenameCommand) -> str:
        """Copies the files and then erases them, so an interruption loses nothing."""
        old, new = _checked(command.old_path), _checked(command.new_path)
        if new.startswith(f"{old}/"):
            raise ToolError(f"{old} cannot be moved into itself")
        files = [file] if (file := self._files.get(old)) else self._below(old)
        self._require_free(new)
        self._files.forgettable_ids([file["key"] for file in files])
        notes = "".join(map(self._conflict_note, files))
        moved = {new + file["key"].removeprefix(old): file for file in files}
        self._add(new, {path: self._text_of(file) for path, file in moved.items()})
        for path, file in moved.items():
            self._erase_original(file, path)
        return f"Renamed {old} to {new}{notes}"

    def clear_all_memory(self) -> str:
        self._files.forget_all(f"{ROOT}/")
        return "Deleted all files"

    def _text_of(self, file: Memory) -> str:
        try:
            return self._files.text_of(file)
        except NotFound:
            raise ToolError(f"A part of {file['key']} was erased; delete the file") from None

    def _below(self, directory: str) -> list[Memory]:
        files = list(self._files.list(f"{directory}/"))
        if not files and directory != ROOT:
            raise ToolError(f"The path {directory} does not exist")
        return files

    def _require_free(self, path: str) -> None:
        if path == ROOT or self._files.get(path) or any(self._files.list(f"{path}/", count=1)):
            raise ToolError(f"{path} already exists")
        while (path := path.rpartition("/")[0]) != ROOT:
            if self._files.get(path):
                raise ToolError(f"{path} is a file, not a directory")

    def _add(self, path: str, texts: Mapping[str, str]) -> None:
        """Creates the file `path`, or the files of that directory."""
        try:
            self._files.put({"key": key, "text": texts[key], "if_absent": True} for key in texts)
        except Conflict:
            raise ToolError(f"{path} already exists") from None

    def _edit(self, path: str, change: Callable[[str], str]) -> str:
        """Repeats the change on the newer text if another agent edited the file meanwhile."""
        for _ in _attempts():
            if (file := self._files.get(path)) is None:
                raise ToolError(f"The file {path} does not exist")
            text = change(self._text_of(file))
            try:
                self._files.put([{"key": path, "text": text, "if_version": file["id"]}])
            except Conflict:
                continue
            except NotYetDurable as error:  # a model would take the plain error for a failure
                error.args = (f"{path} was edited, so do not repeat the edit; it is {error}",)
                raise
            return f"Edited {path}{self._conflict_note(file)}"
        raise ToolError(f"Nothing changed: other agents keep editing {path}; try again")

    def _erase_original(self, file: Memory, new_path: str) -> None:
        """Ends a move. An edit that reached the old path after the copy is copied too."""
        for _ in _attempts():
            with suppress(Conflict):
                self._files.forget(file["key"], if_version=file["id"])
                return
            if (edited := self._files.get(file["key"])) is None:
                return
            copy = self._files.get(new_path)
            if copy is None or self._text_of(copy) != self._text_of(file):
                break
            text = self._text_of(edited)
            with suppress(Conflict):
                self._files.put([{"key": new_path, "text": text, "if_version": copy["id"]}])
                file = edited
        raise ToolError(f"Other agents edited {file['key']} meanwhile; it and {new_path} now exist")

    def _conflict_note(self, file: Memory) -> str:
        """A paragraph with the edits that the current version lacks; empty if there are none."""
        versions = self._files.versions(file["key"], COMPARED_VERSION_COUNT)
        try:
            lines = lost_lines(versions, self._files.text_of)
        except NotFound:
            lines = ["(a part of the other version is missing)"]
        return "\n".join(["\n", LOST_EDITS_NOTE, *lines]) if lines else ""


class AsyncHiveMemoryTool(BetaAsyncBuiltinFunctionTool):
    """The same tool for `AsyncAnthropic`; it takes the arguments of `HiveMemoryTool`."""

    def __init__(self, client: Client, namespace: str | None = None, **options: Any) -> None:
        self._tool = HiveMemoryTool(client, namespace, **options)

    def to_dict(self) -> Any:
        return self._tool.to_dict()

    async def call(self, input: object) -> Any:
        return await to_thread.run_sync(self._tool.call, input)


def _attempts() -> Iterator[None]:
    """Pauses at random between attempts, so that rivals take turns and their versions arrive."""
    for attempt in range(EDIT_ATTEMPTS):
        yield
        time.sleep(min(PAUSE_S * 2**attempt, PAUSE_S_MAX) * entropy(1)[0] / 255)


def _checked(path: str) -> str:
    """The path without doubled or trailing slashes."""
    names = [name for name in path.split("/") if name not in ("", ".")]
    if not path.startswith("/") or names[:1] != [ROOT[1:]] or ".." in names:
        raise ToolError(f"The path must be inside {ROOT}, without '..': {path}")
    return "/" + "/".join(names)
