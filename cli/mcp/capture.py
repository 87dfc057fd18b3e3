"""Reads the transcript of a finished conversation, and gives its messages to the node."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, suppress
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from hive.batches import batched_by_size
from hive.client.client import connect
from hive.errors import HiveError, StateError
from hive.node.captures.capture_failures import Capture, clear_failure, failures, record_failure
from hive.node.ownership import require_owner
from hive.node.projects.repositories import repository_of

from ..common.session import Session
from .claude_code import visited_folders
from .connection import LocalNode, agent_options
from .projects import open_project

WAIT_S: Final = 2
"""Codex gives the hook at most 3 s, so the capture runs in a process that can outlive it."""
RETRY_COUNT_MAX: Final = 16
"""The failed captures that one capture repeats."""
FORK_PAUSE_MS: Final = 2_000
"""In a fork, the first pause of this length ends the messages that Codex copied."""
BATCH_COUNT_MAX: Final = 256
BATCH_BYTES_MAX: Final = 2**20


def start(session: Session, agent: str, folder: str, transcript: str) -> None:
    """Runs `capture` in the background. Its errors go to mcp/capture.log in the home."""
    if not (transcript and Path(transcript).is_file() and LocalNode(session).has_home):
        return  # a session without messages has no transcript
    require_owner(session.home)
    command = [sys.executable, "-P", "-m", "hive.cli", "mcp", "hook", f"--agent={agent}"]
    command += [f"--home={session.home}", f"--project={folder}", f"--transcript={transcript}"]
    (session.home / "mcp").mkdir(mode=0o700, exist_ok=True)
    with (path := session.home / "mcp" / "capture.log").open("ab") as log:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )
    with suppress(subprocess.TimeoutExpired):
        if process.wait(WAIT_S):
            raise StateError("the conversation was not captured", hint=f"see {path}")
    process.returncode = 0  # it outlives us; this prevents Popen's ResourceWarning


def capture(session: Session, agent: str, folder: str, transcript: Path) -> None:
    """Captures a conversation, and then the earlier ones that failed."""
    _attempt(session, Capture(agent, os.path.abspath(folder), str(transcript.absolute())))
    for earlier in list(failures(session.home))[:RETRY_COUNT_MAX]:
        if not os.path.exists(earlier.transcript):
            session.say(f"warning: {earlier.transcript} was deleted before it could be captured")
            clear_failure(session.home, earlier)
        elif not os.path.isdir(earlier.folder):  # its project is unknown, and may be turned off
            session.say(
                f"warning: {earlier.transcript} is not captured, because {earlier.folder} was "
                "deleted; `hive import` can still read it"
            )
            clear_failure(session.home, earlier)
        else:
            with suppress(HiveError):  # it is recorded again
                _attempt(session, earlier)


def send(session: Session, agent: str, project: str, items: list[dict[str, Any]]) -> str:
    """Returns the namespace. Without items, it only checks that the node would accept them."""
    done = session.call("capture", items=items, project=project, author=agent)
    session.warn(done)
    return str(done["namespace"])


def _attempt(session: Session, wanted: Capture) -> None:
    try:
        _capture(session, wanted)
    except Exception as error:
        if LocalNode(session).has_home:
            hint = f"; {error.hint}" if isinstance(error, HiveError) and error.hint else ""
            record_failure(session.home, wanted, f"{error}{hint}")
        raise
    clear_failure(session.home, wanted)


def _capture(session: Session, wanted: Capture) -> None:
    agent = wanted.agent
    with closing(LocalNode(session)) as node:
        node.ensure(agent, may_create=False)
    with connect(session.home, **agent_options(agent)) as client:
        visited = filter(os.path.isdir, visited_folders(Path(wanted.transcript)))
        projects = [
            open_project(client, repository_of(folder)) for folder in (wanted.folder, *visited)
        ]
        project = next((each for each in projects if each.is_off), projects[0])
        agent = agent or client.call("destination")["author"]  # a token may name it
    # Also if the project is off: the node then records which messages it must never capture.
    for batch in _batches(_messages(session, Path(wanted.transcript))):
        send(session, agent, project.name, batch)


def _messages(session: Session, transcript: Path) -> list[dict[str, Any]]:
    from hive.importers.files import read
    from hive.importers.model import UnknownFormat
    from hive.memory.conversations import MESSAGE_KIND
    from hive.node.captures.masking import without_credentials

    try:
        document = read(transcript, transcript.name)
    except UnknownFormat:
        content = transcript.read_bytes()
        if b'"sessionId"' in content and b'"user"' not in content:  # it ended before any prompt
            return []
        raise
    if count := document.left_out_count:
        session.say(f"warning: lines of {transcript} that could not be read: {count}")
    messages = [item for item in document.items if item.kind == MESSAGE_KIND]
    items = [message.as_argument() for message in messages]
    if copied_ms := _fork_time_ms(transcript):
        for message, item in zip(messages, items, strict=True):
            if message.created_at_ms - copied_ms >= FORK_PAUSE_MS:
                break
            copied_ms = message.created_at_ms or copied_ms
            item.pop("created_at_ms", None)
    # The node checks this too, but the pieces of one message may fall into two batches.
    return without_credentials(items)


def _fork_time_ms(transcript: Path) -> int:
    """When a Codex session was forked, or 0. The copied messages have that time, not their own."""
    with transcript.open("rb") as file, suppress(ValueError, RecursionError):  # another format
        match json.loads(file.readline()):
            case {"timestamp": str(time), "payload": {"forked_from_id": str()}}:
                return round(datetime.fromisoformat(time).timestamp() * 1_000)
    return 0


def _batches(items: list[dict[str, Any]]) -> Iterator[list[dict[str, Any]]]:
    return batched_by_size(
        items, lambda item: len(str(item).encode()), BATCH_BYTES_MAX, BATCH_COUNT_MAX
    )
