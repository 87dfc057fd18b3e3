"""Decides whether an event comes from a host for which the hook was installed.

Several other programs run the hooks in Claude Code's settings, and copy its events' names. So an
event needs evidence of a host: a transcript in that host's folder, or else that host's own form.
An installed command names only a home and an agent, so the hosts' settings say whose hook it is.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from .hosts import INSTALLABLE, settings_paths

CLAUDE_CODE: Final = "claude-code"
_PLAIN_FIELDS: Final = frozenset({"prompt", "cwd", "session_id", "source", "transcript_path"})
"""An event with only these was written by hand: every host names its events."""
_COMMON_FIELDS: Final = _PLAIN_FIELDS | {"hook_event_name", "reason", "model", "permission_mode"}
_SOURCES: Final = (None, "startup", "resume", "clear", "compact", "fork")


def possible_senders(event: Mapping[str, object]) -> frozenset[str]:
    """The installable hosts of which the event has evidence; all if it was written by hand."""
    if event.keys() <= _PLAIN_FIELDS:
        return frozenset(INSTALLABLE)
    name = event.get("hook_event_name")
    hosts = [
        host
        for host, about in INSTALLABLE.items()
        if name and name in (*about.events, about.compression_event)
    ]
    if keepers := _transcript_keepers(event.get("transcript_path")):
        return keepers.intersection(hosts)
    return frozenset(host for host in hosts if _has_form_of(host, event))


def _transcript_keepers(transcript: object) -> frozenset[str]:
    """The hosts in whose folder it is. The plugin for opencode sends none."""
    if not (isinstance(transcript, str) and transcript) or "\0" in transcript:
        return frozenset()
    path = os.path.expanduser(transcript)
    folders = {os.path.realpath(folder) for folder in Path(os.path.abspath(path)).parents}
    return frozenset(
        host
        for host in INSTALLABLE
        if host != "opencode" and os.path.realpath(settings_paths(host)[1].parent) in folders
    )


def _has_form_of(host: str, event: Mapping[str, object]) -> bool:
    if host == "cursor":  # the names of its events are its own
        return True
    if event.get("source") not in _SOURCES or ("session_id" in event and "cwd" not in event):
        return False
    further_fields = event.keys() - _COMMON_FIELDS
    match host:
        case "claude-code":
            # Its child processes inherit the variable, so that alone is no evidence.
            file = f"/{event.get('session_id')}.jsonl"
            is_own = "cwd" in event and str(event.get("transcript_path", file)).endswith(file)
            return is_own and not further_fields and bool(os.environ.get("CLAUDECODE"))
        case "codex":
            # An ephemeral session has no transcript.
            is_own = "turn_id" in event or event.get("transcript_path", "") is None
            return is_own or not further_fields
        case "gemini":
            return further_fields <= {"timestamp", "trigger"}
    return not further_fields and "transcript_path" not in event


def hook_owners(home: Path, agent: str) -> frozenset[str]:
    """The hosts that a hook is for. Empty for one that the user wrote, which answers any host."""
    return frozenset(host for host in INSTALLABLE if host == agent or _has_hook(host, home, agent))


def _has_hook(host: str, home: Path, agent: str) -> bool:
    try:
        text = settings_paths(host)[1].read_text(encoding="utf-8", errors="replace")
    except OSError:  # the host cannot read it either
        return False
    words = ["hook", "--home", str(home.absolute()), "--agent", agent]
    command = words if host == "opencode" else shlex.join(words)
    endings = (json.dumps(command, ensure_ascii=escapes)[1:] for escapes in (True, False))
    return any(each in text for each in endings)
