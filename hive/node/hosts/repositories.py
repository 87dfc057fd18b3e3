"""Identifies the git repository around a folder. It reads git's files and runs nothing.

No file of the working tree counts, so nothing that is committed can choose a project.
"""

from __future__ import annotations

import hashlib
import os
import re
import unicodedata
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.node.hosts.origins import canonical_origin, released_origin
from hive.system import birth_time_ns

NAME_LENGTH_MAX: Final = 56
DIGEST_LENGTH: Final = 16
_FILE_BYTES_MAX: Final = 2**22
_CLONE_DEPTH_MAX: Final = 4
_SECTION: Final = re.compile(r'\s*\[\s*([\w.-]+)(?:\s+"(.*?)")?\s*\](.*)')
_SETTING: Final = re.compile(r'\s*([\w-]+)\s*=((?:"[^"]*"|[^"#;])*)')


class Repository(NamedTuple):
    """Two namespace segments, and digests that are empty where they are unknown."""

    name: str
    """The last part of its origin's URL, or else `folder`."""
    folder: str
    path: str
    """Of the git directory that all worktrees share."""
    origin: str = ""
    released_origin: str = ""
    """As release 0.5 computed it."""
    inode: str = ""
    """Of the git directory's inode and birth time, which survive a rename."""
    history: str = ""
    """Of the first entry of its reflog, which survives a copy."""

    @property
    def clone(self) -> str:
        """Identifies this clone on this machine, whatever its origin is."""
        return self.inode or self.path


def repository_of(folder: str) -> Repository | None:
    """None outside a repository. Raises `ConfigError` if the folder does not exist."""
    if folder.startswith("${"):  # a host that did not expand its variable
        folder = "."
    if not os.path.isdir(folder):
        raise ConfigError(f"{folder} is not a directory", hint="--project takes a path, such as .")
    start = Path(folder).resolve()
    root = next((each for each in (start, *start.parents) if (each / ".git").exists()), None)
    if root is None or root == Path.home().resolve():  # a repository of dotfiles is no project
        return None
    return repository_at(_git_directory(root))


def repository_at(git: Path) -> Repository:
    """From the git directory that all worktrees share."""
    folder = segment_of(_root_of(git).name.removesuffix(".git"))
    origin = _origin_of(git, _CLONE_DEPTH_MAX)
    born_ns = birth_time_ns(git) if git.exists() else 0
    return Repository(
        name=segment_of(origin.rpartition("/")[2]) if origin else folder,
        folder=folder,
        path=digest_of(str(git)),
        origin=digest_of(origin),
        released_origin=digest_of(released_origin(_remote_url(git))),
        inode=digest_of(f"{git.stat().st_ino}:{born_ns}") if born_ns else "",
        history=digest_of(_text(git / "logs" / "HEAD", 1_024).partition("\n")[0]),
    )


def segment_of(name: str) -> str:
    """Any name as one namespace segment."""
    plain = unicodedata.normalize("NFKD", name.casefold()).encode("ascii", "ignore").decode()
    plain = re.sub(r"[^a-z0-9._-]+", "-", plain)[:NAME_LENGTH_MAX].strip("._-")
    return plain or f"project-{digest_of(name or '/')[:8]}"


def digest_of(text: str) -> str:
    """Empty for an empty text."""
    return text and hashlib.sha256(os.fsencode(text)).hexdigest()[:DIGEST_LENGTH]


def _git_directory(root: Path) -> Path:
    git = root / ".git"
    if os.path.isfile(git):  # a worktree or a submodule
        git = root / _text(git).removeprefix("gitdir:").strip()
    return (git / _text(git / "commondir").strip()).resolve()


def _root_of(git: Path) -> Path:
    return git.parent if git.name.startswith(".") else git


def _origin_of(git: Path, depth: int) -> str:
    """A clone of a local clone has the origin of that clone."""
    if not (url := _remote_url(git)):
        return ""
    url = _rewritten(url, git)
    if origin := canonical_origin(url, _ssh_hosts()):
        return origin
    source = (_root_of(git) / os.path.expanduser(url.removeprefix("file://"))).resolve()
    inner = _git_directory(source) if os.path.exists(source / ".git") else source
    inherited = _origin_of(inner, depth - 1) if depth else ""
    return inherited or str(source).removesuffix(".git").rstrip("/")


def _remote_url(git: Path) -> str:
    """Of the remote `origin`. Another remote may be a template that many repositories have."""
    urls = _settings(git / "config", "remote", "url")
    return next((url for remote, url in urls if remote == "origin"), "")


def _rewritten(url: str, git: Path) -> str:
    """Expands an abbreviation such as `gh:` by `url.BASE.insteadOf`.

    A full URL stays, because a mirror on one machine must not make it another project.
    """
    files = git / "config", Path.home() / ".gitconfig", Path.home() / ".config/git/config"
    rules = [rule for file in files for rule in _settings(file, "url", "insteadof")]
    fitting = [(base, short) for base, short in rules if url.startswith(short) and "." not in short]
    base, short = max(fitting, key=lambda rule: len(rule[1]), default=("", ""))
    return base + url.removeprefix(short)


def _settings(file: Path, section: str, key: str) -> Iterator[tuple[str, str]]:
    """The subsection and value of each such setting in a git configuration file."""
    current = subsection = ""
    for line in _text(file).splitlines():
        if header := _SECTION.match(line):
            current, subsection = header[1].lower(), header[2] or ""
        setting = _SETTING.match(header[3] if header else line)
        if setting and (current, setting[1].lower()) == (section, key):
            yield subsection, setting[2].strip().replace('"', "")


def _ssh_hosts() -> dict[str, str]:
    found: dict[str, str] = {}
    aliases: list[str] = []
    for line in _text(Path.home() / ".ssh" / "config").lower().splitlines():
        match line.replace("=", " ").split():
            case ["host", *names]:
                aliases = names
            case ["match", *_]:
                aliases = []
            case ["hostname", host, *_]:
                found = {each: host.replace("%h", each) for each in aliases} | found
    return found


def _text(path: Path, bytes_max: int = _FILE_BYTES_MAX) -> str:
    if not (os.path.isfile(path) and os.access(path, os.R_OK)):
        return ""
    with path.open("rb") as file:
        return os.fsdecode(file.read(bytes_max)).removeprefix("\ufeff").replace("\0", "")
