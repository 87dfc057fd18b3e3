"""The line with which the opening hook reports a problem of the project."""

import json

from cli.mcp.briefing import HEADING, NOTICE_PREFIX
from hive.node.hosts import bindings


def hook_lines(project, **event):
    done = project.type("mcp", "hook", stdin=json.dumps({"cwd": str(project.folder), **event}))
    assert done.exit_code == 0, done.output
    output = json.loads(done.stdout or "{}")
    return output.get("hookSpecificOutput", {}).get("additionalContext", "").splitlines()


def test_the_opening_hook_reports_a_pause_with_or_without_memories(project, monkeypatch):
    assert hook_lines(project) == []
    monkeypatch.setattr(bindings, "_doubt", lambda *_: "this home was restored")
    (notice,) = hook_lines(project)
    assert notice.startswith(NOTICE_PREFIX)
    assert "stay private, because this home was restored" in notice
    project.remember("Use tabs")
    assert hook_lines(project)[:2] == [notice, HEADING]
    assert hook_lines(project, prompt="What is the capital of Peru?") == []
