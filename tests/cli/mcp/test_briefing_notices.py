"""The line with which the opening hook reports a problem of the project."""

import json
import subprocess

from cli.mcp.briefing import HEADING, NOTICE_PREFIX
from hive.memory import sharing
from hive.node.runtime.first_catch_up import FirstCatchUp


def hook_lines(project, **event):
    done = project.type("mcp", "hook", stdin=json.dumps({"cwd": str(project.folder), **event}))
    assert done.exit_code == 0, done.output
    output = json.loads(done.stdout or "{}")
    lines = output.get("hookSpecificOutput", {}).get("additionalContext", "").splitlines()
    notices = [line.replace(NOTICE_PREFIX, "hive:") for line in lines if NOTICE_PREFIX in line]
    assert output.get("systemMessage", "").splitlines() == notices
    return lines


def test_the_opening_hook_reports_a_pause_with_or_without_memories(project, monkeypatch):
    assert hook_lines(project) == []
    monkeypatch.setattr(sharing, "_pause", lambda *_: sharing.State.PAUSED_RESTORED)
    (notice,) = hook_lines(project)
    assert notice.startswith(NOTICE_PREFIX)
    assert "stay private, because this home was restored" in notice
    project.remember("Use tabs")
    assert hook_lines(project)[:2] == [notice, HEADING]
    assert hook_lines(project, prompt="What is the capital of Peru?") == []


def test_the_opening_hook_reports_a_changed_origin_until_it_is_dismissed(project, monkeypatch):
    monkeypatch.chdir(project.folder)
    project.remember("Use tabs")

    def lines_with(owner):
        url = f"git@example.org:{owner}/transferred"
        subprocess.run(["git", "config", "remote.origin.url", url], check=True)
        return hook_lines(project)

    assert lines_with("acme")[0] == HEADING
    (notice,) = lines_with("newco")
    assert f"--namespace {project.namespace}`" in notice
    assert "origin has changed" in project.type("mcp", "share").stdout
    assert lines_with("acme")[0] == HEADING
    assert lines_with("newco") == [notice]
    project.ask("mcp", "share", "--undo")
    assert hook_lines(project) == []


def test_a_hook_says_that_its_memories_may_be_outdated(project, monkeypatch):
    project.remember("Use tabs")
    monkeypatch.setattr(FirstCatchUp, "is_pending", lambda self: True)
    notice, heading, *_ = hook_lines(project)
    assert "may be outdated. This node has not finished its first catch-up" in notice
    assert heading == HEADING
