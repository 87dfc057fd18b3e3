"""The settings that add hive to each MCP host."""

from __future__ import annotations

import json
import os
import shlex
import sys
from pathlib import Path
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.paths import user_folder

HOSTS: Final = {
    "claude-code": "Run this command",
    "claude-desktop": "Add this to claude_desktop_config.json",
    "codex": "Add this to ~/.codex/config.toml",
    "cursor": "Add this to ~/.cursor/mcp.json",
    "gemini": "Add this to ~/.gemini/settings.json",
    "opencode": "Add this to ~/.config/opencode/opencode.json",
    "vscode": "Add this to .vscode/mcp.json",
    "windsurf": "Add this to ~/.config/devin/mcp_config.json or, in older versions, to "
    "~/.codeium/windsurf/mcp_config.json",
    "generic": "Add this to the host's MCP settings",
}
NOTES: Final = {
    "vscode": "For the portable .mcp.json, which Copilot CLI also reads, use `hive mcp config "
    "generic`.",
    "windsurf": "Windsurf is now called Devin Desktop. If it does not list hive, use the file that "
    "its MCP settings open.",
}
"""Printed after the settings."""
_FOLDER_VARIABLES: Final = {
    "claude-code": "CLAUDE_CONFIG_DIR",
    "codex": "CODEX_HOME",
    "gemini": "GEMINI_CLI_HOME",
    "opencode": "XDG_CONFIG_HOME",
}
COMPRESSION_EVENT: Final = "PreCompress"
APPROVAL: Final = (
    "Without asking you, the model can store, change and erase memories wherever its agent may, "
    "also in commons, which other organisations of a federation read."
)


class Host(NamedTuple):
    """A host that `hive mcp install` knows."""

    title: str
    events: tuple[str, str, str]
    """Of the hooks at the start, for each prompt and, if hive reads its sessions, at the end."""
    step: str
    """What the user must still do."""
    unasked: str
    """What the user must do unless approval is waived; empty if the host does not ask."""
    waiver: dict[str, Any]
    """The keys of the server's entry that waive approval."""
    compression_event: str = ""
    """Of a further hook, if the host sends no start event after it has compressed its context."""


INSTALLABLE: Final = {
    "claude-code": Host(
        "Claude Code",
        ("SessionStart", "UserPromptSubmit", "SessionEnd"),
        "restart Claude Code.",
        "allow each tool when it asks. `claude -p` cannot ask: for that, repeat with --approve.",
        {},
    ),
    "codex": Host(
        "Codex",
        ("SessionStart", "UserPromptSubmit", "SessionEnd"),
        "restart Codex. It waits for hive, and does not start without it until you use --undo.",
        "trust hive's hooks with /hooks, and allow each write when it asks. `codex exec` cannot "
        "ask: for that, repeat with --approve.",
        {"default_tools_approval_mode": "approve"},
    ),
    "cursor": Host(
        "Cursor",
        ("sessionStart", "beforeSubmitPrompt", ""),
        "restart Cursor, enable hive in its MCP settings, and allow each tool when it asks. This "
        "set-up follows its documentation, and was not run in it.",
        "",
        {},
    ),
    "gemini": Host(
        "Gemini CLI",
        ("SessionStart", "BeforeAgent", "SessionEnd"),
        "restart Gemini CLI, and trust your project's folder when it asks.",
        "allow each tool when it asks. `gemini -p` cannot ask: for that, repeat with --approve.",
        {"trust": True},
        COMPRESSION_EVENT,
    ),
    "opencode": Host(
        "opencode",
        ("SessionStart", "UserPromptSubmit", ""),
        "restart opencode. It runs tools without asking, unless its `permission` setting says so. "
        "With any plugin, it first downloads a package; offline, set npm_config_offline=true, or "
        "each start waits for a minute.",
        "",
        {},
    ),
}


def program() -> list[str]:
    """The command `hive` by its absolute path, because hosts often lack the shell's PATH."""
    script = Path(sys.executable).with_name("hive")
    return [str(script)] if script.exists() else [sys.executable, "-P", "-m", "hive.cli"]


def settings(host: str, command: list[str], env: dict[str, str]) -> tuple[dict[str, Any], str]:
    """The host's settings as data, and as the text to paste."""
    server = {"command": command[0], "args": command[1:], **({"env": env} if env else {})}
    data: dict[str, Any] = {"mcpServers": {"hive": server}}
    if host == "claude-code":
        if "--project" in command:  # installed; otherwise the model must first search for the tools
            data["mcpServers"]["hive"] = server | {"alwaysLoad": True}
        variables = [f"--env={name}={value}" for name, value in env.items()]
        # The default scope is the current project, which suits only a project's namespace.
        add = ["claude", "mcp", "add", "--scope", "local" if "--namespace" in command else "user"]
        return data, shlex.join([*add, "hive", *variables, "--", *command])
    if host == "codex":
        waits = {"required": True}  # or `codex exec` starts without a server that needs over 1 s
        values = {"command": command[0], "args": command[1:], **waits}
        values |= {f"env.{name}": value for name, value in env.items()}
        lines = (
            f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in values.items()
        )
        return {"mcp_servers": {"hive": server | waits}}, "\n".join(["[mcp_servers.hive]", *lines])
    if host == "opencode":
        local = {"type": "local", "command": command, **({"environment": env} if env else {})}
        data = {"mcp": {"hive": local}}
    if host == "vscode":
        data = {"servers": {"hive": {"type": "stdio", **server}}}
    return data, json.dumps(data, indent=2)


def require_expanded_folder(host: str) -> None:
    """Raises `ConfigError` if the variable that moves the host's settings starts with `~`.

    Claude Code takes that for a folder in each working folder, and Codex does not start.
    """
    variable = _FOLDER_VARIABLES.get(host, "")
    if (value := os.environ.get(variable, "")).startswith("~"):
        raise ConfigError(
            f"{variable} is {value}, but {INSTALLABLE[host].title} does not expand `~`",
            hint=f'give the full path, as in export {variable}="$HOME/{value.partition("/")[2]}"',
        )


def settings_paths(host: str) -> tuple[Path, Path]:
    """The files of the server and of the hooks. Like the hosts, it does not expand `~`."""

    def folder(variable: str, default: str = "") -> Path:
        return Path(os.environ.get(variable) or user_folder() / default).absolute()

    match host:
        case "claude-code":
            hooks = folder("CLAUDE_CONFIG_DIR", ".claude") / "settings.json"
            return folder("CLAUDE_CONFIG_DIR") / ".claude.json", hooks
        case "codex":
            base = folder("CODEX_HOME", ".codex")
            base = base.resolve() if os.environ.get("CODEX_HOME") else base  # as Codex does
            return base / "config.toml", base / "hooks.json"
        case "gemini":
            both = folder("GEMINI_CLI_HOME") / ".gemini/settings.json"
            return both, both
        case "opencode":
            base = folder("XDG_CONFIG_HOME", ".config") / "opencode"
            choices = [base / "opencode.json", base / "opencode.jsonc"]
            present = [each for each in choices if each.exists()]
            own = [each for each in present if b'"hive"' in each.read_bytes()]
            return (own or present or choices[:1])[-1], base / "plugins/hive.js"
    return user_folder() / ".cursor/mcp.json", user_folder() / ".cursor/hooks.json"
