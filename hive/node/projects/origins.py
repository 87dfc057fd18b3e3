"""Reduces the URLs of one git repository to one text, without credentials."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final, NamedTuple
from urllib.parse import unquote

_HOST: Final = r"(?P<host>\[[^\]]*\]|[^/:]*)"
_URL: Final = re.compile(
    rf"(?P<scheme>[\w+]+)://(?:(?P<user>[^/]*)@)?{_HOST}(?::(?P<port>\d*))?(?P<path>[^?#]*)"
)
_SCP: Final = re.compile(rf"(?:(?P<user>[^/]*)@)?{_HOST}:(?P<path>.*)")
_SERVICE_LABEL: Final = re.compile(r"^(?:ssh|altssh|www)\.(?=.*\.)")
_RELEASED_SYNTAX: Final = re.compile(r"^(?:\w+://)?(?:[^/@]*@)?|(?:\.git)?/*$")
_SERVICE_ACCOUNT: Final = re.compile(r"|_?git(?:ea|lab|olite\d?|osis)?|forgejo|gogs|org-\d+")
"""SSH accounts that all users of a server share."""
_HOSTING_SERVICE: Final = re.compile(
    r"(?:.*\.)?(?:(?:github|ghe|gitlab|dev\.azure|visualstudio)\.com|(?:bitbucket|codeberg)\.org)"
)
_GERRIT_HOST: Final = re.compile(r"gerrit|review|\.googlesource\.com$")
_GERRIT_PORT: Final = "29418"
_WEB_PREFIX: Final = re.compile(
    r"^(?:(?:(?:bitbucket|stash|git)/)?scm/(?=[^/]+/[^/]+$)|gitlab/(?=.+/)|(?:gerrit|r)/a/)"
)
"""What Bitbucket Server, GitLab and Gerrit put before a repository's path, over HTTPS only."""


class SshHost(NamedTuple):
    """The settings for a host or an alias."""

    name: str
    user: str = ""
    port: str = ""


class Remote(NamedTuple):
    """The parts of a URL that identify a repository."""

    host: str
    user: str
    port: str
    path: str
    is_web: bool
    is_relative: bool
    """Whether the path starts in the account's home."""
    ssh: SshHost


def parse_remote(url: str, ssh_host: Callable[[str], SshHost]) -> Remote | None:
    """None for a local path."""
    if url.startswith("file://") or not (found := _URL.match(url) or _SCP.match(url)):
        return None
    parts = found.groupdict("")
    scheme = parts.get("scheme", "").lower()
    path = unquote(parts["path"]).lower().strip("/").removesuffix(".git").rstrip("/")
    ssh = ssh_host(parts["host"]) if not scheme or "ssh" in scheme else SshHost(parts["host"])
    return Remote(
        host=parts["host"].lower(),
        user=parts["user"].partition(":")[0],
        port=parts.get("port", ""),
        path=path,
        is_web=scheme in ("http", "https"),
        is_relative=path.startswith("~/") or not parts["path"].startswith(("/", "~")),
        ssh=ssh._replace(name=ssh.name.lower()),
    )


def canonical_origin(remote: Remote) -> str:
    """`host/path`."""
    host = _web_host(remote) if remote.is_web else _ssh_server(remote)
    if host == "dev.azure.com" or host.endswith(".visualstudio.com"):
        return f"dev.azure.com/{_azure_path(host, remote.path)}"
    if _HOSTING_SERVICE.fullmatch(host):
        return f"{host}/{remote.path}"
    return f"{host}/{_web_path(remote) if remote.is_web else _ssh_path(remote)}"


def _web_host(remote: Remote) -> str:
    """Another port may be another server."""
    port = "" if remote.port in ("", "80", "443") else f":{remote.port}"
    return _SERVICE_LABEL.sub("", remote.host) + port


def _web_path(remote: Remote) -> str:
    """Only on Gerrit is `a/` the prefix for signed-in users. Elsewhere it is a group."""
    if _GERRIT_HOST.search(remote.host):
        return re.sub(r"^(?:(?:gerrit|r)/)?(?:a/)?", "", remote.path)
    if remote.host.startswith("gitlab."):  # it has the host to itself
        return remote.path
    return _WEB_PREFIX.sub("", remote.path)


def _ssh_server(remote: Remote) -> str:
    """Resolves an alias. A real name stays if `HostName` is only this machine's route to it."""
    written = _SERVICE_LABEL.sub("", remote.host)
    resolved = _SERVICE_LABEL.sub("", remote.ssh.name)
    if resolved in ("localhost", "127.0.0.1", "::1"):  # a tunnel
        return written
    if "." not in written or resolved in written:
        return resolved
    is_domain_name = re.search(r"\.[a-z][\w-]*$", resolved)
    is_same_domain = written.split(".")[-2:] == resolved.split(".")[-2:]
    is_route = is_same_domain or not is_domain_name or _HOSTING_SERVICE.fullmatch(written)
    return written if is_route else resolved


def _ssh_path(remote: Remote) -> str:
    user = remote.user or remote.ssh.user
    is_gerrit = (remote.port or remote.ssh.port) == _GERRIT_PORT
    if not remote.is_relative or is_gerrit or _SERVICE_ACCOUNT.fullmatch(user):
        return remote.path
    return f"~{user}/{remote.path.removeprefix('~/')}"


def _azure_path(host: str, path: str) -> str:
    """`ORG/PROJECT/REPOSITORY`. A URL may leave out a project with the repository's name."""
    if host not in ("dev.azure.com", "vs-ssh.visualstudio.com"):
        path = f"{host.partition('.')[0]}/{path}"
    fillers = ("defaultcollection", "_git", "_optimized", "_full")
    parts = [part for part in path.removeprefix("v3/").split("/") if part not in fillers]
    return "/".join([*parts, parts[1]] if len(parts) == 2 else parts)


def former_origins(remote: Remote) -> list[str]:
    """The texts whose digest a stored entry may have. They resolve only some aliases."""
    path = remote.path
    if remote.is_web:
        hosts = [_web_host(remote)]
        path = path.removeprefix("scm/") if path.count("/") == 2 else path
    else:
        is_alias = "." not in remote.host or remote.ssh.name in remote.host
        names = [remote.ssh.name, remote.host] if is_alias else [remote.host]
        hosts = [_SERVICE_LABEL.sub("", name) for name in names]
        if remote.user not in ("", "git") and ("/" not in path or path.startswith("~/")):
            path = f"~{remote.user}/{path.removeprefix('~/')}"
    azure_path = path.removeprefix("v3/").replace("/_git/", "/")
    return [f"{host}/{azure_path if host == 'dev.azure.com' else path}" for host in hosts]


def released_origin(url: str) -> str:
    """The text whose digest `mcp/projects.json` has for an origin."""
    return _RELEASED_SYNTAX.sub("", url).replace(":", "/").lower()
