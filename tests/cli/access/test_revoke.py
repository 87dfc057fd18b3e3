from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.shell import Laptop


def test_rotation_and_revocation_of_an_agent(laptop: Laptop) -> None:
    issued = laptop.ask("agent", "issue", "scribe", "--allow", "home/notes=remember,recall")
    assert issued["capabilities"][0]["actions"] == ["remember", "recall"]
    note = ("--agent", "scribe", "--namespace", "home/notes")
    assert laptop.type("remember", "A note", *note).exit_code == 0
    outside = laptop.type("remember", "A note", "--agent", "scribe", "--namespace", "commons")
    assert (outside.exit_code, "may not write" in outside.stderr) == (3, True)
    assert laptop.type("keys", "rotate", "scribe").exit_code == 0
    assert laptop.type("remember", "Another note", *note).exit_code == 0
    assert laptop.type("revoke", "scribe", "--reason", "retired").exit_code == 0
    late = laptop.type("remember", "Too late", *note)
    assert (late.exit_code, "hint:" in late.stderr) == (3, True)
    assert len(laptop.ask("recall", "note", "--prefix", "home/notes")["hits"]) == 2


def test_revoking_an_identity_that_the_home_needs_requires_confirmation(
    laptop: Laptop, monkeypatch: pytest.MonkeyPatch
) -> None:
    last = laptop.type("revoke", "laptop", "--reason", "retired", "--yes")
    assert (last.exit_code != 0, "laptop was not retired" in last.stderr) == (True, True)
    refused = laptop.type("revoke", "laptop")
    assert (refused.exit_code, "--yes" in refused.stderr) == (1, True)
    assert "until `hive keys rotate`:\n- writes on this node" in refused.stderr
    assert laptop.type("revoke", "me").exit_code == 1
    monkeypatch.setattr("cli.common.session._is_person", lambda: True)
    assert laptop.type("revoke", "me", stdin="n\n").exit_code == 1
    assert laptop.type("remember", "All is as it was").exit_code == 0
    assert laptop.type("revoke", "me", stdin="y\n").exit_code == 0
    assert laptop.type("revoke", "laptop", "--yes").exit_code == 0
    assert laptop.type("remember", "Too late").exit_code == 3


@pytest.mark.integration
@pytest.mark.parametrize("was_retired", [False, True])
def test_on_a_restored_node_its_name_means_the_former_identity(
    laptop: Laptop, tmp_path: Path, was_retired: bool
) -> None:
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("restore", str(tmp_path / "monday"))
    if was_retired:
        laptop.ask("retire", "laptop", "--yes")
    subjects = {laptop.ask("revoke", "laptop", "--yes")["subject"] for _ in range(2)}
    assert len(subjects) == 1
    laptop.ask("remember", "This node still writes")
