"""`hive keys recover`, including its warnings about keys rotated since the backup."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.support.cli.shell import done, typed

HOME = "--home home"


@pytest.fixture
def backup(folder: Path) -> Path:
    """Creates a home and backs up its initial keys."""
    done(f"init {HOME}")
    done(f"keys backup first.keys {secret(folder)} {HOME}")
    return folder


def secret(folder: Path) -> str:
    """The option that names a descriptor with the backup's passphrase."""
    path = folder / "secret"
    path.write_text("correct horse")
    return f"--backup-passphrase-fd {os.open(path, os.O_RDONLY)}"


def recovered(folder: Path, name: str, rotation_count: int) -> str:
    """Rotates a key, deletes it and recovers it from the backup. Returns the command's stderr."""
    for _ in range(rotation_count):
        done(f"keys rotate {name.removeprefix('agent-')} {HOME}")
    (folder / "home" / "keys" / f"{name}.key").unlink()
    return done(f"keys recover first.keys --only {name} {secret(folder)} {HOME}").stderr


@pytest.mark.parametrize("name", ["agent-me", "node"])
def test_recovering_a_key_after_two_rotations_warns_that_it_is_unusable(
    backup: Path, name: str
) -> None:
    said = recovered(backup, name, 2)
    assert (
        f"{name} was rotated 2 times after this backup: the recovered key is no longer valid"
        in said
    )
    assert "newer backup" in said
    assert "newer backup" in typed(f"doctor {HOME}").stdout
    again = typed(f"keys rotate {name.removeprefix('agent-')} {HOME}")
    assert (again.exit_code, "replaced by a rotation" in again.stderr) == (3, True)


def test_a_key_recovered_after_one_rotation_works_but_cannot_rotate(backup: Path) -> None:
    assert "cannot be rotated again" in recovered(backup, "agent-me", 1)
    done(f"remember otters {HOME}")


def test_recovering_a_current_key_prints_no_warning(backup: Path) -> None:
    assert recovered(backup, "agent-me", 0) == ""


def test_a_key_backup_covers_derived_agents_that_are_issued_after_it(folder: Path) -> None:
    done(f"init {HOME}")
    for name in ("ada", "bob"):
        (folder / "names").write_text(name)
        assert "hive_" in done(f"agent issue-many names --private home --tokens {HOME}").stdout
        if name == "ada":
            done(f"keys backup all.keys {secret(folder)} {HOME}")
    done(f"keys backup bob.keys --only agent-bob {secret(folder)} {HOME}")
    write = f"remember note --agent bob --namespace home/bob {HOME}"
    for file, recovered_name in (("all.keys", "seeds"), ("bob.keys", "agent-bob")):
        (folder / "home" / "keys" / "seeds.key").unlink()
        assert typed(write).exit_code
        assert done(f"keys recover {file} {secret(folder)} {HOME}").stdout.strip() == recovered_name
        done(write)
    listed = done(f"agent list --used-within 1h --prefix b {HOME}").stdout
    assert listed.startswith("bob")
    assert " used " in listed
