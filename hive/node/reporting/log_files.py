"""Reopens the files behind stdout and stderr, so that they can be rotated by renaming."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from hive.node.reporting.logs import Log


class LogFiles:
    """The regular files that this process's output went to when it started."""

    def __init__(self, known: Path) -> None:
        """Without /proc, only the file `known` is recognised."""
        self._paths: dict[int, Path] = {}
        for descriptor in (1, 2):
            for path in (Path(f"/proc/self/fd/{descriptor}").resolve(), known.absolute()):
                with suppress(OSError):  # the path is missing or cannot be read
                    if path.is_file() and os.path.samestat(path.stat(), os.fstat(descriptor)):
                        self._paths[descriptor] = path

    def reopen(self, log: Log) -> None:
        """Appends to each path from now on. If one cannot be opened, the old file stays in use."""
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NONBLOCK | os.O_NOCTTY
        for descriptor, path in self._paths.items():
            try:
                opened = os.open(path, flags, 0o600)
            except OSError as error:
                hint = "let the node's user write there, then send SIGHUP again"
                log.write("error", "log_not_reopened", reason=str(error), hint=hint)
            else:
                os.dup2(opened, descriptor)
                os.close(opened)
