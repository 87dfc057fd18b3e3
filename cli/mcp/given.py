"""Which memories a conversation already has, so that the hooks do not repeat them.

No hook is told when the user withdraws a prompt, which also removes its memories from the context.
They therefore count as given only if the transcript shows an answer, and only for a few prompts.

A conversation's file has one word a line: `start` or `prompt:SIZE` for each event, with the size
of the transcript at that time, and then the ids that the event got.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from hive.node.layout import CONFIG_FILE

from ..common.session import Session
from .event import Event

KEPT_S: Final = 30 * 86_400
"""How long the ids of an idle conversation are kept."""
PROMPT_COUNT_MAX: Final = 8
"""A prompt's memories are withheld from this many further prompts."""
TURN_BYTES_MAX: Final = 2**20
_START, _PROMPT = "start", "prompt:"
_ANSWER: Final = re.compile(rb'"(?:role|type)":\s*"(?:assistant|gemini)"')
_INTERRUPTION: Final = b'"[Request interrupted by user'


@contextmanager
def given_ids(session: Session, agent: str, event: Event) -> Iterator[list[str]]:
    """The ids that the conversation has, under a lock. Those that the caller adds are saved."""
    if not event.conversation:
        yield []
        return
    folder = session.home / "mcp" / "conversations"
    if not (session.home / CONFIG_FILE).exists():  # with --url
        folder = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "hive/hooks")
    name = hashlib.sha256(json.dumps([agent, event.conversation]).encode()).hexdigest()[:32]
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        file = (folder / name).open("a+", encoding="ascii", errors="replace")
    except OSError as error:
        session.say(f"warning: memories may be repeated: {error}")
        yield []
        return
    with file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        words = [] if event.has_lost_context else file.read().split()
        opening, prompts = _parse(words)
        if prompts and event.prompt is not None and _is_unanswered(event, prompts[-1][0]):
            prompts.pop()
        count = len(given := [*opening, *(id for _, ids in prompts for id in ids)])
        yield given
        if event.prompt is None:
            opening += given[count:]
        else:
            prompts.append((_transcript_bytes(event), given[count:]))
        file.truncate(0)
        print(_START, *opening, sep="\n", file=file)
        for size, ids in prompts[-PROMPT_COUNT_MAX:]:
            print(f"{_PROMPT}{size}", *ids, sep="\n", file=file)
    if not words:
        _remove_idle(folder, (folder / name).stat().st_mtime - KEPT_S)


def _parse(words: list[str]) -> tuple[list[str], list[tuple[int, list[str]]]]:
    """The ids given at the start, and for each prompt the transcript's size and its ids."""
    opening, prompts = list[str](), list[tuple[int, list[str]]]()
    for word in words:
        if word.startswith(_PROMPT) and (size := word.removeprefix(_PROMPT)).isdecimal():
            prompts.append((int(size), []))
        elif word != _START:
            (prompts[-1][1] if prompts else opening).append(word)
    return opening, prompts


def _transcript_bytes(event: Event) -> int:
    return os.path.getsize(event.transcript) if os.path.isfile(event.transcript) else 0


def _is_unanswered(event: Event, offset: int) -> bool:
    """Whether the transcript shows that the turn from this offset was stopped."""
    if not (os.path.isfile(event.transcript) and os.access(event.transcript, os.R_OK)):
        return False
    with open(event.transcript, "rb") as file:
        file.seek(offset)
        turn = file.read(TURN_BYTES_MAX)
    return _INTERRUPTION in turn or not _ANSWER.search(turn)


def _remove_idle(folder: Path, before_s: float) -> None:
    for each in folder.iterdir():
        with suppress(FileNotFoundError):  # another hook was first
            if each.stat().st_mtime < before_s:
                each.unlink()
