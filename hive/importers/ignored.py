"""Asks git which files of a folder it ignores."""

from __future__ import annotations

import os
import subprocess
import tempfile
import unicodedata
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.node.projects.git import git_environment

_NO_REPOSITORY: Final = b"not a git repository (or any"
_STALE_OR_NO_REPOSITORY: Final = b"not a git repository"
"""Also for a `.git` file without its target. The tree around it lists that folder's files."""


class _Tree(NamedTuple):
    """A work tree, and the options with which git finds its repository."""

    root: Path
    options: tuple[str, ...] = ()


def ignored_files(
    folder: Path, files: Sequence[Path], unreadable: Sequence[Path], *, only_below: bool = False
) -> list[Path]:
    """Those of the files and `unreadable` folders that git ignores.

    Nested repositories count, and so does a `.gitignore` outside any repository. A link is ignored
    if its target is, because git records only the target's path. With `only_below`, a folder that
    is itself ignored counts as outside its repository. Raises `ConfigError` if git is needed and
    fails.
    """
    files = [*files, *unreadable]
    real = folder.resolve()
    places = {file: real / file.relative_to(folder) for file in files}
    targets = {file: Path(os.path.realpath(file)) for file in files if os.path.islink(file)}
    parents = {path.parent for path in (*places.values(), *targets.values())}
    inner = {path for parent in parents for path in (parent, *parent.parents)}
    with ExitStack() as stack:
        trees = _trees(real, sorted(inner), stack, only_below)
        ignored = {name for tree in trees for name in _listed(tree, real)}
        # git's list lacks what it cannot read, and what is outside the folder.
        unlisted = [path for path in targets.values() if not path.is_relative_to(real)]
        unlisted += [real / path.relative_to(folder) for path in unreadable]
        ignored |= {_composed(path) for path in unlisted if _is_ignored(trees, path)}

    @cache
    def is_listed(path: Path) -> bool:
        return _composed(path) in ignored or (path != path.parent and is_listed(path.parent))

    return [
        file
        for file in (files if ignored else ())
        if is_listed(places[file]) or (file in targets and is_listed(targets[file]))
    ]


def _composed(path: Path) -> str:
    """On macOS, git composes the accents in a name, and the file system does not."""
    return unicodedata.normalize("NFC", str(path))


def _trees(folder: Path, inner: Iterable[Path], stack: ExitStack, only_below: bool) -> list[_Tree]:
    """The work tree that has the folder, and then those of `inner` that are nested in it."""
    root = _root_of(folder)
    if only_below and root and root != folder:
        name = f"./{folder.relative_to(root)}"
        root = root if _git(root, "check-ignore", "--quiet", name).returncode else None
    inner = [path for path in inner if path.is_relative_to(root or folder)]
    trees = [_Tree(root)] if root else []
    if not root and any(os.path.exists(path / ".gitignore") for path in inner):
        empty = stack.enter_context(tempfile.TemporaryDirectory())
        _git(Path(empty), "init", "--bare", "--quiet")
        trees.append(_Tree(folder, (f"--git-dir={empty}", f"--work-tree={folder}")))
    nested = (path for path in inner if path != root and os.path.exists(path / ".git"))
    return trees + [
        _Tree(path) for path in nested if _root_of(path, _STALE_OR_NO_REPOSITORY) == path
    ]


def _root_of(folder: Path, allowed: bytes = _NO_REPOSITORY) -> Path | None:
    """Only git knows whether a `.git` counts: its search stops at a mount point, for example."""
    if not any(os.path.exists(path / ".git") for path in (folder, *folder.parents)):
        return None
    done = _git(folder, "rev-parse", "--is-inside-work-tree", "--show-cdup", allowed=allowed)
    is_inside, _, steps_up = os.fsdecode(done.stdout).partition("\n")
    return Path(os.path.normpath(folder / steps_up.strip())) if is_inside == "true" else None


def _listed(tree: _Tree, folder: Path) -> set[str]:
    """The ignored paths of a tree that are in the folder."""
    if folder.is_relative_to(tree.root):
        start = folder
    elif tree.root.is_relative_to(folder):
        start = tree.root
    else:
        return set()
    words = "ls-files", "-z", "--others", "--ignored", "--exclude-standard"
    names = _git(start, *tree.options, *words).stdout.split(b"\0")
    return {_composed(start / os.fsdecode(name)) for name in names if name}


def _is_ignored(trees: Sequence[_Tree], path: Path) -> bool:
    """By the innermost tree that has the path, or because a tree around that one ignores it."""
    for tree in reversed(trees):
        if tree.root in path.parents:
            # With a slash, a folder also matches a pattern for its contents, such as `data/*`.
            name = f"./{path.relative_to(tree.root)}{'/' if os.path.isdir(path) else ''}"
            if not _git(tree.root, *tree.options, "check-ignore", "--quiet", name).returncode:
                return True
            path = tree.root
    return False


def _git(folder: Path, *words: str, allowed: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    """Raises `ConfigError`, unless the failure is an answer or has `allowed` in its message."""
    command = ["git", "-c", "core.fsmonitor=false", *words]  # a repository could name a program
    try:
        done = subprocess.run(command, cwd=folder, env=git_environment(), capture_output=True)
    except OSError as error:
        reason = str(error)
    else:
        is_answer = done.returncode == 1 and "check-ignore" in words
        if not done.returncode or is_answer or (allowed and allowed in done.stderr):
            return done
        reason = os.fsdecode(done.stderr).strip()
    raise ConfigError(
        f"git cannot list the ignored files of {folder}: {reason}",
        hint="check that git is installed, and that `git status` works there; "
        "or pass `--no-gitignore` to read all files",
    )
