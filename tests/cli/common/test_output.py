"""Output formatting, including names crafted by a malicious issuer."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from click.testing import CliRunner

from cli.common.output import Failure, as_json, table
from cli.federation.review import review
from cli.main import main
from hive.errors import Refused
from hive.node.memories.admission import error_of
from hive.protocol.refusals import NOT_FRESH, Refusal
from tests.cli.common.helpers import FORGED


def test_a_name_cannot_forge_a_table_row_or_field() -> None:
    """Signers review a proposal's holders in this format."""
    assert len(table([(FORGED, "alive")]).splitlines()) == 1
    told = review({"holders": {FORGED: "abcd"}, "threshold": "2 of 3"})
    assert len(told.splitlines()) == 2
    assert "\x1b" not in told


def test_json_is_utf_8_with_terminal_controls_escaped_in_any_locale(tmp_path: Path) -> None:
    told = {"text": "caf\u00e9 \u65e5\u672c \x9b2J \u202egnp", "file": os.fsdecode(b"caf\xe9")}
    document = as_json(told)
    assert json.loads(document.decode("utf-8")) == told
    assert "\x9b" not in document.decode("utf-8")
    environment = {**os.environ, "PYTHONIOENCODING": "latin-1", "HIVE_HOME": str(tmp_path)}
    for words in (("init",), ("remember", "\u65e5\u672c"), ("recall", "\u65e5\u672c", "--json")):
        line = [sys.executable, "-m", "hive.cli", *words]
        done = subprocess.run(line, env=environment, capture_output=True, check=True)
    assert json.loads(done.stdout.decode("utf-8"))["hits"][0]["text"] == "\u65e5\u672c"
    subprocess.run([*line[:-1]], env=environment, capture_output=True, check=True)


def test_a_non_utf_8_home_path_is_refused_with_a_hint(tmp_path: Path) -> None:
    home = tmp_path / os.fsdecode(b"caf\xe9")
    done = CliRunner().invoke(main, ["init", "--home", str(home)])
    assert (done.exit_code, "rename the directory" in done.stderr) == (2, True)


def test_a_refusal_gives_its_cause_without_its_step_or_code() -> None:
    cause = "this node has not heard from the issuers recently, so it may have missed a revocation"
    error = error_of(Refusal(NOT_FRESH, "no answer from acme"))
    assert str(error).endswith("(not_fresh)")
    assert Failure(error).message == f"{cause}: no answer from acme"
    assert "of_a_later_release" in Failure(Refused("of_a_later_release", 8)).message
