import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.support.deploy.deploy_world import PATIENCE_S
from tests.support.forking import forking_hive
from tests.support.node.node_world import address, eventually


class Fleet:
    """Commands and nodes as real processes. Each home is a folder in the working directory."""

    def __init__(self):
        self.nodes = {}

    def run(self, *words):
        done = subprocess.run([forking_hive(), *words], capture_output=True, text=True, timeout=600)
        print(*words, "->", done.returncode, done.stderr)
        return done

    def ask(self, home, line):
        done = self.run(*line.split(), "--home", home, "--json")
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def start(self, name, *words, **environment):
        self.spawn(name, [forking_hive(), *words], environment)

    def spawn(self, name, command, environment):
        with open(f"{name}.log", "w") as log:
            self.nodes[name] = subprocess.Popen(
                command, env=os.environ | environment, stdout=log, stderr=log
            )

    def await_output(self, name, text):
        log, node = Path(f"{name}.log"), self.nodes[name]
        eventually(lambda: node.poll() is not None or text in log.read_text(), text, PATIENCE_S)
        assert text in log.read_text()

    def up(self, home, *words, **environment):
        self.start(home, "up", "--home", home, *words, **environment)
        self.await_output(home, "is up")

    def found(self):
        self.ask("acme", f"init --if-missing --org acme --listen {address()}")
        self.up("acme")

    def stop(self, name):
        node = self.nodes.pop(name)
        node.terminate()
        return node.wait(PATIENCE_S)


@pytest.fixture
def fleet(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    made = Fleet()
    yield made
    for name in list(made.nodes):
        made.stop(name)
