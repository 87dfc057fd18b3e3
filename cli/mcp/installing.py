"""Adds hive's server and hooks to the user's settings of a host, or removes them.

Hive's entry and hooks are recognised by their command, so a repeat changes them in place. It
keeps the agent, whose rights may be restricted. Otherwise each install applies only its own
options: a waiver never passes to an agent for which it was not given.
"""

from __future__ import annotations

import hashlib
import json
import re
import shlex
from pathlib import Path
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.paths import NO_USER_FOLDER

from .hosts import (
    COMPRESSION_EVENT,
    INSTALLABLE,
    program,
    require_expanded_folder,
    settings,
    settings_paths,
)
from .settings_files import SettingsFile

CLAUDE_RULE: Final = "mcp__hive"
TIMEOUT_S: Final = 30
"""A hook has its own, shorter deadline. Codex allows at most 3 s at the end of a session."""
_OWN_HOOK: Final = re.compile(r"hive(?:\.cli)?'? mcp hook ")
_OWN_SERVER: Final = re.compile(r"'mcp', '--home', .*'--agent', .*'--project', ")
_AGENT_OPTION: Final = re.compile(r"\0--agent[=\0]([^\0]+)")
_PLUGIN: Final = Path(__file__).with_name("opencode_plugin.js")


class Setup(NamedTuple):
    """What to install."""

    host: str
    home: Path
    agent: str
    approves: bool = False
    captures: bool = False

    @property
    def server(self) -> list[str]:
        """The command line of the server. Cursor does not start it in the project's folder."""
        folder = "${workspaceFolder}" if self.host == "cursor" else "."
        return [*program(), "mcp", *self._options, "--project", folder, "--profile", "lean"]

    @property
    def hook(self) -> list[str]:
        """The command line of every hook."""
        return [*program(), "mcp", "hook", *self._options]

    @property
    def _options(self) -> list[str]:
        return ["--home", str(self.home.absolute()), "--agent", self.agent]


def installed_agent(host: str) -> str:
    """The agent that the host's entry `hive` names, also if the user wrote it; empty if none."""
    require_expanded_folder(host)
    (key,) = settings(host, ["hive"], {})[0]
    entry = SettingsFile(settings_paths(host)[0]).member(key).get("hive")
    match entry:
        case {"args": list(words)} | {"command": list(words)}:
            found = _AGENT_OPTION.search("\0".join(map(str, words)))
            return found[1] if found else ""
    return ""


def edit(setup: Setup, *, undo: bool) -> list[SettingsFile]:
    """The files that must change, edited and not yet saved."""
    require_expanded_folder(setup.host)
    paths = settings_paths(setup.host)
    if any(path.is_relative_to(NO_USER_FOLDER) for path in paths):
        raise ConfigError(
            "this user has no home folder, where the host's settings would be", hint="set HOME"
        )
    files = {path: SettingsFile(path) for path in paths}
    servers, hooks = (files[path] for path in paths)
    saved = SettingsFile(setup.home / "mcp" / f"replaced-{setup.host}.json")
    was_installed = _edit_server(servers, saved, setup, undo)
    about = INSTALLABLE[setup.host]
    start, prompt, end = about.events
    if setup.host == "opencode":
        _edit_plugin(hooks, setup, undo)
    else:
        for event in filter(None, (start, prompt, about.compression_event, end)):
            is_wanted = not undo and (setup.captures or event != end)
            _edit_hook(hooks, servers, event, setup, is_wanted)
    if setup.host == "cursor":
        hooks.data.setdefault("version", 1)
        if hooks.data.keys() == {"version"} and (hooks.before is None or was_installed):
            hooks.data.clear()
    if setup.host == "claude-code":
        allowed = hooks.member("permissions", "allow", kind=list)
        if CLAUDE_RULE not in allowed:
            allowed += [CLAUDE_RULE] if setup.approves else []
        elif not (was_installed or undo):
            saved.data["allowed"] = True  # the user's own rule stays
        elif was_installed and not (setup.approves or "allowed" in saved.data):
            allowed.remove(CLAUDE_RULE)
        hooks.prune("permissions", "allow")
    if undo:
        saved.data.clear()
    return [each for each in (saved, *files.values()) if each.after() != each.before]


def _edit_server(file: SettingsFile, saved: SettingsFile, setup: Setup, undo: bool) -> bool:
    """Returns whether hive was installed. A user's own entry waits in `saved` for the undo."""
    ((key, entries),) = settings(setup.host, setup.server, {})[0].items()
    servers = file.member(key)
    old = servers.get("hive")
    is_own = isinstance(old, dict) and bool(_OWN_SERVER.search(str(old)))
    if not undo:
        if not is_own:
            saved.data = {} if old is None else {"hive": old}
        waiver = INSTALLABLE[setup.host].waiver
        kept = {name: old[name] for name in old if name not in waiver} if is_own else {}
        servers["hive"] = kept | entries["hive"] | (waiver if setup.approves else {})
    elif is_own and "hive" in saved.data:
        servers["hive"] = saved.data["hive"]
    elif is_own:
        del servers["hive"]
    file.prune(key)
    return is_own


def _edit_hook(
    file: SettingsFile, config: SettingsFile, event: str, setup: Setup, is_wanted: bool
) -> None:
    is_flat = setup.host == "cursor"
    handler: dict[str, Any] = {} if is_flat else {"type": "command"}
    handler |= {"command": shlex.join(setup.hook), "timeout": TIMEOUT_S}
    if setup.host == "gemini":
        handler |= {"name": "hive", "timeout": TIMEOUT_S * 1_000}
    elif (setup.host, event) == ("codex", "SessionEnd"):
        handler["timeout"] = 3
    groups = file.member("hooks", event, kind=list)
    lists: list[Any] = [isinstance(each, dict) and each.get("hooks") for each in groups]
    lists = [groups] if is_flat else lists
    places = [
        (number, at)
        for number, handlers in enumerate(lists)
        for at, each in enumerate(handlers if isinstance(handlers, list) else ())
        if isinstance(each, dict) and _OWN_HOOK.search(str(each.get("command")))
    ]
    snake_case = re.sub(r"\B(?=[A-Z])", "_", event).lower()
    trust_key = f"{file.path}:{snake_case}"
    for number, at in reversed(places[is_wanted:]):
        del lists[number][at]
        if not (is_flat or lists[number]):
            del groups[number]
        if setup.host == "codex":
            config.member("hooks", "state").pop(f"{trust_key}:{number}:{at}", None)
            config.prune("hooks", "state")
    if is_wanted and places:
        lists[places[0][0]][places[0][1]] = handler
    elif is_wanted:
        places.append((len(groups), 0))
        # Gemini CLI sends the trigger `auto` before every request to its model, and waits.
        matcher = {"matcher": "manual"} if event == COMPRESSION_EVENT else {}
        groups.append(handler if is_flat else matcher | {"hooks": [handler]})
    if is_wanted and setup.approves and setup.host == "codex":
        state = config.member("hooks", "state", f"{trust_key}:{places[0][0]}:{places[0][1]}")
        state["trusted_hash"] = _trust_hash(snake_case, handler)
    file.prune("hooks", event)


def _trust_hash(event: str, handler: dict[str, Any]) -> str:
    """What Codex records when its user trusts a hook. If that changes, Codex asks the user."""
    identity = {"event_name": event, "hooks": [handler | {"async": False}]}
    canonical = json.dumps(identity, ensure_ascii=False, separators=(",", ":"), sort_keys=True)
    return f"sha256:{hashlib.sha256(canonical.encode()).hexdigest()}"


def _edit_plugin(file: SettingsFile, setup: Setup, undo: bool) -> None:
    template = _PLUGIN.read_text(encoding="utf-8")
    if not file.data or "hive mcp install" in file.data:
        file.data = "" if undo else template.replace("[/* command */]", json.dumps(setup.hook))
    elif not undo:
        raise ConfigError(f"{file.path} is another plugin", hint="rename it; no file was changed")
