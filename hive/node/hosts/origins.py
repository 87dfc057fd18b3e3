"""Reduces the URLs of one git repository to one text, without credentials."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote

_HOST: Final = r"(?P<host>\[[^\]]*\]|[^/:]*)"
_URL: Final = re.compile(
    rf"(?P<scheme>[\w+]+)://(?:(?P<user>[^/]*)@)?{_HOST}(?::(?P<port>\d*))?(?P<path>[^?#]*)"
)
_SCP: Final = re.compile(rf"(?:(?P<user>[^/]*)@)?{_HOST}:(?P<path>.*)")
_SERVICE_LABEL: Final = re.compile(r"^(?:ssh|altssh|www)\.(?=.*\.)")
_RELEASED_SYNTAX: Final = re.compile(r"^(?:\w+://)?(?:[^/@]*@)?|(?:\.git)?/*$")


def canonical_origin(url: str, ssh_hosts: Mapping[str, str]) -> str:
    """`host/path`, or "" for a local path. `ssh_hosts` has the host name of each SSH alias."""
    if url.startswith("file://") or not (found := _URL.match(url) or _SCP.match(url)):
        return ""
    parts = found.groupdict("")
    host, user = parts["host"].lower(), parts["user"].partition(":")[0]
    path = unquote(parts["path"]).lower().strip("/").removesuffix(".git").rstrip("/")
    if parts.get("scheme", "").lower() in ("http", "https"):
        if parts["port"] not in ("", "80", "443"):  # it may be another server
            host += f":{parts['port']}"
        if path.count("/") == 2:
            path = path.removeprefix("scm/")  # Bitbucket Server
    else:
        real = ssh_hosts.get(host, host)
        host = real if "." not in host or real in host else host
        if user not in ("", "git") and ("/" not in path or path.startswith("~/")):
            path = f"~{user}/{path.removeprefix('~/')}"  # relative to that account's home
    host = _SERVICE_LABEL.sub("", host)
    if host == "dev.azure.com":
        path = path.removeprefix("v3/").replace("/_git/", "/")
    return f"{host}/{path}"


def released_origin(url: str) -> str:
    """The text by whose digest release 0.5 knew an origin."""
    return _RELEASED_SYNTAX.sub("", url).replace(":", "/").lower()
