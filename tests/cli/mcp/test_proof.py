import sys

import pytest

from cli.mcp import proof
from cli.mcp.installing import Setup
from hive.errors import StateError
from tests.cli.mcp.helpers import write


def test_the_check_explains_a_program_whose_interpreter_has_moved(user, monkeypatch):
    write(user, {"bin/hive": f"#!{user}/old/python\n"})
    (user / "bin/hive").chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(user / "bin/python"))
    with pytest.raises(StateError, match="cannot run") as caught:
        proof.prove(Setup("codex", user, "codex"))
    assert "moved" in caught.value.hint
