"""Files cut into memories: markdown at headings and paragraphs, text at blank lines, JSONL by line.

Everything is read and checked before anything is remembered, so a fault in the last file leaves
the store as it was. A paragraph of markdown carries the trail of its headings in front, because
recall finds it without its neighbours. The source of each is `file:line`.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, NoReturn

from hive.errors import ConfigError, HiveError

from .inputs import SOURCE_BYTES_MAX, TEXT_BYTES_MAX, checked_label, checked_tags, checked_text

MARKDOWN: Final = (".md", ".markdown")
TEXTS: Final = (".txt", ".text", ".rst", ".log")
LINES: Final = (".jsonl", ".ndjson")
BUNDLE: Final = ".bundle"
FILE_BYTES_MAX: Final = 256 * 1_024 * 1_024
FAULTS_SHOWN: Final = 50
_HEADING: Final = re.compile(r"(#{1,6})\s+(.*)")
_LINE_END: Final = re.compile(r"\r\n?|\n")
_FENCE: Final = re.compile(r"\s*(`{3,}+(?!.*`)|~{3,})")
"""What opens one; code within a line has backticks behind it too."""


@dataclass(frozen=True, slots=True)
class Item:
    """One memory of a file."""

    text: str
    source: str
    tags: tuple[str, ...] = ()

    def as_argument(self) -> dict[str, Any]:
        """As the verb takes it."""
        return {"text": self.text, "source": self.source, "tags": list(self.tags)}

    def digest(self, where: str) -> str:
        """What marks it as taken, wherever its file lies: its content and where it goes."""
        content = (self.text, *self.tags)
        is_plain = not any("\0" in part for part in content)
        marked = "\0".join((where, *content)) if is_plain else json.dumps((where, *content))
        return hashlib.sha256(marked.encode("utf-8")).hexdigest()


def destination(namespace: str, author: str) -> str:
    """Where a memory goes, as `Item.digest` takes it."""
    return f"{namespace}\0{author}"


def files_of(path: Path) -> tuple[list[Path], list[Path]]:
    """The files to read, sorted, and what a folder holds besides: files of unknown kinds, links
    to folders and links that lead nowhere.

    Hidden ones are in neither. Raises `ConfigError` where a folder within cannot be read.
    """
    if not path.is_dir():
        return [path], []
    known = (*MARKDOWN, *TEXTS, *LINES)
    found = sorted(_within(path))
    taken = [each for each in found if each.suffix.lower() in known and each.is_file()]
    return taken, sorted(set(found).difference(taken))


def _within(folder: Path) -> Iterator[Path]:
    """All that is no folder itself; a link to one is not followed, as it may lead back here."""
    for at, folders, names in os.walk(folder, onerror=_unreadable):
        folders[:] = [name for name in folders if not name.startswith(".")]
        links = [name for name in folders if Path(at, name).is_symlink()]
        yield from (Path(at, name) for name in (*names, *links) if not name.startswith("."))


def _unreadable(error: OSError) -> NoReturn:
    raise ConfigError(
        f"{error.filename} cannot be read: {error.strerror}",
        hint="check the path and its permissions",
    ) from None


def items_of_all(files: Mapping[Path, str]) -> list[Item]:
    """The memories of all files, by the names that their sources say.

    Raises where any file has a fault, and then names the first fault of each.
    """
    items: list[Item] = []
    faults: list[HiveError] = []
    for path, name in files.items():
        try:
            items += items_of(path, name)
        except HiveError as fault:
            faults.append(fault)
    if len(faults) > 1:
        told = [str(fault) for fault in faults[:FAULTS_SHOWN]]
        told += [f"and {len(faults) - len(told):,} more files"] * (len(faults) > len(told))
        hints = dict.fromkeys(fault.hint for fault in faults)
        raise ConfigError("\n".join(told), hint="\n".join(hints))
    if faults:
        raise faults[0]
    return items


def items_of(path: Path, name: str) -> Iterator[Item]:
    """The memories of one file; `name` is what their sources say, as far as it is text."""
    name = os.fsencode(name).decode("utf-8", "replace")
    text = _read(path)
    suffix = path.suffix.lower()
    if suffix in LINES:
        yield from _of_lines(text, name)
        return
    parts = _of_markdown(text) if suffix in MARKDOWN else _of_paragraphs(text)
    for number, part in parts:
        source = f"{name}:{number}"
        checked = checked_text(part, source)
        yield Item(checked, checked_label(source, f"the name of {source}", SOURCE_BYTES_MAX))


def _read(path: Path) -> str:
    try:
        if path.stat().st_size > FILE_BYTES_MAX:
            raise ConfigError(f"{path} exceeds {FILE_BYTES_MAX:,} bytes", hint="split the file")
        content = path.read_bytes()
    except OSError as error:
        raise ConfigError(
            f"{path} cannot be read: {error.strerror}", hint="check the path and its permissions"
        ) from None
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        number = content.count(b"\n", 0, error.start) + 1
        raise ConfigError(
            f"{path}:{number} is not UTF-8", hint="convert the file to UTF-8, or exclude it"
        ) from None


def _lines(text: str) -> list[str]:
    """As editors count them: `str.splitlines` ends lines at form feeds and in mid sentence too."""
    lines = _LINE_END.split(text)
    return lines if lines[-1] else lines[:-1]


def _of_paragraphs(text: str) -> Iterator[tuple[int, str]]:
    """Runs of lines between blank ones, with the number of their first line."""
    gathered: list[str] = []
    lines = _lines(text)
    for number, line in enumerate(lines, 1):
        if line.strip():
            gathered.append(line.rstrip())
        elif gathered:
            yield number - len(gathered), "\n".join(gathered)
            gathered = []
    if gathered:
        yield len(lines) - len(gathered) + 1, "\n".join(gathered)


class _Markdown:
    """The trail of headings, and the paragraph being gathered; a fence keeps its blank lines."""

    def __init__(self) -> None:
        self._trail: list[tuple[int, str]] = []
        self._gathered: list[str] = []
        self._start = 0
        self._lonely = 0
        """The line of the last heading, while nothing stands below it."""
        self._fence = ""

    def take(self, number: int, line: str) -> tuple[int, str] | None:
        """One line; gives the paragraph that it ends, if any."""
        found = _FENCE.match(line)
        if self._fence:
            if found and found[1].startswith(self._fence):
                self._fence = ""
            self._gathered.append(line)
            return None
        if found:
            self._fence = found[1]
        heading = None if found else _HEADING.match(line)
        if heading or not line.strip():
            done = self.finish()
            if heading:
                level = len(heading[1])
                done = done or self.lonely(level)
                self._lonely = number
                self._trail = [each for each in self._trail if each[0] < level]
                self._trail.append((level, heading[2].rstrip().rstrip("#").rstrip()))
            return done
        if not self._gathered:
            self._start, self._lonely = number, 0
        self._gathered.append(line)
        return None

    def finish(self) -> tuple[int, str] | None:
        """What was gathered last, under its trail."""
        if not self._gathered:
            return None
        trail = self._titles()
        text = "\n".join(each.rstrip() for each in self._gathered)
        self._gathered = []
        return self._start, f"{trail}\n\n{text}" if trail else text

    def lonely(self, level: int = 1) -> tuple[int, str] | None:
        """The last heading with its trail, where one of this level ends it and it says all."""
        is_all = self._lonely and self._trail[-1][0] >= level and self._trail[-1][1]
        return (self._lonely, self._titles()) if is_all else None

    def _titles(self) -> str:
        return " > ".join(title for _, title in self._trail if title)


def _of_markdown(text: str) -> Iterator[tuple[int, str]]:
    reader = _Markdown()
    for number, line in enumerate(_lines(text), 1):
        done = reader.take(number, line)
        if done:
            yield done
    last = reader.finish() or reader.lonely()
    if last:
        yield last


def _of_lines(text: str, name: str) -> Iterator[Item]:
    for number, line in enumerate(text.split("\n"), 1):
        if line.strip():
            yield _of_object(_parsed(line, f"{name}:{number}"), f"{name}:{number}")


def _parsed(line: str, place: str) -> dict[str, Any]:
    try:
        found = json.loads(line)
    except (ValueError, RecursionError):  # also what has more digits than a number may have
        raise ConfigError(f"{place} is not JSON", hint=_LINE_HINT) from None
    if not isinstance(found, dict) or not isinstance(found.get("text"), str):
        raise ConfigError(f"{place} has no `text`", hint=_LINE_HINT)
    return found


_LINE_HINT: Final = (
    'each line must be an object such as {"text": "…", "source": "…", "tags": ["…"]}'
)


def _of_object(found: dict[str, Any], place: str) -> Item:
    said = {name: value for name, value in found.items() if value is not None}
    source, tags = said.get("source", place), said.get("tags", [])
    is_list = isinstance(tags, list) and all(isinstance(tag, str) for tag in tags)
    if not isinstance(source, str) or not is_list:
        raise ConfigError(f"{place}: `source` or `tags` has the wrong type", hint=_LINE_HINT)
    text = checked_text(found["text"], place)
    try:
        return Item(
            text,
            checked_label(source, "source", SOURCE_BYTES_MAX),
            tuple(checked_tags(tuple(tags))),
        )
    except HiveError as error:
        raise ConfigError(f"{place}: {error}", hint=error.hint) from None


def batches(items: Iterable[Item], count_max: int = 256) -> Iterator[list[Item]]:
    """Portions for one call each, bounded in number and in bytes."""
    portion: list[Item] = []
    size = 0
    for item in items:
        item_size = len(item.text.encode("utf-8"))
        if portion and (len(portion) >= count_max or size + item_size > 16 * TEXT_BYTES_MAX):
            yield portion
            portion, size = [], 0
        portion.append(item)
        size += item_size
    if portion:
        yield portion
