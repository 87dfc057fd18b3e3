"""Claude Code's `/cd`, forks and background tasks: with its events, and with the real program."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cli.mcp.bridge import _host_workspace
from cli.mcp.claude_code import conversation_folder
from tests.cli.mcp.claude_code_session import OPENING, PROJECTS, TASK_FACT, fact
from tests.cli.mcp.test_hosts import ISOLATED
from tests.support.custody.key_stores import require
from tests.support.hosts.repositories import repository

TEXT = "The invoice export writes CSV files"


def transcript_in(user, folder):
    return user / ".claude/projects" / re.sub("[^a-zA-Z0-9]", "-", str(folder)) / "a.jsonl"


@pytest.mark.parametrize(
    ("cwd", "name", "expected"),
    [
        ("/w/blog/src", "-w-shop", "/w/shop"),
        ("/w/blog", "-w-blog", "/w/blog"),
        ("/w/blog/vendor/lib", "-w-blog", "/w/blog"),
        ("/w/é🙂/lib", "-w----", "/w/é🙂"),
        (f"/{'x' * 300}/lib", f"-{'x' * 199}-1a2b", f"/{'x' * 300}/lib"),
        ("/w/blog", "renamed", "/w/shop"),
        ("", "renamed", "/w/shop"),
    ],
)
def test_the_transcripts_folder_names_the_project(cwd, name, expected, monkeypatch):
    monkeypatch.setenv("CLAUDE_PROJECT_DIR", "/w/shop")
    assert conversation_folder(cwd, f"/c/projects/{name}/a.jsonl") == expected


def test_a_renamed_transcript_folder_follows_only_the_cd_command(tmp_path, monkeypatch):
    monkeypatch.setenv("CLAUDE_PROJECT_DIR", "/w/shop")
    transcript = tmp_path / "a.jsonl"
    transcript.write_text('{"cwd": "/w/shop"}\n{"cwd": "/w/payroll"}\n')
    assert conversation_folder("/w/payroll", str(transcript)) == "/w/shop"
    transcript.write_text('{"relocatedCwd": "/w/wiki"}\n{"relocatedCwd": "/w/blog"}\n')
    assert conversation_folder("/w/payroll", str(transcript)) == "/w/blog"


def test_another_agents_message_gets_no_memories(project):
    project.remember(TEXT)
    for tag in ("agent-message", "teammate-message", "cross-session-message"):
        message = f'<{tag} from="tester">\n{TEXT}\n</{tag}>'
        assert project.hook(message) == []
        assert project.hook(f"Another Claude session sent a message:\n{message}") == []
    assert project.hook(f"why does <agent-message> say: {TEXT}") == [TEXT]


def test_a_fork_and_a_task_notification_get_no_memories(project):
    project.remember(TEXT)
    assert project.hook(source="fork") == []
    assert project.hook(f"<task-notification>\n<summary>{TEXT}</summary></task-notification>") == []
    assert project.hook(f"why does <task-notification> say: {TEXT}") == [TEXT]


def test_the_server_follows_the_first_root_only_under_claude_code(project, user, monkeypatch):
    monkeypatch.chdir(project.folder)
    assert _host_workspace(".", Path(project.home), "claude-code").at_roots is None
    monkeypatch.setenv("CLAUDE_PROJECT_DIR", str(project.folder))
    assert _host_workspace(".", Path(project.home), "codex").at_roots is None
    at_roots = _host_workspace(".", Path(project.home), "claude-code").at_roots
    assert at_roots([]).is_repository
    assert not at_roots([str(user), str(project.folder)]).is_repository


@pytest.mark.parametrize("is_off", [False, True])
def test_a_conversation_that_began_where_hive_is_off_is_not_captured(
    project, user, monkeypatch, is_off
):
    monkeypatch.chdir(start := repository(user / f"payroll-{is_off}"))
    if is_off:
        project.ask("mcp", "off")
    message = {"role": "user", "content": f"Raise the salary, {is_off}"}
    entries = [
        {"type": "user", "sessionId": "s", "cwd": str(start), "message": message},
        {"type": "relocated", "sessionId": "s", "relocatedCwd": str(project.folder)},
    ]
    (transcript := transcript_in(user, project.folder)).parent.mkdir(parents=True)
    transcript.write_text("".join(f"{json.dumps(entry)}\n" for entry in entries))
    done = project.type("mcp", "hook", f"--project={project.folder}", f"--transcript={transcript}")
    assert done.exit_code == 0, done.output
    captured = project.client.list(prefix="home/conversations")["memories"]
    assert (message["content"] in str(captured)) != is_off


@pytest.mark.slow
@pytest.mark.release
def test_the_real_program_gets_the_memories_of_its_current_project(tmp_path, pytestconfig):
    require(pytestconfig, "claude", "git", "ip", "unshare")
    done = subprocess.run(
        [*ISOLATED, sys.executable, "-m", "tests.cli.mcp.claude_code_session"],
        cwd=pytestconfig.rootpath,
        env={"HOME": str(tmp_path), "PATH": os.environ["PATH"]},
        capture_output=True,
        text=True,
        timeout=1_200,
    )
    assert done.returncode == 0, done.stderr
    seen = json.loads(done.stdout)
    messages = seen["messages"]
    given = {step: [x for x in PROJECTS if fact(x) in text] for step, text in messages.items()}
    assert given["shell"] == given["off"] == ["shop"]
    assert given["moved"] == ["shop", "blog"]
    assert "<task-notification>" in messages["task"]
    assert TASK_FACT not in messages["task"]
    assert messages["fork"].count(OPENING) == 1
    notes = {text.split()[-1]: name.split("-")[0] for text, name in seen["notes"].items()}
    assert notes == {"shell": "home/shop", "moved": "home/blog"}
