from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hive.node import clocks
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import Skew


def has_on_disk(laptop, text):
    return any(text in path.read_bytes() for path in laptop.home.rglob("*") if path.is_file())


@pytest.mark.parametrize("obstacle", [None, "clock", "keys"])
def test_compact_erases_what_expired_while_the_node_was_stopped(laptop, monkeypatch, obstacle):
    skew = Skew()
    monkeypatch.setattr(clocks, "read", skew.read)
    ttl_s = 60 * 86_400 if obstacle == "clock" else 30
    laptop.ask("remember", "Call Anna Schmidt", "--ttl", str(ttl_s))
    skew.ms = (ttl_s + 1) * 1_000
    if obstacle == "clock":  # only the wall clock jumps
        skew.monotonic_ms = -skew.ms
    if obstacle == "keys":
        (laptop.home / "keys/keyring.unlock").unlink()
    has_warned = "expired text may remain" in str(laptop.ask("compact").get("warnings"))
    assert has_on_disk(laptop, b"Anna Schmidt") == has_warned == bool(obstacle)


def test_compact_erases_forgotten_text_and_leaves_a_working_store(
    laptop: Laptop,
) -> None:
    secret = "the old gate code is 1234"
    kept = laptop.ask("remember", "otters hold hands")["id"]
    first = laptop.ask("remember", secret)["id"]
    assert laptop.type("forget", first[:12], "--reason", "changed").exit_code == 0
    assert laptop.ask("compact")["bytes"] > 0
    files = [path for path in laptop.home.rglob("*") if path.is_file()]
    assert [path for path in files if secret.encode() in path.read_bytes()] == []
    assert laptop.ask("recall", "otters")["hits"][0]["id"] == kept
    assert laptop.ask("show", laptop.ask("remember", "and on")["id"])["sequence"] == 4


def test_a_clone_is_not_compacted_before_it_has_its_own_identity(
    laptop: Laptop, tmp_path: Path
) -> None:
    laptop.ask("remember", "otters hold hands")
    shutil.copytree(laptop.home, tmp_path / "copy")
    copy = Laptop(tmp_path / "copy")
    refused = copy.type("compact")
    assert refused.exit_code != 0
    assert "no identity of its own" in refused.output
    assert copy.type("remember", "and on").exit_code == 0
    assert copy.type("compact").exit_code == 0
