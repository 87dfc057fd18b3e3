"""A host's settings file, in JSON or TOML. Its comments, layout and line endings are kept."""

from __future__ import annotations

import codecs
import difflib
import errno
import json
import os
import tomllib
from pathlib import Path
from typing import Any

from hive.errors import ConfigError, StoreError
from hive.files import followed, inherit_owner
from hive.node import toml_text

from ..common.files import replace_user_file
from . import jsonc


class SettingsFile:
    """Change `data`, then call `save`. In a file of another format, `data` is its text."""

    def __init__(self, path: Path) -> None:
        """Raises `ConfigError` with the line if the file does not parse."""
        self.path, self.before = path, path.read_bytes() if path.exists() else None
        content = self.before or b""
        self._bom = codecs.BOM_UTF8 if content.startswith(codecs.BOM_UTF8) else b""
        self._newline = "\r\n" if 0 < content.count(b"\r\n") == content.count(b"\n") else "\n"
        try:
            self._text = content.removeprefix(self._bom).decode().replace(self._newline, "\n")
            self._original = self._parsed(self._text)
        except UnicodeDecodeError as error:
            line = error.object.count(b"\n", 0, error.start) + 1
            raise self.invalid(f"line {line} is not UTF-8") from None
        except json.JSONDecodeError as error:
            raise self.invalid(f"line {error.lineno} is not JSON ({error.msg})") from None
        except (ValueError, RecursionError) as error:
            last = f"line {len(self._text.splitlines())}"
            raise self.invalid(str(error).replace("end of document", last)) from None
        self.data = self._parsed(self._text)
        if not isinstance(self._original, dict) and path.suffix != ".js":
            raise self.invalid("line 1 does not start an object")

    def _parsed(self, text: str) -> Any:
        if self.path.suffix == ".js":
            return text
        return tomllib.loads(text) if self.path.suffix == ".toml" else jsonc.loads(text)

    def invalid(self, problem: str) -> ConfigError:
        """The error for content that cannot be edited."""
        return ConfigError(f"{self.path}: {problem}", hint="correct it; no file was changed")

    def member(self, *names: str, kind: type = dict) -> Any:
        """The object or list at this path. It is created, and removed again if it stays empty."""
        found = self.data
        for depth, name in enumerate(names, 1):
            wanted = kind if depth == len(names) else dict
            if found.get(name) is None:
                found[name] = wanted()
            if not isinstance(found := found[name], wanted):
                what = "a list" if wanted is list else "an object"
                raise self.invalid(f"`{'.'.join(names[:depth])}` is not {what}")
        return found

    def prune(self, *names: str) -> None:
        """Removes the member at this path and those above it, as far as they have become empty."""
        for depth in range(len(names), 0, -1):
            parent = self.member(*names[: depth - 1])
            was_empty = _value_at(self._original, names[:depth]) in ({}, [])
            if not (was_empty or parent.get(names[depth - 1], True)):
                del parent[names[depth - 1]]

    def after(self) -> bytes | None:
        """The new content; None if nothing is left."""
        if _same(wanted := self.data, self._original):
            return self.before
        edited = toml_text.edited if self.path.suffix == ".toml" else jsonc.edited
        try:
            text = wanted if self.path.suffix == ".js" else edited(self._text, wanted)
            is_exact = _same(self._parsed(text), wanted)
        except ValueError:
            is_exact = False
        if not is_exact:
            hint = "add the entry that `hive mcp config` prints; no file was changed"
            raise ConfigError(f"{self.path} has a layout that hive cannot edit", hint=hint)
        if text.strip() in ("", "{}") and not self.path.is_symlink():
            return None
        return self._bom + text.replace("\n", self._newline).encode()

    def diff(self) -> str:
        """The changed lines alone, because others may hold secrets."""
        old, new = ((x or b"").decode().splitlines() for x in (self.before, self.after()))
        name = str(self.path)
        return "\n".join(difflib.unified_diff(old, new, name, name, n=0, lineterm=""))

    def require_writable(self, by_hand: str) -> None:
        """A rename would replace a read-only file, which its owner or a tool protects."""
        path = self.path.resolve()
        if path.exists() and not (path.stat().st_mode & 0o200 and os.access(path, os.W_OK)):
            raise StoreError(f"{path} is read-only", hint=f"make it writable; or {by_hand}")

    def save(self, content: bytes | None) -> None:
        """Writes `after()` or `before` atomically."""
        if content is None:
            self._delete()
            return
        for folder in reversed(self.path.parents):
            if not followed(folder).exists():
                folder.mkdir(mode=0o700, exist_ok=True)
                inherit_owner(folder)
        replace_user_file(self.path, content)

    def _delete(self) -> None:
        try:
            self.path.unlink(missing_ok=True)
        except OSError as error:
            if error.errno != errno.EBUSY:  # a mount point can only be emptied
                raise
            replace_user_file(self.path, b"" if self.path.suffix in (".toml", ".js") else b"{}\n")


def _value_at(value: Any, path: tuple[str, ...]) -> Any:
    for name in path:
        value = value.get(name) if isinstance(value, dict) else value
    return value


def _same(one: object, other: object) -> bool:
    """Unlike `==`, it takes NaN for itself."""
    return len({json.dumps(each, sort_keys=True, default=str) for each in (one, other)}) == 1
