import pytest

from hive.errors import StoreError
from hive.store.backups import encrypted_backup
from hive.store.backups.encrypted_backup import ENCRYPTED_FILE, decrypt, encrypt
from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE


def test_every_truncation_and_changed_byte_is_reported_as_damage(tmp_path, monkeypatch):
    monkeypatch.setattr(encrypted_backup, "INTERACTIVE", RANDOM_PASSPHRASE)
    monkeypatch.setattr(encrypted_backup, "CHUNK_BYTES", 8)
    files = {"data.mdb": b"twenty bytes of data", "empty": b""}
    (plain := tmp_path / "plain").mkdir()
    for name, content in files.items():
        (plain / name).write_bytes(content)
    encrypt(plain, file := tmp_path / ENCRYPTED_FILE, b"secret", bytes)
    whole = file.read_bytes()

    def unpacked(content):
        for each in plain.iterdir():
            each.unlink()
        file.write_bytes(content)
        decrypt(file, plain, b"secret")
        return {each.name: each.read_bytes() for each in plain.iterdir()}

    assert unpacked(whole) == files
    for at in range(len(whole)):
        changed = whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]
        for content in (whole[:at], changed, whole + whole[at:]):
            with pytest.raises(StoreError, match="is damaged"):
                unpacked(content)


def test_a_file_name_cannot_leave_the_directory(tmp_path, monkeypatch):
    monkeypatch.setattr(encrypted_backup, "INTERACTIVE", RANDOM_PASSPHRASE)
    monkeypatch.setattr(encrypted_backup, "_messages_of", lambda _: [b"../escaped", b"x", b""])
    (plain := tmp_path / "plain").mkdir()
    encrypt(plain, file := tmp_path / ENCRYPTED_FILE, b"secret", bytes)
    with pytest.raises(StoreError, match="invalid file name"):
        decrypt(file, plain, b"secret")
    assert not (tmp_path / "escaped").exists()
