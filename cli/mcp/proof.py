"""Runs an installed server and its hooks as a host would, with a memory that it then erases."""

from __future__ import annotations

import json
import os
import subprocess
from typing import Any, Final

from hive.errors import StateError
from hive.node import clocks

from .hosts import INSTALLABLE, settings_paths
from .installing import Setup

TIMEOUT_S: Final = 120
ATTEMPT_COUNT: Final = 3
"""On a busy machine, a node that has just started can miss a hook's deadline."""


def prove(setup: Setup) -> list[str]:
    """Describes what worked. Raises `StateError` with the output of a command that did not."""
    text = f"The installation check {clocks.entropy(4).hex()} tests the hooks of {setup.host}"
    stored = {"content": text, "priority": 10, "ttl_s": 600}
    tools, written = _ask(setup, ("tools/list", {}), _call("memory_store", **stored))
    id = json.loads(written["content"][0]["text"])["id"]
    start, prompt, _ = INSTALLABLE[setup.host].events
    transcript = settings_paths(setup.host)[1].with_name("installation-check.jsonl")
    evidence = {} if setup.host == "opencode" else {"transcript_path": str(transcript)}
    try:
        for event in ({"hook_event_name": start}, {"hook_event_name": prompt, "prompt": text}):
            _require_output(setup.hook, json.dumps(event | evidence), text)
    finally:
        _ask(setup, _call("memory_delete", id=id))
    return [
        f"the server lists {len(tools['tools'])} tools, and stores and erases a memory",
        "both hooks give that memory",
    ]


def _call(tool: str, **arguments: Any) -> tuple[str, dict[str, Any]]:
    return "tools/call", {"name": tool, "arguments": arguments}


def _ask(setup: Setup, *requests: tuple[str, dict[str, Any]]) -> list[Any]:
    client = {"name": "hive mcp install", "version": "1"}
    hello = {"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": client}
    lines = [
        json.dumps({"jsonrpc": "2.0", "id": id, "method": method, "params": params}) + "\n"
        for id, (method, params) in enumerate([("initialize", hello), *requests])
    ]
    done = _run(setup.server, "".join(lines))
    replies = (json.loads(line) for line in done.stdout.splitlines() if line.startswith("{"))
    results = {each["id"]: each["result"] for each in replies if "result" in each}
    errors = [each["content"][0]["text"] for each in results.values() if each.get("isError")]
    if errors or len(results) < len(lines):
        raise _failure("server", "\n".join(errors) or done.stderr or "it did not answer in time")
    return [results[id] for id in range(1, len(lines))]


def _require_output(command: list[str], event: str, text: str) -> None:
    for _ in range(ATTEMPT_COUNT):
        if text in (done := _run(command, event)).stdout:
            return
    raise _failure("hook", done.stderr or "it did not give the stored memory")


def _run(command: list[str], given: str) -> subprocess.CompletedProcess[str]:
    """Outside any repository, so that no project is created."""
    try:
        return subprocess.run(
            command,
            input=given,
            capture_output=True,
            encoding="utf-8",
            cwd="/",
            env=os.environ | {"CLAUDE_PROJECT_DIR": ""},
            timeout=TIMEOUT_S,
        )
    except subprocess.TimeoutExpired:
        raise _failure("command", f"no answer in {TIMEOUT_S} s") from None
    except OSError as error:  # in a moved environment, the script names a missing interpreter
        hint = "if its virtual environment was moved, create it again; no setting was changed"
        raise StateError(f"cannot run {command[0]}: {error.strerror}", hint=hint) from None


def _failure(what: str, output: str) -> StateError:
    hint = "remove that cause and repeat this; the host's settings are as they were"
    return StateError(f"the installed {what} failed: {output.strip()}", hint=hint)
