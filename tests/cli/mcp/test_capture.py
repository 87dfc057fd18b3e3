"""Hosts' transcripts, imported and captured."""

import json

import pytest

from hive.importers.files import read

AT = "2026-03-14T09:00:00.000Z"
TOKEN = "ghp_" + "aB3dE6gH9" * 4


def codex(*prompts, id="s1"):
    def entry(type, /, **payload):
        return {"timestamp": AT, "type": type, "payload": payload}

    def message(role, text):
        content = [{"type": "output_text" if role == "assistant" else "input_text", "text": text}]
        return entry("response_item", type="message", role=role, content=content)

    return [
        entry("session_meta", id=id),
        message("developer", "HIDDEN memories"),
        message("user", "# AGENTS.md instructions for /x\n\n<INSTRUCTIONS>HIDDEN</INSTRUCTIONS>"),
        message("user", "<environment_context>\nHIDDEN\n</environment_context>"),
        message("user", "<user_shell_command>HIDDEN</user_shell_command>"),
        entry("response_item", type="function_call_output", output="HIDDEN"),
        entry("event_msg", type="user_message", message="HIDDEN copy"),
        message("assistant", "The hinge is oiled"),
        *(message("user", each) for each in prompts),
    ]


def gemini(*prompts, id="s2"):
    def message(id, type, content, **more):
        return {"id": id, "timestamp": AT, "type": type, "content": content, **more}

    return [
        {"sessionId": id, "projectHash": "ab", "kind": "main"},
        message("a", "user", [{"text": "<session_context>HIDDEN</session_context>"}]),
        message("b", "user", [{"text": "I ran the following shell command:\nHIDDEN"}]),
        message("c", "user", [{"functionResponse": {"output": "HIDDEN"}}, {"text": "HIDDEN"}]),
        message("d", "info", "HIDDEN"),
        message("e", "gemini", ""),
        message("e", "gemini", "The hinge is oiled", toolCalls=[{"result": "HIDDEN"}]),
        message("f", "user", "HIDDEN by a rewind"),
        {"$rewindTo": "f"},
        {"$set": {"messages": [message("g", "gemini", "The hinge is oiled")]}},
        *(
            message(f"p{n}", "user", [{"text": x}, {"text": "<hook_context>HIDDEN</hook_context>"}])
            for n, x in enumerate(prompts)
        ),
    ]


def claude(*prompts, id="s3"):
    result = [{"type": "tool_result", "content": "HIDDEN"}]
    said = [("user", result), ("assistant", "The hinge is oiled"), *(("user", x) for x in prompts)]
    return [
        {"sessionId": id, "timestamp": AT, "type": role, "message": {"content": content}}
        for role, content in said
    ]


def saved(path, records, end=""):
    path.write_text("".join(f"{json.dumps(each)}\n" for each in records) + end)
    return path


@pytest.mark.parametrize("session", [codex, gemini])
def test_a_session_gives_its_messages_with_roles_and_dates(session, tmp_path):
    items = read(saved(tmp_path / "a.jsonl", session("Oil <b>it</b>"), '{"cut'), "a").items
    assert [(each.text, each.tags, each.created_at_ms) for each in items] == [
        ("The hinge is oiled", ("assistant",), 1_773_478_800_000),
        ("Oil <b>it</b>", ("user",), 1_773_478_800_000),
    ]


def test_an_older_gemini_session_in_one_object_is_read(tmp_path):
    head, *messages = (each for each in gemini("Oil it") if "$set" not in each)
    items = read(saved(tmp_path / "a.json", [head | {"messages": messages[:6]}]), "a").items
    assert [each.text for each in items] == ["The hinge is oiled"]


@pytest.mark.parametrize("session", [codex, gemini, claude])
def test_a_capture_has_no_credentials_and_is_never_repeated(session, project, tmp_path):
    def capture(name, records):
        path = saved(tmp_path / name, records)
        done = project.type("mcp", "hook", f"--project={project.folder}", f"--transcript={path}")
        assert done.exit_code == 0, done.output
        found = project.client.list(prefix=f"home/conversations/{project.name}")["memories"]
        return {each["text"]: each["id"] for each in found}, len(found)

    secrets = (
        f"use {TOKEN}",
        f"{'A long preface. ' * 5_000}{TOKEN}",
        "run DB_PASSWORD=hunter22 psql postgres://ann:s3cret@db, then token = get_token()",
        "the password is tr0ub4dor, and the token is invalid",
        "my password is: correcthorse for mysql --password hunter22 with api_key   =  abcdefgh",
    )
    prompt = f"Oil the hinge, {session.__name__}"  # once forgotten, no project captures it
    first, count = capture("a.jsonl", session(prompt, *secrets))
    assert sorted(first) == [
        prompt,
        "The hinge is oiled",
        "my password is: *** for mysql --password *** with api_key   =  ***",
        "run DB_PASSWORD=*** psql postgres://ann:***@db, then token = get_token()",
        "the password is *** and the token is invalid",
    ]
    project.client.forget([first[prompt]])
    resumed = session(prompt, *secrets, "Now the lock", id="resumed")
    assert capture("b.jsonl", resumed)[1] == capture("b.jsonl", resumed)[1] == count
    assert not any("hinge" in each for each in project.hook() + project.hook("is the hinge oiled?"))
    assert project.client.recall("oiled hinge", project=project.name)["hits"]


def test_a_session_without_a_transcript_is_no_error(project):
    assert project.hook(hook_event_name="SessionEnd", transcript_path=None) == []


@pytest.mark.parametrize("session", [codex, gemini, claude])
@pytest.mark.parametrize(
    "damage",
    [b'{"type": "us\n', b'{"a": "\xf0\x9f\n', b"\0" * 9_000, b"12\n", b'{"type": 3}\n', b"{\n"],
    ids=["torn", "torn character", "NULs", "number", "wrong type", "brace"],
)
def test_a_damaged_line_costs_only_that_line(session, damage, tmp_path):
    lines = [f"{json.dumps(each)}\n".encode() for each in session("Oil it", "Half \ud83d")]
    variants = [[*lines[:at], damage, *lines[at:]] for at in range(len(lines) + 1)]
    for variant in (*variants, [damage, *lines[1:]]):
        (path := tmp_path / "a.jsonl").write_bytes(b"".join(variant))
        assert [x.text for x in read(path, "a").items] == ["The hinge is oiled", "Oil it", "Half ?"]


def test_the_words_after_a_slash_command_are_kept(tmp_path):
    form = "<command-name>/fix</command-name>\n<command-args>{}</command-args>"
    path = saved(tmp_path / "a.jsonl", claude(form.format("the hinge"), form.format("")))
    assert [each.text for each in read(path, "a").items][1:] == ["/fix the hinge"]


def test_doctor_reports_a_failed_capture_until_a_later_one_repeats_it(project, tmp_path):
    def capture(name, *options):
        path = saved(tmp_path / f"{name}.jsonl", claude(name))
        words = f"--project={project.folder}", f"--transcript={path}", *options
        return project.type("mcp", "hook", *words).exit_code

    def reported():
        findings = project.client.call("doctor")["findings"]
        return " ".join(each["detail"] for each in findings if each["code"] == "capture_failed")

    assert (capture("alpha", "--agent=late"), capture("beta")) == (1, 0)
    assert "no agent 'late'" in reported()
    project.ask("agent", "issue", "late")
    assert (capture("gamma"), reported()) == (0, "")
    assert project.client.search("alpha")["hits"]


def test_a_failed_capture_is_given_up_with_a_warning_if_its_folder_is_gone(project, tmp_path):
    def capture(name, folder):
        path = saved(tmp_path / f"{name}.jsonl", claude(name))
        return project.type("mcp", "hook", f"--project={folder}", f"--transcript={path}")

    def is_reported():
        return any(x["code"] == "capture_failed" for x in project.client.call("doctor")["findings"])

    assert capture("orphan", tmp_path / "deleted").exit_code
    assert is_reported()
    assert "orphan.jsonl is not captured" in capture("next", project.folder).stderr
    assert not is_reported()
    assert not project.client.search("orphan")["hits"]
