"""Packs the files of a backup into one file that is encrypted with a passphrase.

    "HIVE ENCRYPTED BACKUP 1\\n"
    Argon2id passes (4 bytes), memory (8), salt (16), secretstream header (24)
    a digest of the key (32), then SHA-256 of everything before it (32)
    messages, each after its length (4)

Each file is a message with its name, messages of up to 1 MiB, and an empty message. A message with
secretstream's final tag ends the stream. The two digests tell a wrong passphrase from damage.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from struct import Struct
from typing import BinaryIO, Final

from hive.errors import MalformedFrame, NotPermitted, StoreError
from hive.files import open_private
from hive.trust.crypto.secrets_at_rest import (
    INTERACTIVE,
    SALT_BYTES,
    STREAM_HEADER_BYTES,
    STREAM_OVERHEAD_BYTES,
    PassphraseCost,
    StreamOpener,
    StreamSealer,
    stretch,
)
from hive.wire.ids import DIGEST_BYTES, digest

ENCRYPTED_FILE: Final = "backup.encrypted"
MAGIC: Final = b"HIVE ENCRYPTED BACKUP 1\n"
CHUNK_BYTES: Final = 1 << 20
_HEADER: Final = Struct(f">{len(MAGIC)}sIQ{SALT_BYTES}s{STREAM_HEADER_BYTES}s{DIGEST_BYTES}s")
_LENGTH_BYTES: Final = 4
_FILE_NAME: Final = re.compile(rb"\w[\w.-]{0,99}")


def is_encrypted(backup: Path) -> bool:
    return (backup / ENCRYPTED_FILE).is_file()


def encrypt(plain: Path, file: Path, passphrase: bytes, entropy: Callable[[int], bytes]) -> None:
    """Writes the files of the directory `plain` into a new file. Raises `OSError`."""
    salt = entropy(SALT_BYTES)
    key = stretch(passphrase, salt, INTERACTIVE)
    sealer = StreamSealer(key)
    cost = INTERACTIVE.operations, INTERACTIVE.memory_bytes
    header = _HEADER.pack(MAGIC, *cost, salt, sealer.header, _key_digest(key))
    with open(file, "xb", opener=open_private) as output:
        output.write(header + hashlib.sha256(header).digest())
        for message in _messages_of(plain):
            output.write(_framed(sealer.seal(message)))
        output.write(_framed(sealer.seal(b"", is_last=True)))


def decrypt(file: Path, plain: Path, passphrase: bytes) -> None:
    """Unpacks a file into the empty directory `plain`, which the caller discards on an error.

    Raises `NotPermitted` for a wrong passphrase, `StoreError` for damage, and `OSError`.
    """
    messages = _decrypted(file, passphrase)
    for name in messages:
        if not _FILE_NAME.fullmatch(name):
            raise _damaged(file, "it contains an invalid file name")
        with open(plain / name.decode(), "xb", opener=open_private) as output:
            while chunk := next(messages, b""):
                output.write(chunk)


def _messages_of(plain: Path) -> Iterator[bytes]:
    for path in sorted(plain.iterdir()):
        yield path.name.encode()
        with path.open("rb") as source:
            while chunk := source.read(CHUNK_BYTES):
                yield chunk
        yield b""


def _decrypted(file: Path, passphrase: bytes) -> Iterator[bytes]:
    with file.open("rb") as source:
        opener = _opener(file, source, passphrase)
        while True:
            length = int.from_bytes(_read(file, source, _LENGTH_BYTES))
            is_valid = STREAM_OVERHEAD_BYTES <= length <= CHUNK_BYTES + STREAM_OVERHEAD_BYTES
            message = opener.open(_read(file, source, length)) if is_valid else None
            if message is None:
                raise _damaged(file, f"it was changed before byte {source.tell():,}")
            if opener.has_ended:
                break
            yield message
        if source.read(1):
            raise _damaged(file, "data follows its end")


def _opener(file: Path, source: BinaryIO, passphrase: bytes) -> StreamOpener:
    if (start := source.read(len(MAGIC))) != MAGIC:
        raise _damaged(file, "it does not start like a version 1 encrypted backup")
    header = start + _read(file, source, _HEADER.size - len(MAGIC))
    if _read(file, source, DIGEST_BYTES) != hashlib.sha256(header).digest():
        raise _damaged(file, "its header was changed")
    _, operations, memory_bytes, salt, stream_header, key_digest = _HEADER.unpack(header)
    try:
        PassphraseCost.SHAPE.check((operations, memory_bytes))
    except MalformedFrame:
        raise _damaged(file, "its passphrase cost is out of range") from None
    key = stretch(passphrase, salt, PassphraseCost(operations, memory_bytes))
    if _key_digest(key) != key_digest:
        hint = "give the passphrase that `hive backup --encrypt` was given; nothing was changed"
        raise NotPermitted(f"wrong passphrase for {file}", hint=hint)
    return StreamOpener(key, stream_header)


def _read(file: Path, source: BinaryIO, count: int) -> bytes:
    if len(found := source.read(count)) < count:
        raise _damaged(file, "it is truncated")
    return found


def _framed(box: bytes) -> bytes:
    return len(box).to_bytes(_LENGTH_BYTES) + box


def _key_digest(key: bytes) -> bytes:
    return digest("hive/backup-key", key)


def _damaged(file: Path, reason: str) -> StoreError:
    hint = "copy the file again as binary data, or use another backup; nothing was changed"
    return StoreError(f"{file} is damaged: {reason}", hint=hint)
