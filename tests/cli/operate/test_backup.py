"""Trying a backup, outdated key backups, and warnings without `--json`."""

import socket

import pytest

from cli.common.session import Session
from tests.cli.operate.test_backup_encrypted import passphrase
from tests.support.cli.shell import Laptop


def files(home):
    return {path: path.read_bytes() for path in home.rglob("*") if path.is_file()}


@pytest.mark.integration
def test_a_dry_run_changes_nothing_and_uses_no_network(laptop, tmp_path, monkeypatch):
    class LocalSocket(socket.socket):
        def __init__(self, family=-1, *arguments, **options):
            assert family == socket.AF_UNIX
            super().__init__(family, *arguments, **options)

    laptop.ask("remember", "Pump seven leaks")
    plain, encrypted, keys = (str(tmp_path / name) for name in ("plain", "encrypted", "k"))
    laptop.ask("backup", plain)
    laptop.ask("backup", encrypted, *passphrase())
    laptop.ask("keys", "backup", keys, *passphrase())
    monkeypatch.setattr(socket, "socket", LocalSocket)

    spare = Laptop(tmp_path / "spare")
    assert "no keys were checked" in spare.type("restore", plain, "--dry-run").stderr
    assert not spare.home.exists()
    spare.ask("keys", "recover", keys, *passphrase())
    before = files(spare.home) | {spare.home / "staging.lock": b""}
    found = spare.ask("restore", encrypted, "--dry-run", *passphrase())
    assert (found["deltas"], found["keys_checked"], found["warnings"]) == (1, True, [])
    assert files(spare.home) == before
    laptop.ask("keys", "rotate", "me")
    laptop.ask("backup", later := str(tmp_path / "later"))
    assert "after their backup: agent-me" in spare.type("restore", later, "--dry-run").stderr

    monkeypatch.setattr(socket, "socket", LocalSocket.__base__)
    other = Laptop(tmp_path / "other")
    other.ask("init", "--listen", "127.0.0.1:0")
    assert "warning: the backup belongs to another" in other.type("repair", "--from", plain).stderr
    (other.home / "config.toml").unlink()
    assert "no record of this home's node key" in other.type("restore", plain, "--dry-run").stderr


@pytest.mark.integration
def test_doctor_reports_an_outdated_key_backup_until_a_new_one_has_the_key(laptop, tmp_path):
    def outdated():
        findings = laptop.ask("doctor")["findings"]
        return [found["detail"] for found in findings if found["code"] == "key_backup_outdated"]

    laptop.ask("keys", "backup", str(tmp_path / "first"), *passphrase())
    assert outdated() == []
    laptop.ask("keys", "rotate", "me")
    laptop.ask("keys", "reseed")
    assert outdated() == ["agent-me, seeds"]
    assert "key backup is outdated" in laptop.type("backup", str(tmp_path / "data")).stderr
    laptop.ask("keys", "backup", str(tmp_path / "part"), "--only", "seeds", *passphrase())
    assert outdated() == ["agent-me"]
    (laptop.home / "keys" / "backed-up.json").write_text("[")
    assert "issuer" in outdated()[0]
    laptop.ask("keys", "backup", str(tmp_path / "second"), *passphrase())
    assert outdated() == []


def test_each_warning_is_printed_once(tmp_path, capsys):
    session = Session(tmp_path, False, None)
    session.warn({"warnings": ["early"]})
    session.emit({"warnings": ["early", "in the text", "late"]}, "warning: in the text")
    assert capsys.readouterr() == ("warning: in the text\n", "warning: early\nwarning: late\n")
