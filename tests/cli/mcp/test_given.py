"""Gemini CLI gets its opening memories again after it has lost them, and only then."""

import json

import pytest

from tests.cli.mcp.helpers import install

RULE = "Never run the seed script against production"
CSV = "The CSV export must use semicolons because the customer opens it in German Excel."
TASK, THANKS = "add a VAT column to the CSV export", "thanks"
ANSWER = {"type": "gemini", "content": "Done."}
SUMMARY = {"type": "user", "content": [{"text": "<state_snapshot>A shop</state_snapshot>"}]}
REPLY = {"type": "gemini", "content": [{"text": "Got it. Thanks for the additional context!"}]}


class Gemini:
    """Sends the events of one conversation, and writes its transcript."""

    def __init__(self, project, user):
        self._project, self._transcript = project, user / ".gemini/tmp/session.jsonl"
        self._transcript.parent.mkdir(parents=True)
        self._transcript.touch()

    def record(self, *entries):
        with self._transcript.open("a") as file:
            file.writelines(f"{json.dumps(entry)}\n" for entry in entries)

    def send(self, name, prompt=None, **fields):
        fields |= {"session_id": self._project.name, "transcript_path": str(self._transcript)}
        event = {"hook_event_name": name, "cwd": str(self._project.folder), "prompt": prompt}
        words = "mcp", "hook", f"--home={self._project.home}", "--agent=me"
        done = self._project.type(*words, stdin=json.dumps(event | fields))
        assert done.exit_code == 0, done.output
        return [text for text in (RULE, CSV) for _ in range(done.stdout.count(text))]

    def ask(self, prompt):
        given = self.send("BeforeAgent", prompt)
        self.record(ANSWER)
        return given


@pytest.fixture
def gemini(project, user):
    project.remember(RULE, priority=9)
    project.remember(CSV)
    host = Gemini(project, user)
    assert host.send("SessionStart", source="startup") == [RULE, CSV]
    assert host.ask(TASK) == []
    return host


def test_the_prompt_after_a_manual_compression_gets_the_opening_once(gemini):
    assert gemini.send("PreCompress", trigger="manual") == []
    gemini.record(SUMMARY, REPLY)
    assert gemini.ask(TASK) == [RULE, CSV]
    assert not any(gemini.ask(TASK) for _ in range(10))


@pytest.mark.parametrize("entry", [SUMMARY, REPLY], ids=["summary", "reply"])
def test_only_the_transcript_proves_an_automatic_compression(gemini, entry):
    assert gemini.send("PreCompress", trigger="auto") == []
    gemini.record({"type": "gemini", "content": f"The file has {json.dumps(entry)}"})
    assert gemini.ask(THANKS) == []
    gemini.record({"type": "user", "content": "x" * 2**21}, entry)
    assert [gemini.ask(THANKS), gemini.ask(TASK)] == [[RULE, CSV], []]


def test_a_withdrawn_prompt_does_not_use_up_the_opening(gemini):
    gemini.send("PreCompress", trigger="manual")
    assert gemini.send("BeforeAgent", THANKS) == [RULE, CSV]
    assert [gemini.ask(THANKS), gemini.ask(THANKS)] == [[RULE, CSV], []]


def test_a_resumed_conversation_gets_the_opening_with_a_prompt_and_then_keeps_it(gemini):
    def resume():
        return gemini.send("SessionStart", source="resume"), gemini.ask(THANKS)

    assert [resume(), resume()] == [([], [RULE, CSV]), ([], [])]
    gemini.record(SUMMARY, REPLY)
    assert [resume(), resume()] == [([], [RULE, CSV]), ([], [])]


def test_the_installed_hook_runs_only_for_a_manual_compression(user):
    install(user, "gemini")
    (group,) = json.loads((user / ".gemini/settings.json").read_text())["hooks"]["PreCompress"]
    assert group["matcher"] == "manual"
    assert not install(user, "gemini")
    install(user, "gemini", undo=True)
    assert not (user / ".gemini/settings.json").exists()
