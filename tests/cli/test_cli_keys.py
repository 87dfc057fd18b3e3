"""Goal: whoever recovers keys that were rotated since hears so, and what is left to do."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.cli.shell import done, typed

HOME = "--home home"


@pytest.fixture
def backup(folder: Path) -> Path:
    """The keys of a laptop as they were at first."""
    done(f"init {HOME}")
    done(f"keys backup first.keys {secret(folder)} {HOME}")
    return folder


def secret(folder: Path) -> str:
    """The option that names a descriptor with the backup's passphrase."""
    path = folder / "secret"
    path.write_text("correct horse")
    return f"--backup-passphrase-fd {os.open(path, os.O_RDONLY)}"


def recovered(folder: Path, name: str, rotation_count: int) -> str:
    """What is said of the first key where a later one was lost."""
    for _ in range(rotation_count):
        done(f"keys rotate {name.removeprefix('agent-')} {HOME}")
    (folder / "home" / "keys" / f"{name}.key").unlink()
    return done(f"keys recover first.keys --only {name} {secret(folder)} {HOME}").stderr


@pytest.mark.integration
@pytest.mark.parametrize("name", ["agent-me", "node"])
def test_a_key_from_before_two_rotations_is_said_to_be_ended_with_what_to_do(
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


def test_a_key_from_before_one_rotation_serves_for_the_last_time(backup: Path) -> None:
    assert "cannot be rotated again" in recovered(backup, "agent-me", 1)
    done(f"remember otters {HOME}")


def test_a_key_that_was_not_rotated_since_needs_no_word(backup: Path) -> None:
    assert recovered(backup, "agent-me", 0) == ""


@pytest.mark.integration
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
