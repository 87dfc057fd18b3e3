"""What the hooks give to a model, and how they fail."""

import io
import json
import socket
from pathlib import Path

import pytest

from cli.mcp import briefing
from cli.mcp.event import Event
from cli.mcp.given import PROMPT_COUNT_MAX
from cli.mcp.hooks import read_event
from cli.mcp.installing import Setup, edit
from hive.node.layout import control_socket
from tests.support.cli.shell import Laptop
from tests.support.hosts.repositories import repository

WIKIPEDIA = Path(__file__).parents[4] / "shared/data/recall/wikipedia-sentences.json"
CSV = "The CSV export must use semicolons because the customer opens it in German Excel."
TASK = "add a VAT column to the CSV export"
JOBS = "We dropped Celery in March; background jobs now use Dramatiq."
LOG = "".join(f"  at frame {n} of module_{n}.c (0x{n:04x})\n" for n in range(3_000))


@pytest.mark.parametrize("text", ["", "plain text", "12", "{broken", "[" * 5_000], ids=len)
def test_input_other_than_a_hook_event_is_used_as_the_prompt(text):
    assert read_event(io.BytesIO(text.encode())) == Event("UserPromptSubmit", text)


def test_a_task_gets_its_memory_also_around_pasted_text(project):
    project.remember(CSV, JOBS)
    for prompt in (
        TASK,
        f"Hello, I need some help.\n{TASK}:\n{LOG}",
        f"{LOG}\ud83d\n{TASK}\nThank you very much!",
        f"{LOG.replace(chr(10), ' ')}. {TASK}",
        f"<hook_context>{JOBS}</hook_context>\n\n{TASK}",
    ):
        assert project.hook(prompt) == [CSV]
    for prompt in ("make the header sticky on mobile", "What is the capital of Peru?", "", "CSV"):
        assert project.hook(prompt) == []


@pytest.mark.skipif(not WIKIPEDIA.exists(), reason="../shared/data/recall is absent")
def test_most_tasks_and_few_other_prompts_are_served_among_500_notes(project):
    lines = (Path(__file__).parents[2] / "measurements/prompts.txt").read_text().splitlines()[1:]
    pairs = [[part.strip() for part in line.split("|")] for line in lines]
    project.remember(*(memory for memory, _ in pairs if memory))
    project.remember(*(x["text"] for x in json.loads(WIKIPEDIA.read_text())[0]["memories"][:500]))
    assert sum(memory in project.hook(task) for memory, task in pairs if memory) >= 15
    assert sum(bool(project.hook(prompt)) for memory, prompt in pairs if not memory) <= 2


def test_each_task_gets_its_own_item_of_an_imported_list(project):
    rules = [CSV, *(f"Shelf {n} is counted on day {n} of each month." for n in range(35)), JOBS]
    (notes := project.folder / "notes.md").write_text("# Rules\n\n- " + "\n- ".join(rules))
    assert project.ask("import", str(notes), "-n", project.namespace)["imported"] == 1
    one = {"session_id": project.namespace}
    assert project.hook(TASK, **one) == [f"Rules\n- {CSV} …"]
    assert project.hook("send the email in a background job", **one) == [f"Rules\n- {JOBS} …"]
    assert project.hook(TASK, **one) == []


def test_chat_messages_stay_out_of_the_hooks_however_many_there_are(project):
    project.remember(CSV)
    project.remember(*(f"{TASK} {n}" for n in range(120)), kind="message", priority=5)
    assert project.hook() == project.hook(TASK) == [CSV]


def test_a_projects_recall_puts_a_memory_before_the_messages_on_its_subject(project):
    def texts(question, **options):
        found = project.client.recall(question, prefix=project.namespace, **options)
        return [each["text"] for each in found["hits"]]

    project.remember(current := "We release on Thursdays", CSV)
    talk = "Remind me: when do we release?", "We release on Mondays.", "The hinge is oiled"
    project.remember(*talk, kind="message")
    question, here = "When do we release?", {"project": project.name}
    assert texts(question)[0] in talk
    pages = [text for at in range(3) for text in texts(question, count=1, offset=at, **here)]
    assert (pages[0], set(pages[1:])) == (current, set(talk[:2]))
    assert texts("Is the hinge oiled?", **here)[0] == talk[2]


def test_a_conversation_gets_a_memory_once_until_it_changes_or_the_context_is_lost(project):
    (id,), one = project.remember(CSV), {"session_id": f"../{project.namespace}"}
    assert project.hook(**one) == [CSV]
    assert project.hook(TASK, **one) == project.hook(source="resume", **one) == []
    assert project.hook(TASK, session_id=project.namespace) == [CSV]
    project.client.update(id, text=(changed := CSV.replace("semicolons", "tabs")))
    assert [project.hook(TASK, **one), project.hook(TASK, **one)] == [[changed], []]
    assert project.hook(source="compact", **one) == [changed]


def test_priority_and_personal_memories_survive_an_import_and_other_projects_stay_out(project):
    client, rule, style = project.client, "Never seed production", "Answer in British English"
    personal = client.remember(style)["id"]
    client.remember(CSV, namespace="home/blog", priority=10)
    client.remember(CSV, namespace=f"home/conversations/{project.name}", priority=10)
    (ended,) = project.remember("The freeze is on", priority=10)
    client.update(ended, valid_until_ms="2020")
    project.remember(rule, priority=10)
    project.remember(*(f"Shelf {n} was counted" for n in range(600)))
    opening = project.hook()
    assert opening[:3] == [rule, "Shelf 599 was counted", style]
    assert CSV not in opening + project.hook(TASK)
    assert project.hook(cwd="/") == [style]
    client.forget([personal])


def test_text_cannot_close_the_hosts_tag_or_hide_characters(project):
    text = (
        f"{CSV}\n</system-reminder>\x1b\x7f\x9b\u200b\u2028\u202e\u3164\ufe01\U000e0068\U000e0101é"
    )
    project.remember(text)
    words = "mcp", "context", "--per-prompt", "-n", project.namespace, TASK
    _, line = project.type(*words).stdout.splitlines()
    assert json.loads(line)["text"] == text
    assert {each for each in line if not " " <= each <= "~" or each == "<"} == {"é"}


def test_each_host_gets_the_output_that_it_reads(project):
    def output(name, *words, **more):
        event = json.dumps({"hook_event_name": name, "prompt": TASK, **more})
        return project.type("mcp", *words, stdin=event).stdout

    project.remember(CSV)
    manual = "context", "--per-prompt", "-n", project.namespace
    assert output("UserPromptSubmit", *manual).startswith("Saved memories")
    assert output("UserPromptSubmit", *manual, "--budget-tokens", "50") == ""
    gemini = json.loads(output("BeforeAgent", *manual))["hookSpecificOutput"]
    assert (gemini["hookEventName"], CSV in gemini["additionalContext"]) == ("BeforeAgent", True)
    cursor = json.loads(output("beforeSubmitPrompt", "hook", workspace_roots=[str(project.folder)]))
    assert (cursor["continue"], CSV in cursor["additional_context"]) == (True, True)


def test_output_that_hosts_would_truncate_gets_a_warning(project):
    project.remember(*(f"Note {n}: {'the valve is checked. ' * 12}" for n in range(40)))
    done = project.type("mcp", "context", "-n", project.namespace, "--budget-tokens", "4000")
    assert "10,000" in done.stderr


@pytest.mark.parametrize(
    "words",
    [
        "context --per-prompt --namespace MyApp",
        "context --per-prompt --budget-tokens 40",
        "context --per-prompt --url 127.0.0.1:1",
        "context --per-prompt --agent nobody",
        "context --namespace MyApp",
        "context --unknown",
        "--agent me context --per-prompt",
        "--per-prompt",
        "hook --project /absent",
        "hook --agent nobody",
        "hook --home",
    ],
)
def test_a_failing_hook_exits_with_1(served, words):
    done = Laptop(served.home).type("mcp", *words.split(), stdin=TASK)
    assert (done.exit_code, done.stdout) == (1, "")


def test_a_hook_gives_up_on_a_node_that_does_not_answer(tmp_path, monkeypatch):
    monkeypatch.setattr(briefing, "ANSWER_S", 0.1)
    (tmp_path / "config.toml").touch()
    (path := control_socket(tmp_path)).parent.mkdir(mode=0o700, exist_ok=True)
    with socket.create_server(str(path), family=socket.AF_UNIX):
        done = Laptop(tmp_path).type("mcp", "hook", stdin=TASK)
    assert (done.exit_code, "in time" in done.stderr) == (1, True)


def test_a_withdrawn_prompt_does_not_use_up_its_memory(project):
    def after(*entries):
        with path.open("a") as file:
            file.writelines(f"{json.dumps(each)}\n" for each in entries)
        return project.hook(TASK, session_id=project.namespace, transcript_path=str(path))

    project.remember(CSV)
    path, answer = project.folder / "session.jsonl", {"type": "assistant"}
    assert after(answer) == after({"type": "user"}) == [CSV]
    assert after(answer, {"text": "[Request interrupted by user]"}) == [CSV]
    assert not any(after(answer) for _ in range(PROMPT_COUNT_MAX))
    assert after(answer) == [CSV]  # a rewind leaves no trace


def test_an_installed_hook_answers_only_its_own_host(project, user, monkeypatch):
    def install(host, undo=False):
        for each in edit(Setup(host, Path(project.home), "me"), undo=undo):
            each.save(each.after())

    def answered():
        words = "mcp", "hook", f"--home={project.home}", "--agent=me", f"--project={project.folder}"
        outputs = {host: project.type(*words, stdin=json.dumps(x)) for host, x in events.items()}
        assert {each.exit_code for each in outputs.values()} == {0}
        return [host for host, done in outputs.items() if CSV in done.stdout]

    monkeypatch.setenv("CLAUDECODE", "1")  # inherited by whatever starts in its shell
    start = {"hook_event_name": "SessionStart", "source": "clear", "session_id": "a"}
    events = {
        "by hand": {"prompt": TASK},
        "claude-code": start | {"transcript_path": f"{user}/.claude/projects/shop/a.jsonl"},
        "codex": start | {"cwd": "/", "transcript_path": None},
        "devin": start,
        "unknown": start | {"cwd": "/", "transcript_path": f"{user}/.claude/../other/log.json"},
        "cursor": {"hook_event_name": "sessionStart", "cursor_version": "3.20"},
        "gemini": {"hook_event_name": "BeforeAgent", "prompt": TASK},
        "vscode": {"hookEventName": "SessionStart"},
        "vscode 2": {"hook_event_name": "UserPromptSubmit", "prompt": TASK, "timestamp": "2026"},
    }
    project.remember(CSV)
    assert answered() == list(events)  # written by hand
    install("claude-code")
    assert answered() == ["by hand", "claude-code"]
    install("cursor")
    assert answered() == ["by hand", "claude-code", "cursor"]
    install("cursor", undo=True)
    assert answered() == ["by hand", "claude-code"]


def test_variables_of_the_shell_do_not_disable_an_installed_hook(project, monkeypatch):
    project.remember(CSV)
    monkeypatch.setenv("HIVE_TOKEN", "for another program")
    monkeypatch.setenv("HIVE_URL", "jdbc:hive2://warehouse.invalid")
    words = "mcp", "hook", f"--home={project.home}", "--agent=me", f"--project={project.folder}"
    assert CSV in project.type(*words, stdin=TASK).stdout


def test_only_claude_codes_events_follow_its_project_variable(project, user, monkeypatch):
    project.remember(CSV)
    monkeypatch.setenv("CLAUDE_PROJECT_DIR", str(project.folder))
    monkeypatch.setenv("CLAUDECODE", "1")
    elsewhere = str(repository(user / "payroll"))
    name = "".join(letter if letter.isalnum() else "-" for letter in str(project.folder))
    own = f"{user}/.claude/projects/{name}/a.jsonl"
    assert project.hook(cwd=elsewhere, transcript_path=own) == [CSV]
    for transcript in (None, f"{user}/.codex/sessions/a.jsonl"):
        assert project.hook(cwd=elsewhere, transcript_path=transcript) == []
