"""Fixtures for the command-line tests."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from hive.custody.file import FileKeyring, create_keyring
from hive.custody.passphrase import Passphrase
from hive.federation.cards import make_keys
from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE
from hive.wire.randomness import Stream
from tests.cli.threaded_nodes import world  # noqa: F401
from tests.support.cli.shell import Laptop


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    """An empty working directory."""
    before = Path.cwd()
    os.chdir(tmp_path)
    yield tmp_path
    os.chdir(before)


def keyring(folder: Path, name: str) -> FileKeyring:
    """A founder's keys, the same in every run."""
    stream = Stream(b"ceremony", name)

    def entropy(count: int) -> bytes:
        return stream.bits(8 * count).to_bytes(count, "big")

    made = create_keyring(folder / name, Passphrase(b"x" * 32), entropy, RANDOM_PASSPHRASE)
    make_keys(made, entropy)
    return made


@pytest.fixture
def keyrings(tmp_path: Path) -> dict[str, FileKeyring]:
    """Keyrings of three founders and of an organisation that joins later."""
    return {name: keyring(tmp_path, name) for name in ("acme", "bell", "corp", "dora")}


@pytest.fixture
def laptop(tmp_path: Path) -> Laptop:
    """An initialised single-node home."""
    laptop = Laptop(tmp_path / "home")
    assert laptop.type("init", "--upgraded").exit_code == 0
    return laptop
