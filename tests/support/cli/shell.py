"""Runs `hive` command lines in this process."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result

from cli.main import main


def typed(line: str) -> Result:
    """Runs a command line with `HIVE_PASSPHRASE_FD` unset."""
    return CliRunner(env={"HIVE_PASSPHRASE_FD": None}).invoke(main, line.split())


def done(line: str) -> Result:
    """Like `typed`, but asserts success."""
    result = typed(line)
    assert result.exit_code == 0, result.stderr
    return result


class Laptop:
    """Runs commands against one home."""

    def __init__(self, home: Path) -> None:
        self.home = home

    def type(self, *words: str, stdin: str | bytes | None = None) -> Result:
        environment = {"HIVE_HOME": str(self.home), "HIVE_PASSPHRASE_FD": None}
        return CliRunner(env=environment).invoke(main, list(words), input=stdin)

    def ask(self, *words: str) -> dict[str, Any]:
        done = self.type(*words, "--json")
        assert done.exit_code == 0, done.output
        found: dict[str, Any] = json.loads(done.stdout)
        return found
