"""`write_once` on a full disk and on a file system without hard links."""

from __future__ import annotations

import os
import resource
from pathlib import Path

import pytest

from cli.common.files import write_once
from hive.errors import StateError, StoreError


def test_a_failed_write_leaves_no_partial_file(tmp_path: Path) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (10, hard))
    try:
        with pytest.raises(StoreError) as caught:
            write_once(tmp_path / "a.bundle", b"x" * 100)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert "free space" in caught.value.hint
    assert list(tmp_path.iterdir()) == []


def test_write_once_works_without_hard_links_and_never_overwrites(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused(*_: object) -> None:
        raise PermissionError(1, os.strerror(1))

    monkeypatch.setattr(os, "link", refused)
    assert write_once(tmp_path / "a.bundle", b"whole")
    assert not write_once(tmp_path / "a.bundle", b"whole")
    with pytest.raises(StateError):
        write_once(tmp_path / "a.bundle", b"other")
    assert [each.read_bytes() for each in tmp_path.iterdir()] == [b"whole"]
