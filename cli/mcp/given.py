"""Which memories a conversation already has, so that the hooks do not repeat them.

No hook is told when the user withdraws a prompt, which also removes its memories from the context.
They therefore count as given only if the transcript shows an answer, and only for a few prompts.

A conversation's file has one word a line: `start` or `prompt:SIZE` for each event, with the size
of the transcript at that time, and then the ids that the event got.

Gemini CLI loses the opening memories in three ways, and its next prompt then gets them again:

- `/compress` has a hook, which writes the word `lost` after `start`.
- The hook of an automatic compression runs before the host decides whether to compress, so only a
  summary in the transcript proves one.
- A resumed conversation lacks every message that starts with a hook's output, so the start event
  writes `lost` too. It prints nothing, because `gemini -p` would put that in front of the prompt,
  and the next resume would drop both.

The prompt that got the opening keeps the word `lost`, in case it is withdrawn. An opening that came
with a prompt survives a resume, and has the word `resent`.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from hive.node.layout import CONFIG_FILE
from hive.node.ownership import other_owner
from hive.paths import read_path, user_folder

from ..common.session import Session
from .event import Event

KEPT_S: Final = 30 * 86_400
"""How long the ids of an idle conversation are kept."""
PROMPT_COUNT_MAX: Final = 8
"""A prompt's memories are withheld from this many further prompts."""
TURN_BYTES_MAX: Final = 2**20
_START: Final = "start"
_PROMPT: Final = "prompt:"
_LOST: Final = "lost"
_RESENT: Final = "resent"
_SUMMARY: Final = re.compile(
    rb'":\s*"(?:<state_snapshot>|Got it\. Thanks for the additional context!")'
)
"""A JSON value that is Gemini CLI's summary, or the fixed reply that it inserts after one."""
_ANSWER: Final = re.compile(rb'"(?:role|type)":\s*"(?:assistant|gemini)"')
_INTERRUPTION: Final = b'"[Request interrupted by user'


class Given:
    """The ids that a conversation has, and those that the current event adds."""

    def __init__(self, words: list[str], event: Event) -> None:
        self._event = event
        self._opening, self._prompts = _parse(words)
        self._added: list[str] = []
        self.lacks_opening = _LOST in self._opening or self._has_new_summary()
        if self._prompts and event.prompt is not None:
            offset, ids = self._prompts[-1]
            if _is_unanswered(event, offset):
                self._prompts.pop()
                self.lacks_opening |= _LOST in ids
        if self.lacks_opening or event.has_lost_context:
            self._opening, self._prompts = [], []

    def __contains__(self, id: str) -> bool:
        lists = (self._opening, self._added, *(ids for _, ids in self._prompts))
        return any(id in ids for ids in lists)

    def add(self, ids: Iterable[str], *, is_opening: bool) -> None:
        """Ids of the opening are withheld until the context is lost, others for a few prompts."""
        (self._opening if is_opening else self._added).extend(ids)

    def words(self) -> list[str]:
        """The content of the conversation's file after this event."""
        words, prompts = [_START, *self._opening], list(self._prompts)
        if self._event.prompt is not None:
            marks = [_LOST] if self.lacks_opening else []
            words += [_RESENT] if self.lacks_opening else []
            prompts.append((_transcript_bytes(self._event), [*marks, *self._added]))
        elif self.lacks_opening or self._event.has_lost_context:
            # The next search for a summary starts here.
            prompts.append((_transcript_bytes(self._event), []))
        for size, ids in prompts[-PROMPT_COUNT_MAX:]:
            words += [f"{_PROMPT}{size}", *ids]
        return words

    def _has_new_summary(self) -> bool:
        """Whether Gemini CLI has compressed the conversation since the last prompt."""
        if "gemini" not in self._event.senders or not _has_transcript(self._event):
            return False
        with open(self._event.transcript, "rb") as file:
            file.seek(self._prompts[-1][0] if self._prompts else 0)
            return any(map(_SUMMARY.search, file))


@contextmanager
def given_ids(session: Session, agent: str, event: Event) -> Iterator[Given]:
    """The ids that the conversation has, under a lock. Those that the caller adds are saved."""
    with _words(session, agent, event) as words:
        yield (given := Given(words, event))
        words[:] = given.words()


def lacks_opening(session: Session, agent: str, event: Event) -> bool:
    """Whether the conversation has lost its opening, and no hook has given it since."""
    if not (event.conversation and "gemini" in event.senders and _has_home(session)):
        return False
    with _words(session, agent, event) as words:
        return Given(words, event).lacks_opening


def defer_opening(session: Session, agent: str, event: Event) -> bool:
    """Leaves the opening to the next prompt if this event removes it. Returns whether it does."""
    if not (event.conversation and _has_home(session)):
        return False
    with _words(session, agent, event) as words:
        is_kept = _RESENT in words and not event.has_lost_context
        if is_kept and not Given(words, event).lacks_opening:
            return False
        words[:] = [_START, _LOST]
    return True


@contextmanager
def _words(session: Session, agent: str, event: Event) -> Iterator[list[str]]:
    """The words of the conversation's file, under a lock. The caller's changes are saved."""
    if not event.conversation:
        yield []
        return
    folder = session.home / "mcp" / "conversations"
    if not _has_home(session) or other_owner(session.home) is not None:  # with --url, or as root
        folder = (
            read_path(os.environ.get("XDG_CACHE_HOME") or user_folder() / ".cache") / "hive/hooks"
        )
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
        is_new = not (words := file.read().split())
        yield words
        file.truncate(0)
        file.writelines(f"{word}\n" for word in words)
    if is_new:
        _remove_idle(folder, (folder / name).stat().st_mtime - KEPT_S)


def _has_home(session: Session) -> bool:
    return (session.home / CONFIG_FILE).exists()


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


def _has_transcript(event: Event) -> bool:
    return os.path.isfile(event.transcript) and os.access(event.transcript, os.R_OK)


def _is_unanswered(event: Event, offset: int) -> bool:
    """Whether the transcript shows that the turn from this offset was stopped."""
    if not _has_transcript(event):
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
