from __future__ import annotations

from pathlib import Path

import pytest

from hive.custody import keyfile
from hive.custody.file import FileKeyring, create_keyring
from hive.custody.signer import CorruptKeyFile, ExposedKeys
from hive.errors import HiveError, StoreError
from hive.trust.crypto.secrets_at_rest import INTERACTIVE, RANDOM_PASSPHRASE
from tests.custody.custody_rings import PASSPHRASE, entropy_of
from tests.custody.helpers import NEXT, SEED, reopened


def test_default_cost_is_libsodiums_interactive_one(directory: Path) -> None:
    create_keyring(directory, PASSPHRASE, entropy_of(b"ring"))
    mark = directory / "keyring.mark"
    sealed = keyfile.parse_file(mark, mark.read_bytes())
    assert sealed.cost == INTERACTIVE
    assert INTERACTIVE.memory_bytes == 64 << 20


@pytest.mark.parametrize("name", ["node.key", "keyring.mark", "."])
@pytest.mark.parametrize("mode", [0o640, 0o604, 0o620, 0o711])
def test_exposed_file_or_directory_is_refused_with_the_remedy(
    ring: FileKeyring, directory: Path, name: str, mode: int
) -> None:
    path = directory / name
    path.chmod(mode | (0o100 if name == "." else 0))
    with pytest.raises(ExposedKeys) as caught:
        reopened(directory).signer("node")
    assert "chmod" in caught.value.hint


def test_symbolic_link_in_place_of_a_key_is_refused(ring: FileKeyring, directory: Path) -> None:
    (directory / "node.key").rename(directory / "moved")
    (directory / "node.key").symlink_to("moved")
    with pytest.raises(StoreError):
        ring.signer("node")


@pytest.mark.parametrize("name", ["node.key", "keyring.mark"])
def test_damaged_file_says_which_and_why_and_never_gives_half_a_key(
    ring: FileKeyring, directory: Path, name: str
) -> None:
    path = directory / name
    whole = path.read_bytes()
    for damaged in (b"", whole[: len(whole) // 2], whole.replace(b"A", b"B"), b"junk\n" * 9):
        path.write_bytes(damaged)
        with pytest.raises(CorruptKeyFile, match=name) as caught:
            reopened(directory).signer("node")
        assert caught.value.hint


@pytest.mark.parametrize("at", range(0, 700, 11))
def test_any_changed_byte_is_refused(ring: FileKeyring, directory: Path, at: int) -> None:
    path = directory / "node.key"
    content = bytearray(path.read_bytes())
    if at >= len(content) - 1:
        return
    content[at] = (content[at] + 1) % 256
    path.write_bytes(bytes(content))
    with pytest.raises(HiveError):
        ring.signer("node")


def test_renamed_key_file_does_not_answer_to_its_new_name(
    ring: FileKeyring, directory: Path
) -> None:
    (directory / "node.key").rename(directory / "agent.key")
    with pytest.raises(CorruptKeyFile, match="different name"):
        ring.signer("agent")


def test_key_file_of_another_keyring_is_refused(ring: FileKeyring, tmp_path: Path) -> None:
    other = create_keyring(tmp_path / "other", PASSPHRASE, entropy_of(b"other"), RANDOM_PASSPHRASE)
    other.create("agent", SEED, NEXT)
    (tmp_path / "other" / "agent.key").rename(tmp_path / "keys" / "agent.key")
    with pytest.raises(CorruptKeyFile, match="another keyring"):
        ring.signer("agent")
