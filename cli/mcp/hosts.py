"""The settings that add hive to each MCP host."""

from __future__ import annotations

import json
import shlex
from typing import Any, Final

HOSTS: Final = {
    "claude-code": "Run this command",
    "claude-desktop": "Add this to claude_desktop_config.json",
    "codex": "Add this to ~/.codex/config.toml",
    "cursor": "Add this to ~/.cursor/mcp.json",
    "gemini": "Add this to ~/.gemini/settings.json",
    "vscode": "Add this to .vscode/mcp.json",
    "windsurf": "Add this to ~/.codeium/windsurf/mcp_config.json",
    "generic": "Add this to the host's MCP settings",
}


def settings(host: str, command: list[str], env: dict[str, str]) -> tuple[dict[str, Any], str]:
    """The host's settings as data, and as the text to paste."""
    server = {"command": command[0], "args": command[1:], **({"env": env} if env else {})}
    data: dict[str, Any] = {"mcpServers": {"hive": server}}
    if host == "claude-code":
        variables = [f"--env={name}={value}" for name, value in env.items()]
        # The default scope is the current project, which suits only a project's namespace.
        add = ["claude", "mcp", "add", "--scope", "local" if "--namespace" in command else "user"]
        return data, shlex.join([*add, "hive", *variables, "--", *command])
    if host == "codex":
        values = {"command": command[0], "args": command[1:]}
        values |= {f"env.{name}": value for name, value in env.items()}
        lines = (
            f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in values.items()
        )
        return {"mcp_servers": {"hive": server}}, "\n".join(["[mcp_servers.hive]", *lines])
    if host == "vscode":
        data = {"servers": {"hive": {"type": "stdio", **server}}}
    return data, json.dumps(data, indent=2)
