"""Helpers that several test files of this package use."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hive.custody import device
from hive.custody.file import FileKeyring
from hive.custody.passphrase import from_text
from hive.errors import CustodyUnavailable
from tests.custody.custody_rings import entropy_of

slow = pytest.mark.slow


def signer_at(uri, directory=None):
    return device.DeviceSigner(device.generate(uri, f"hive-{os.getpid()}-test"), directory)


def works(signer):
    try:
        signer.check()
    except CustodyUnavailable:
        return False
    return True


SEED, NEXT, LATER = b"1" * 32, b"2" * 32, b"3" * 32


def reopened(directory: Path, text: str = "correct horse") -> FileKeyring:
    return FileKeyring(directory, from_text(text), entropy_of(b"again"))
