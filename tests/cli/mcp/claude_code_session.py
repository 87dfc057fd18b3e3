"""Types one conversation into Claude Code, and prints what its model received, as JSON.

Run it as `headless.py` is run. `/cd` and `/branch` exist only at a terminal.
"""

import json
import os
import pty
import socket
import subprocess
import termios
import threading
from contextlib import suppress

from hive import connect
from hive.node.projects.repositories import repository_of
from tests.cli.mcp.headless import HIVE, HOME, run, write
from tests.cli.mcp.scripted_model import ScriptedModel
from tests.support.node.node_world import eventually

OPENING = "Never run the seed script against production"
PROJECTS = ("shop", "blog", "payroll")
TASK_FACT = "The background command sleep completed with exit code 0, says the task notification"
PATIENCE_S = 120


def fact(project):
    return f"The {project} service is deployed to staging with make ship"


def prepare():
    folders = [str(HOME / project) for project in PROJECTS]
    state = {"hasCompletedOnboarding": True, "customApiKeyResponses": {"approved": ["none"]}}
    trusted = {folder: {"hasTrustDialogAccepted": True} for folder in folders}
    write(".claude.json", state | {"projects": trusted})
    log = [{"hooks": [{"type": "command", "command": "cat >> ~/events"}]}]
    permissions = {"allow": ["Bash"], "additionalDirectories": folders}
    hooks = {"Stop": log, "SessionStart": log}
    write(".claude/settings.json", {"permissions": permissions, "hooks": hooks})
    run([*HIVE, "mcp", "install", "claude-code", "--approve", "--capture"])
    with connect(HOME / ".hive") as hive:
        hive.remember(OPENING, priority=10)
        for project in PROJECTS:
            run(["git", "init", "-q", HOME / project])
            repository = repository_of(str(HOME / project)).as_argument()
            namespace = hive.call("project", repository=repository)["namespace"]
            items = [{"text": text} for text in (fact(project), TASK_FACT)]
            # These fill the opening context, so that only the per-prompt hook gives the others.
            items += [{"text": f"Shelf {n} was counted", "priority": 1} for n in range(80)]
            hive.remember_many(items, namespace=namespace)
    run([*HIVE, "mcp", "off"], cwd=HOME / "payroll")


class Terminal:
    def __init__(self, model):
        self._model = model
        self.screen = bytearray()
        self._keyboard, device = pty.openpty()
        termios.tcsetwinsize(device, (50, 400))  # so that no typed path wraps
        variables = {"ANTHROPIC_BASE_URL": model.url, "ANTHROPIC_API_KEY": "none", "TERM": "xterm"}
        variables |= {"CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1", "DISABLE_TELEMETRY": "1"}
        variables["CLAUDE_CODE_TMPDIR"] = str(HOME)
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), device)
        command = ["claude", "--permission-mode", "default"]
        subprocess.Popen(command, cwd=HOME / "shop", env=os.environ | variables, **streams)
        threading.Thread(target=self._read, daemon=True).start()
        self.wait(lambda: self.count("SessionStart") and b"shortcuts" in self.screen)

    def _read(self):
        with suppress(OSError):
            while True:
                self.screen.extend(os.read(self._keyboard, 65_536))

    def count(self, event):
        log = HOME / "events"
        return log.read_text().count(f'"hook_event_name":"{event}"') if log.exists() else 0

    def wait(self, condition):
        try:
            eventually(condition, "Claude Code goes on", PATIENCE_S)
        except BaseException as error:
            error.add_note(self.screen[-3_000:].decode(errors="replace"))
            raise

    def type(self, text, until):
        self.screen.clear()
        os.write(self._keyboard, text.encode())
        # An Enter that the program reads together with the text is a line break in pasted text.
        self.wait(lambda: text.split()[-1].lstrip("/").encode() in self.screen)
        os.write(self._keyboard, b"\r")
        self.wait(until)

    def prompt(self, text, script=None, turn_count=1):
        """Returns the messages of the model's last request."""
        self._model.script, stop_count = script, self.count("Stop")
        self.type(text, lambda: self.count("Stop") >= stop_count + turn_count)
        return json.dumps([x for x in self._model.requests if x.get("tools")][-1]["messages"])

    def move(self, project):
        pattern = f"*-{project}/*.jsonl"
        self.type(f"/cd {HOME / project}", lambda: any((HOME / ".claude/projects").glob(pattern)))


def main():
    assert [name for _, name in socket.if_nameindex()] == ["lo"]
    run(["ip", "link", "set", "lo", "up"])
    prepare()
    terminal, seen = Terminal(ScriptedModel()), {}

    def deploy(step):
        script = "memory_store", {"content": f"A note from the step {step}"}
        seen[step] = terminal.prompt("deploy the service to staging", script)

    terminal.prompt("look around", ("Bash", {"command": f"cd {HOME / 'blog'}"}))
    deploy("shell")
    task = "Bash", {"command": "sleep 2", "run_in_background": True}
    seen["task"] = terminal.prompt("wait", task, turn_count=2)
    terminal.move("payroll")
    deploy("off")
    terminal.move("blog")
    deploy("moved")
    terminal.type("/branch", lambda: terminal.count("SessionStart") == 2)
    seen["fork"] = terminal.prompt("continue")
    with connect(HOME / ".hive") as hive:
        notes = {x["text"]: x["namespace"] for x in hive.search("note step")["hits"]}
    print(json.dumps({"messages": seen, "notes": notes}))


if __name__ == "__main__":
    main()
