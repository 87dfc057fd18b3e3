"""Identifies the git repository around a folder.

No file of the working tree counts, so nothing that is committed can choose a project.
"""

from __future__ import annotations

import hashlib
import os
import re
import unicodedata
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.node.projects.git import (
    UnreadableRepository,
    first_reflog_entry,
    git_directory,
    origin_urls,
    ssh_host,
)
from hive.node.projects.origins import (
    SshHost,
    canonical_origin,
    former_origins,
    parse_remote,
    released_origin,
)
from hive.paths import read_path, user_folder
from hive.system import birth_time_ns

NAME_LENGTH_MAX: Final = 56
DIGEST_LENGTH: Final = 16
FORMER_ORIGIN_COUNT_MAX: Final = 4
_CLONE_DEPTH_MAX: Final = 4


class Repository(NamedTuple):
    """Two namespace segments, and digests that are empty where they are unknown."""

    name: str
    """The last part of its origin's URL, or else `folder`."""
    folder: str
    path: str
    """Of the git directory that all worktrees share."""
    origin: str = ""
    released_origin: str = ""
    """As `mcp/projects.json` has it."""
    inode: str = ""
    """Of the git directory's inode and birth time, which survive a rename."""
    history: str = ""
    """Of the first entry of its reflog, which survives a copy."""
    former_origins: Sequence[str] = ()
    """As a stored entry may have it, the likeliest first. Empty if that is `origin`."""
    written_origin: str = ""
    """With its ssh alias unresolved. Empty if that is `origin`."""

    def as_argument(self) -> dict[str, Any]:
        """Without empty fields."""
        return {name: value for name, value in self._asdict().items() if value}

    def has_origin(self, digest: str) -> bool:
        """Whether this is the digest of its origin, or a former one."""
        return digest in (self.origin, *self.former_origins)

    @property
    def clone(self) -> str:
        """Identifies this clone on this machine, whatever its origin is."""
        return self.inode or self.path

    @property
    def clone_url(self) -> str:
        """Identifies this clone together with its URL as it is written."""
        return digest_of(f"{self.clone} {self.written_origin or self.origin}")

    @property
    def key(self) -> str:
        """The best digest that it has: of its origin, or else of its folder."""
        return self.origin or self.inode or digest_of(self.path + self.history)


def repository_of(folder: str) -> Repository | None:
    """None outside a repository.

    Raises `ConfigError` if the folder does not exist, and `UnreadableRepository`.
    """
    if folder.startswith("${"):  # a host that did not expand its variable
        folder = "."
    if not (folder and os.path.isdir(read_path(folder))):
        raise ConfigError(f"{folder} is not a directory", hint="--project takes a path, such as .")
    start = read_path(folder).resolve()
    for root in (start, *start.parents):
        if not os.path.exists(root / ".git"):
            continue
        if root == user_folder().resolve():  # a repository of dotfiles is no project
            return None
        if git := git_directory(root):
            return repository_at(git)
    return None


def repository_at(git: Path) -> Repository:
    """From the git directory that all worktrees share."""
    folder = segment_of(_root_of(git).name.removesuffix(".git"))
    url, expanded = origin_urls(git)
    origin, *former = _origins_of(git, url, expanded, _CLONE_DEPTH_MAX)
    former = list(dict.fromkeys(former)) if set(former) - {origin} else []
    remote = parse_remote(expanded, SshHost)
    written = canonical_origin(remote) if remote else origin
    born_ns = birth_time_ns(git) if git.exists() else 0
    return Repository(
        name=segment_of(origin.rpartition("/")[2]) if origin else folder,
        folder=folder,
        path=digest_of(str(git)),
        origin=digest_of(origin),
        released_origin=digest_of(released_origin(url)),
        inode=digest_of(f"{git.stat().st_ino}:{born_ns}") if born_ns else "",
        history=digest_of(first_reflog_entry(git)),
        former_origins=tuple(map(digest_of, former)),
        written_origin="" if written == origin else digest_of(written),
    )


def segment_of(name: str) -> str:
    """Any name as one namespace segment."""
    plain = unicodedata.normalize("NFKD", name.casefold()).encode("ascii", "ignore").decode()
    plain = re.sub(r"[^a-z0-9._-]+", "-", plain)[:NAME_LENGTH_MAX].strip("._-")
    return plain or f"project-{digest_of(name or '/')[:8]}"


def digest_of(text: str) -> str:
    """Empty for an empty text."""
    return text and hashlib.sha256(os.fsencode(text)).hexdigest()[:DIGEST_LENGTH]


def _root_of(git: Path) -> Path:
    return git.parent if git.name.startswith(".") else git


def _origins_of(git: Path, url: str, expanded: str, depth: int) -> list[str]:
    """The origin, then its former forms. A clone of a local clone has those of that clone."""
    if not url:
        return [""]
    if remote := parse_remote(expanded, ssh_host):
        # A former digest may leave the abbreviations of included files unexpanded.
        written = parse_remote(url, ssh_host) or remote
        return [canonical_origin(remote), *former_origins(remote), *former_origins(written)]
    source = (_root_of(git) / os.path.expanduser(expanded.removeprefix("file://"))).resolve()
    if depth and os.path.isdir(source):
        with suppress(UnreadableRepository):  # then its path identifies it
            inner = git_directory(source) if os.path.exists(source / ".git") else source
            if inner and (inherited := _origins_of(inner, *origin_urls(inner), depth - 1))[0]:
                return inherited
    return [str(source).removesuffix(".git").rstrip("/")]
