"""The lifetime of TLS contexts, and the file from which they read the private key."""

from __future__ import annotations

import os
import stat
import sys
import weakref
from pathlib import Path

import pytest

from hive.transport.tls.contexts import TlsContexts, _as_file


def test_a_context_is_shared_and_freed_with_its_last_reference() -> None:
    contexts = TlsContexts(None, ())
    first, second = contexts.client(), contexts.client()
    assert first is second
    gone = weakref.ref(first)
    del first, second
    assert gone() is None
    assert contexts.client() is not None


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has files in memory")
def test_the_key_stays_in_memory_although_python_lacks_memfd_create(monkeypatch) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)
    with _as_file(b"key") as name:
        path = Path(name)
        assert str(path.readlink()).startswith("/memfd:")
        assert not os.get_inheritable(int(path.name))
        assert path.read_bytes() == b"key"


def test_without_memory_files_the_key_is_in_a_private_temporary_file(monkeypatch) -> None:
    monkeypatch.setattr("hive.transport.tls.contexts.open_memory_file", lambda name: None)
    with _as_file(b"key") as name:
        path = Path(name)
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        assert path.read_bytes() == b"key"
    assert not path.exists()
