"""Has a release install itself in five hosts, and store projects and a captured conversation.

The home is `installed`, and the user's HOME is `person`. `test_released_hosts.py` opens them.
"""

import json
import os
import subprocess
import sys
import tomllib
from pathlib import Path

from hive.client.client import connect
from tests.compatibility import walkthrough
from tests.compatibility.release import Federation, eventually

HOSTS = ("claude-code", "codex", "cursor", "gemini", "opencode")
HOOK_FILES = {"claude-code": ".claude/settings.json", "codex": ".codex/hooks.json"}
PROJECTS = {
    "acme/api": ("git@git.example:acme/api.git", "Deploy the billing service with make ship"),
    "bell/api": ("https://git.example/bell/api", "Deploy the billing service with helm upgrade"),
    "scratch": ("", "Deploy the billing service by copying it with rsync"),
}
"""For each repository's folder, its origin and its memory. Two have the same name."""
PERSONAL = "Write commit messages in the imperative mood"
MESSAGES = ("Why does the otter importer hang?", "It waits for the lock of the walrus queue.")


class Person:
    """Runs the commands in the hosts' settings, as the hosts do."""

    def __init__(self, folder, **environment):
        self.folder, self.home = folder / "person", folder / "installed"
        self.environment = {"HOME": str(self.folder), "PATH": os.defpath, **environment}

    def run(self, command, project="", stdin=""):
        done = subprocess.run(
            command,
            shell=isinstance(command, str),
            cwd=self.folder / project,
            env=self.environment,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=300,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def install(self, host, *options):
        command = [sys.executable, "-P", "-m", "hive.cli", "mcp", "install", host, *options]
        return json.loads(self.run([*command, "--home", self.home, "--json"]))

    def tool(self, project, name, **arguments):
        settings = tomllib.loads((self.folder / ".codex/config.toml").read_text())
        entry = settings["mcp_servers"]["hive"]
        client = {"name": "codex", "version": "1"}
        hello = {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client}
        messages = [
            {"id": 1, "method": "initialize", "params": hello},
            {"method": "notifications/initialized"},
            {"id": 2, "method": "tools/call", "params": {"name": name, "arguments": arguments}},
        ]
        with subprocess.Popen(
            [entry["command"], *entry["args"]],
            cwd=self.folder / project,
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as server:
            for message in messages:
                print(json.dumps({"jsonrpc": "2.0", **message}), file=server.stdin, flush=True)
                if "id" in message:
                    result = json.loads(server.stdout.readline())["result"]
        assert not result.get("isError"), result
        return result["content"][0]["text"]

    def hook(self, host, project, name, **fields):
        hooks = json.loads((self.folder / HOOK_FILES[host]).read_text())["hooks"]
        transcript = (self.folder / HOOK_FILES[host]).with_name("session.jsonl")
        fields.setdefault("transcript_path", str(transcript))
        event = {"hook_event_name": name, "cwd": str(self.folder / project), **fields}
        return self.run(hooks[name][-1]["hooks"][0]["command"], project, json.dumps(event))

    def capture(self, project, texts):
        """Ends a Codex conversation in which the user and the model take turns."""
        lines = [{"type": "session_meta", "payload": {"id": "first"}}]
        for number, text in enumerate(texts):
            role, kind = [("user", "input_text"), ("assistant", "output_text")][number % 2]
            message = {"type": "message", "role": role, "content": [{"type": kind, "text": text}]}
            lines.append({"type": "response_item", "payload": message})
        dated = [json.dumps({"timestamp": "2026-12-01T09:00:00Z", **each}) for each in lines]
        (path := self.folder / "rollout.jsonl").write_text("\n".join(dated) + "\n")
        self.hook("codex", project, "SessionEnd", session_id="first", transcript_path=str(path))
        eventually(lambda: any(texts[-1] in text for _, text in self.memories()))

    def memories(self):
        with connect(self.home) as client:
            return sorted([each["namespace"], each["text"]] for each in client.memories())

    def replace_in_settings(self, replacements):
        """Rewrites the absolute paths in the hosts' settings and in the list of projects."""
        for path in (*self.folder.rglob("*"), self.home / "mcp/projects.json"):
            if path.is_file():
                text = path.read_text()
                for old, new in replacements.items():
                    text = text.replace(old, new)
                path.write_text(text)


def placeholders(folder):
    return {"@FOLDER@": str(folder), "@HIVE@": str(Path(sys.executable).with_name("hive"))}


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    person = Person(Path.cwd(), PYTHONPATH=os.environ["PYTHONPATH"])
    for project, (origin, _) in PROJECTS.items():
        (git := person.folder / project / ".git").mkdir(parents=True)
        (git / "HEAD").write_text("ref: refs/heads/main\n")
        (git / "config").write_text(f'[remote "origin"]\n\turl = {origin}\n' if origin else "")
    walkthrough.hive("init --home installed --listen 127.0.0.1:0 --upgraded")
    with Federation(Path.cwd(), {}) as nodes:
        nodes.start("installed")
        outputs = {x: person.install(x, *["--capture"] * (x in HOOK_FILES)) for x in HOSTS}
        for project, (_, text) in PROJECTS.items():
            person.tool(project, "memory_store", content=text)
        person.tool("", "memory_store", content=PERSONAL)
        person.capture("acme/api", MESSAGES)
        memories = person.memories()
    person.replace_in_settings({path: name for name, path in placeholders(Path.cwd()).items()})
    return {"memories": memories, "install_keys": sorted(walkthrough.keys(outputs["codex"]))}
