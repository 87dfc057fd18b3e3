"""`hive backup --encrypt`, and the commands that read such a backup."""

import errno
import os

import pytest

from hive.store.backups import encrypted_backup
from hive.store.backups.encrypted_backup import ENCRYPTED_FILE
from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE, StreamSealer
from tests.support.cli.shell import Laptop

TEXT = "The safe is behind the painting."


@pytest.fixture(autouse=True)
def cheap_passphrases(monkeypatch):
    monkeypatch.setattr(encrypted_backup, "INTERACTIVE", RANDOM_PASSPHRASE)


def passphrase(secret=b"correct horse"):
    reading, writing = os.pipe()
    os.write(writing, secret)
    os.close(writing)
    return "--backup-passphrase-fd", str(reading)


def test_an_encrypted_backup_restores_only_with_its_passphrase(laptop, tmp_path):
    id, backup = laptop.ask("remember", TEXT)["id"], tmp_path / "out" / "monday"
    (laptop.home / "store.staging.partial").mkdir()  # left by a killed backup
    assert "needs a passphrase" in laptop.type("backup", str(backup), "--encrypt").stderr
    assert laptop.ask("backup", str(backup), *passphrase())["encrypted"]
    assert sorted(backup.parent.rglob("*")) == [backup, backup / ENCRYPTED_FILE]
    content = (backup / ENCRYPTED_FILE).read_bytes()
    assert TEXT.encode() not in content
    assert b"federation" not in content
    assert laptop.ask("repair", "--dry-run", "--from", str(backup), *passphrase())["damaged"] == 0
    assert not list(laptop.home.glob("store.*"))

    other = Laptop(tmp_path / "other")
    assert "needs a passphrase" in other.type("restore", str(backup)).stderr
    assert "wrong passphrase" in other.type("restore", str(backup), *passphrase(b"no")).stderr
    assert not other.home.exists()
    assert other.ask("restore", str(backup), *passphrase())["deltas"] == 1
    assert (other.home / "config.toml").read_text() == (laptop.home / "config.toml").read_text()

    later = laptop.ask("remember", "Written after the backup.")["id"]
    (backup / ENCRYPTED_FILE).write_bytes(content[:-1])
    assert "truncated" in laptop.type("restore", str(backup), *passphrase()).stderr
    assert laptop.ask("show", later)["state"] == "live"
    (backup / ENCRYPTED_FILE).write_bytes(content)
    laptop.ask("restore", str(backup), *passphrase())
    assert laptop.ask("show", id)["body"]["text"] == TEXT
    assert not list(laptop.home.glob("store.staging*"))


def test_a_full_destination_leaves_no_partial_backup(laptop, tmp_path, monkeypatch):
    def full(*arguments, **options):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(StreamSealer, "seal", full)
    failed = laptop.type("backup", str(tmp_path / "out" / "monday"), *passphrase())
    assert failed.exit_code == 5
    assert "No space left" in failed.stderr
    assert not list((tmp_path / "out").iterdir())
    assert not list(laptop.home.glob("store.*"))
