"""Stores a finished conversation through the importers, without credentials or tool output."""

from __future__ import annotations

import re
import subprocess
import sys
import time
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

from hive.client.client import Client, connect
from hive.errors import NotPermitted, StateError
from hive.memory.credentials import credential_in
from hive.memory.projects import Project
from hive.node.hosts.repositories import Repository

from ..common.session import Session
from .connection import LocalNode, agent_options
from .projects import open_project

if TYPE_CHECKING:
    from hive.importers.marks import Marks
    from hive.importers.model import Item

WAIT_S: Final = 2
"""Codex gives the hook at most 3 s, so the import runs in a process that can outlive it."""
TURN_WAIT_S: Final = 600
"""How long a capture waits for another import in the home."""
_SECRET: Final = re.compile(
    r"(://[^\s:/@]{0,64}:)[^\s/]{1,256}(?=@)"
    r"|((?:passw(?:or)?d|passphrase|secret|token|(?:api|access|private|secret)[_-]?key)"
    r"""["']?(?:[ \t]{0,32}[=:]\s{0,32}|\sis:\s|\sis\s(?=[^\s\d]{0,64}\d))["']?"""
    r"""|--(?:password|token|api-key)\s["']?(?!-)"""
    r"|Bearer\s(?=\S{16})|Authorization:\sBasic\s)"
    r"""[^\s"'(\[]{6,}+(?![(\[])""",
    re.IGNORECASE,
)
"""A secret without a published format, after the text that introduces it."""


def start(session: Session, agent: str, folder: str, transcript: str) -> None:
    """Runs `capture` in the background. Its errors go to mcp/capture.log in the home."""
    if not (transcript and Path(transcript).is_file() and LocalNode(session).has_home):
        return  # a session without messages has no transcript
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


def destination_of(client: Client, project: str) -> str:
    """The namespace of captures. Raises `NotPermitted` if other organisations may hold it."""
    found = client.capabilities()
    if (default := found["default_namespace"]).partition("/")[0] != found["org"]:
        raise NotPermitted(
            f"conversations are not captured below {default}, which may be shared",
            hint=f"set `namespace` in config.toml to {found['org']} or a namespace below it",
        )
    return Project(default, project).conversations


def capture(session: Session, agent: str, repository: Repository | None, transcript: Path) -> None:
    """Stores the messages that the project's conversations do not have yet."""
    from hive.importers.files import read
    from hive.importers.model import destination
    from hive.importers.writing import Importer

    document = read(transcript, transcript.name)
    with closing(LocalNode(session)) as node:
        node.ensure(agent, may_create=False)
    with connect(session.home, **agent_options(agent)) as client, _marks(session.home) as marks:
        if (project := open_project(client, repository, session.home)).is_off:
            return
        namespace = destination_of(client, project.name)
        where = marks.name_of(destination(namespace, client.call("destination")["author"]))
        # By text, because a resumed or forked session repeats its messages under new ids.
        by_text = {item.digest(where): item for item in _screened(document.items)[::-1]}
        document.items = [item for key, item in by_text.items() if key not in marks.taken][::-1]
        if document.items:
            Importer(client, marks, [document], namespace=namespace, keep_old=True).run()


def _screened(items: list[Item]) -> list[Item]:
    """Drops each message with a key or token in any of its pieces, and masks passwords."""
    dropped = {x.source for x in items if credential_in(f"{x.text}\0{x.metadata}".encode())}
    return [
        replace(each, text=_SECRET.sub(r"\1\2***", each.text))
        for each in items
        if each.kind == "message" and each.source not in dropped
    ]


def _marks(home: Path) -> Marks:
    from hive.importers.marks import Marks, marks_file

    for _ in range(TURN_WAIT_S):
        with suppress(StateError):
            return Marks(marks_file(home))
        time.sleep(1)
    return Marks(marks_file(home))
