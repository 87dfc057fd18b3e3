"""What an operator does at a shell, for tests of recovery: commands run in this process."""

from __future__ import annotations

import json
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

from click.testing import Result

from hive.node import config
from hive.node.home import Home
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import address, eventually, free_port


def typed(home: Home, *words: object) -> Result:
    return Laptop(home.path).type(*map(str, words))


def ask(home: Home, *words: object) -> dict[str, Any]:
    return Laptop(home.path).ask(*map(str, words))


def findings(home: Home) -> dict[str, dict[str, Any]]:
    found = json.loads(typed(home, "doctor", "--json").stdout)["findings"]
    return {each["code"]: each for each in found}


def founded(folder: Path, name: str = "a") -> Home:
    home = Home(folder / name)
    ask(home, "init", "--org", "acme", "--name", name, "--listen", address())
    return home


def joined(founder: Home, name: str) -> Home:
    """A writer in the organisation of a running founder."""
    home = Home(founder.path.with_name(name))
    invite = ask(founder, "invite", name, "--writer")["invite"]
    ask(home, "join", invite, "--listen", address())
    return home


def copied(home: Home, name: str) -> Home:
    """A copy of a stopped node's disk, with a port of its own."""
    copy, port = Home(home.path.with_name(name)), free_port()
    shutil.copytree(home.path, copy.path, ignore=shutil.ignore_patterns("control.sock"))
    config.write(copy.config_file, replace(copy.settings(), udp_port=port, tls_port=port))
    return copy


def remember(home: Home, text: str, *options: str) -> str:
    """Writes as soon as the node accepts it."""

    def written() -> str:
        done = typed(home, "remember", text, *options)
        return done.stdout.strip() if done.exit_code == 0 else ""

    return eventually(written, f"{home.path.name} accepts a write")


def shows(home: Home, id: str, text: str) -> bool:
    return text in typed(home, "show", id).stdout
