"""Asks git which files of a folder it ignores."""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from hive.errors import ConfigError
from hive.node.hosts.git import git_environment


def ignored_files(folder: Path, files: Sequence[Path]) -> list[Path]:
    """Those of `files` that git ignores. Raises `ConfigError` if git is needed and fails.

    Nested repositories count, and so does a `.gitignore` outside any repository.
    """
    parents = {file.parent for file in files}
    inner = {path for parent in parents for path in (parent, *parent.parents)}
    inner = {path for path in inner if path.is_relative_to(folder)}
    ignored: set[Path] = set()
    if any(os.path.exists(path / ".git") for path in (folder, *folder.resolve().parents)):
        ignored |= _listed(folder)
    elif any(os.path.exists(path / ".gitignore") for path in inner):
        with tempfile.TemporaryDirectory() as empty:
            _git(Path(empty), "init", "--bare", "--quiet")
            ignored |= _listed(folder, f"--git-dir={empty}", "--work-tree=.")
    for path in inner - {folder}:
        if os.path.exists(path / ".git"):
            ignored |= _listed(path)
    return [file for file in files if ignored and not ignored.isdisjoint((file, *file.parents))]


def _listed(folder: Path, *options: str) -> set[Path]:
    names = _git(folder, *options, "ls-files", "-z", "--others", "--ignored", "--exclude-standard")
    return {folder / os.fsdecode(name) for name in names.split(b"\0") if name}


def _git(folder: Path, *words: str) -> bytes:
    command = ["git", "-c", "core.fsmonitor=false", *words]  # a repository could name a program
    env = git_environment()
    try:
        return subprocess.run(command, cwd=folder, env=env, capture_output=True, check=True).stdout
    except subprocess.CalledProcessError as error:
        reason = os.fsdecode(error.stderr).strip()
    except OSError as error:
        reason = str(error)
    raise ConfigError(
        f"git cannot list the ignored files of {folder}: {reason}",
        hint="check that git is installed, and that `git status` works there",
    )
