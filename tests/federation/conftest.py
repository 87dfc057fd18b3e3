from __future__ import annotations

from pathlib import Path

import pytest

from hive.custody.file import FileKeyring
from tests.federation.keyrings import keyring


@pytest.fixture
def keyrings(tmp_path: Path) -> dict[str, FileKeyring]:
    """Keyrings of three founders and of an organisation that joins later."""
    return {name: keyring(tmp_path, name) for name in ("acme", "bell", "corp", "dora")}
