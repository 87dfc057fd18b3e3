"""Decides whether an event comes from a host for which the hook was installed.

Cursor and VS Code also run the hooks in Claude Code's settings. An installed command names only a
home and an agent, so the hosts' settings say whose hook it is. That needs no second install.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Mapping
from pathlib import Path

from .hosts import INSTALLABLE


def possible_senders(event: Mapping[str, object]) -> frozenset[str]:
    """The installable hosts that send such an event. Several use the same names and fields."""
    name = event.get("hook_event_name")
    if "cursor_version" in event:
        return frozenset({"cursor"})
    if "hookEventName" in event or "sessionId" in event or event.get("source") == "new":
        return frozenset()  # VS Code
    hosts = {host for host, about in INSTALLABLE.items() if not name or name in about.events}
    if "timestamp" in event and not os.environ.get("CLAUDECODE"):  # VS Code always sends one
        hosts.discard("claude-code")
    return frozenset(hosts)


def is_for_another_host(senders: frozenset[str], home: Path, agent: str) -> bool:
    """False also for a hook that the user wrote, which answers any host."""
    if agent in senders:
        return False
    owners = {host for host in INSTALLABLE if _has_hook(host, home, agent)}
    return owners.isdisjoint(senders) if owners else agent in INSTALLABLE


def _has_hook(host: str, home: Path, agent: str) -> bool:
    from .installing import settings_paths

    try:
        text = settings_paths(host)[1].read_text(encoding="utf-8", errors="replace")
    except OSError:  # the host cannot read it either
        return False
    words = ["hook", "--home", str(home.absolute()), "--agent", agent]
    command = words if host == "opencode" else shlex.join(words)
    endings = (json.dumps(command, ensure_ascii=escapes)[1:] for escapes in (True, False))
    return any(each in text for each in endings)
