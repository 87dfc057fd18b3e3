"""Clients that are generated from a node's OpenAPI document write, recall, page and forget."""

import os
import re
import shutil
import subprocess
from datetime import datetime
from pathlib import Path

import pytest

from tests.support.custody.key_stores import require

pytestmark = [pytest.mark.slow, pytest.mark.release]

EXAMPLES = Path(__file__).parents[3] / "examples"
COMMANDS = {
    "go": ("go generate", "go run ."),
    "typescript": ("npm install --no-audit --no-fund", "npm start --silent"),
}
NO_TELEMETRY = {"REDOCLY_TELEMETRY": "off", "npm_config_update_notifier": "false"}


@pytest.mark.parametrize("language", COMMANDS)
def test_an_example_runs_with_a_generated_client(served, language, tmp_path, pytestconfig):
    require(pytestconfig, COMMANDS[language][0].split()[0])
    folder = shutil.copytree(EXAMPLES / language, tmp_path / language)
    env = os.environ | NO_TELEMETRY | {"HIVE_URL": served.url, "HIVE_TOKEN": served.token}
    for command in COMMANDS[language]:
        done = subprocess.run(command.split(), cwd=folder, env=env, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr

    *_, recalled, forgotten = done.stdout.splitlines()
    stored = re.fullmatch(r"Pump seven was replaced in May \(.+, (\S+)\)", recalled)[1]
    assert datetime.fromisoformat(stored).timestamp() * 1_000 > 2**32
    assert forgotten == "Forgot 2 memories."
    assert not served.operator.list(tags=[f"{language}-example"])["memories"]
