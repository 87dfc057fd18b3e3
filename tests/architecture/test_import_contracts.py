"""The import contracts catch violations that are planted in a copy of the source."""

import re
import shutil
import subprocess
import sys

import pytest

from tests.support.architecture.source_tree import CONTRACTS, PRODUCT, ROOT

# The contract that must break, the package that gets a new module, and that module's text.
VIOLATIONS = [
    ("floors", "hive/wire", "import hive.trust.crypto.keys"),
    ("floors", "hive/memory", "import hive.protocol.machine"),
    ("floors", "hive/store", "import hive.transport"),
    ("floors", "hive/transport", "import hive.custody"),
    ("floors", "hive/protocol", "import hive.node"),
    ("floors", "hive", ""),
    ("floors", "hive/node", "import hive.testbed.loopback"),
    ("roof", "hive/node", "import cli"),
    ("roof", "simulations", "import cli"),
    ("machines", "hive/protocol/membership", "import hive.protocol.discovery"),
    ("machines", "hive/protocol/ingress", "import hive.protocol.membership"),
    ("machines", "hive/protocol/limits", "import hive.protocol.ingress"),
    ("machines", "hive/protocol", ""),
    ("projects", "hive/api/memories", "import hive.node.projects.layouts"),
    ("outbox", "hive/api/memories", "import hive.node.outbox.reader"),
    ("outbox", "hive/api/erasure", "import hive.protocol.policy.queued_writes"),
    ("interfaces", "hive/api/memories", "import hive.api.projects.erasure"),
    ("interfaces", "hive/api/erasure", "import hive.api.outbox.writing"),
    ("hosts", "hive/api/graph", "import hive.api.hosts.offers"),
    ("pure", "hive/wire", "import time"),
    ("pure", "hive/trust", "from secrets import token_bytes"),
    ("pure", "hive/memory", "from pathlib import Path"),
    ("pure", "hive/policy", "import os.path"),
    ("pure", "hive/protocol", "import logging"),
    ("pure", "hive/protocol", "if TYPE_CHECKING: import time"),
    ("msgpack", "hive/store", "import msgpack"),
    ("msgpack", "cli", "def load(): import msgpack"),
    ("cryptography", "hive/transport", "import nacl.bindings"),
    ("cryptography", "hive/node", "from cryptography import x509"),
    ("keeping", "hive/node", "import lmdb"),
    ("keeping", "cli", "import hnswlib"),
    ("kademlia", "hive/node", "import kademlia.network"),
    ("tasks", "hive/store", "import trio"),
    ("tasks", "hive/node", "import asyncio"),
    ("dask", "simulations", "import distributed"),
    ("sockets", "hive/store", "import socket"),
]


@pytest.fixture(scope="module")
def reports(tmp_path_factory):
    """Plants all violations, lints once, and returns the report of each broken contract by id."""
    tree = tmp_path_factory.mktemp("planted")
    for folder in PRODUCT:
        shutil.copytree(ROOT / folder, tree / folder, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", tree)
    for number, (_, package, text) in enumerate(VIOLATIONS):
        (tree / package / f"planted_{number:02}.py").write_text(text)
    (tree / "cli/cycle_a.py").write_text("import cli.cycle_b")
    (tree / "cli/cycle_b.py").write_text("import cli.cycle_a")
    program = "from importlinter.cli import lint_imports_command as main; main()"
    command = [sys.executable, "-c", program, "--no-cache"]
    done = subprocess.run(command, cwd=tree, env={"COLUMNS": "300"}, capture_output=True, text=True)
    assert done.returncode == 1, done.stdout + done.stderr
    parts = re.split(r"^(.+)\n-+$", done.stdout, flags=re.MULTILINE)
    sections = dict(zip(parts[1::2], parts[2::2], strict=True))
    return {key: sections.get(contract["name"], "") for key, contract in CONTRACTS.items()}


@pytest.mark.parametrize("violation", VIOLATIONS, ids=" ".join)
def test_violation_breaks_its_contract(reports, violation):
    assert f"planted_{VIOLATIONS.index(violation):02}" in reports[violation[0]]


def test_import_cycle_breaks_its_contract(reports):
    assert "cycle_a" in reports["acyclic"]
