"""Asks `git` about a repository, and `ssh` about a host alias. Neither opens a connection."""

from __future__ import annotations

import os
import pwd
import re
import subprocess
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

from hive.errors import StateError
from hive.node.projects.origins import SshHost
from hive.paths import user_folder

TIMEOUT_S: Final = 10
_REFLOG_BYTES_MAX: Final = 1_024
_OVERRIDE: Final = re.compile(r"GIT_(?!CONFIG_)")
"""Variables such as GIT_DIR, with which a parent process chooses a repository for every folder."""


class UnreadableRepository(StateError):
    """The folder's project is unknown. It may be turned off, so hive does nothing there."""


def git_directory(root: Path) -> Path | None:
    """The one that all worktrees share. None if git ignores the `.git` in this folder."""
    done = _git(root, "-c", "safe.bareRepository=explicit", "rev-parse", "--git-common-dir")
    if b"not a git repository (or any" in done.stderr:
        return None
    return (root / _output(root, done).removesuffix("\n")).resolve()


def origin_urls(git: Path) -> tuple[str, str]:
    """The URL of the remote `origin`, as written and with an abbreviation such as `gh:` expanded.

    Another remote may be a template that many repositories have. `git remote get-url` would also
    rewrite a full URL, but a mirror on one machine must not make it another project.
    """
    wanted = r"^(remote\.origin\.url|url\..*\.insteadof)$"
    done = _git(git, f"--git-dir={git}", "config", "--null", "--get-regexp", wanted)
    if done.returncode == 1:  # no such setting
        return "", ""
    settings = [line.partition("\n")[::2] for line in _output(git, done).split("\0")]
    url = next((value for key, value in settings if key == "remote.origin.url"), "")
    bases = {
        prefix: key.removeprefix("url.").removesuffix(".insteadof")
        for key, prefix in settings
        if key.startswith("url.") and url.startswith(prefix) and "." not in prefix
    }
    longest = max(bases, key=len, default="")
    return url, bases.get(longest, "") + url.removeprefix(longest)


def first_reflog_entry(git: Path) -> str:
    """Of HEAD, as a line of the file `logs/HEAD`. Empty before the first commit."""
    path = git / "logs" / "HEAD"
    if os.path.isfile(path) and os.access(path, os.R_OK):
        with path.open("rb") as file:
            return os.fsdecode(file.readline(_REFLOG_BYTES_MAX)).removesuffix("\n")
    return _ask_for_first_reflog_entry(git) if os.path.isdir(git / "reftable") else ""


def _ask_for_first_reflog_entry(git: Path) -> str:
    options = "--walk-reflogs", "--no-show-signature", "--date=raw"
    fields = "--format=%H%x00%gn <%ge>%x00%gd%x00%gs"
    done = _git(git, f"--git-dir={git}", "log", *options, fields, "HEAD", "--")
    match done.stdout.rstrip(b"\n").rpartition(b"\n")[2].split(b"\0"):
        case [commit, person, selector, message]:
            time = selector.removeprefix(b"HEAD@{").removesuffix(b"}")
            line = b"%s %s %s %s\t%s" % (b"0" * len(commit), commit, person, time, message)
            return os.fsdecode(line[:_REFLOG_BYTES_MAX])
    return ""


def ssh_host(alias: str) -> SshHost:
    """What ~/.ssh/config says about a host. If ssh cannot use that file, the alias stays."""
    config = user_folder() / ".ssh" / "config"
    # `Match exec` puts the name into a shell command.
    if not (os.path.isfile(config) and re.fullmatch(r"\w[\w.+-]*", alias)):
        return SshHost(alias)
    return _ask_ssh(alias, config, config.stat().st_mtime_ns)


@lru_cache(maxsize=16)
def _ask_ssh(alias: str, config: Path, _changed_ns: int) -> SshHost:
    """Cached, so that a tool server does not run the user's `Match exec` for every call."""
    try:
        done = _run(["ssh", "-G", "-F", str(config), "-o", "CanonicalizeHostname=no", alias])
    except OSError:
        return SshHost(alias)
    settings = dict(line.partition(" ")[::2] for line in os.fsdecode(done.stdout).splitlines())
    user = settings.get("user", "")
    with suppress(KeyError):  # an account without a name
        if user == pwd.getpwuid(os.getuid()).pw_name:  # ssh's default, not a setting
            user = ""
    return SshHost(settings.get("hostname", alias), user, settings.get("port", ""))


def _git(folder: Path, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    command = ["git", "-C", str(folder), *arguments]
    try:
        return _run(command, GIT_CEILING_DIRECTORIES=str(folder.parent))
    except OSError as error:
        raise UnreadableRepository(
            f"hive is off in the repository {folder}, because it cannot run git: {error.strerror}",
            hint="install git, or add its folder to the host's PATH",
        ) from None


def _output(folder: Path, done: subprocess.CompletedProcess[bytes]) -> str:
    if done.returncode:
        reason = done.stderr.decode(errors="replace").partition("\n")[0].removeprefix("fatal: ")
        raise UnreadableRepository(
            f"hive is off in {folder}, because git refuses that repository: {reason}",
            hint="run `git status` there, and correct what it reports",
        )
    return os.fsdecode(done.stdout)


def git_environment() -> dict[str, str]:
    """This process's environment, without the variables that choose another repository."""
    inherited = {name: value for name, value in os.environ.items() if not _OVERRIDE.match(name)}
    # Hosts often lack the shell's PATH. A relative entry could find a committed program.
    folders = filter(os.path.isabs, (*os.get_exec_path(), *os.get_exec_path({})))
    return inherited | {"LC_ALL": "C", "PATH": os.pathsep.join(folders)}


def _run(command: list[str], **variables: str) -> subprocess.CompletedProcess[bytes]:
    env = git_environment() | variables
    try:
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, env=env, timeout=TIMEOUT_S
        )
    except subprocess.TimeoutExpired:
        raise UnreadableRepository(
            f"cannot identify the repository: {command[0]} did not answer in {TIMEOUT_S} s",
            hint=f"check why `{' '.join(command)}` waits",
        ) from None
