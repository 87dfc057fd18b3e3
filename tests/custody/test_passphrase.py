"""Only a random unlock file is spared key stretching."""

from hive.custody.file import MARK, FileKeyring, create_keyring
from hive.custody.keyfile import parse_file
from hive.custody.passphrase import from_text, make_unlock_file
from hive.node.clocks import entropy
from hive.trust.crypto.secrets_at_rest import INTERACTIVE, RANDOM_PASSPHRASE


def cost_of(path):
    return parse_file(path, path.read_bytes()).cost


def test_a_chosen_passphrase_is_stretched(tmp_path):
    create_keyring(tmp_path, from_text("otters"), entropy)
    assert cost_of(tmp_path / MARK) == INTERACTIVE


def test_an_unlock_file_is_not_stretched(tmp_path):
    create_keyring(tmp_path, make_unlock_file(tmp_path, entropy), entropy)
    assert cost_of(tmp_path / MARK) == RANDOM_PASSPHRASE


def test_a_keyring_with_a_stretched_unlock_file_still_opens(tmp_path):
    unlock = make_unlock_file(tmp_path, entropy)
    key = create_keyring(tmp_path, unlock, entropy, INTERACTIVE).create("a", bytes(32), b"n" * 32)
    assert FileKeyring(tmp_path, unlock, entropy).signer("a").public == key
