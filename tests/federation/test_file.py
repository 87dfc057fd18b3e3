from __future__ import annotations

import pytest

from hive.custody.file import FileKeyring
from hive.errors import MalformedFrame
from hive.federation.file import issuer_for, read_federation
from tests.cli.federation.helpers import NOW_MS, founded, founding


def test_the_issuer_in_the_federation_file_is_used_while_valid(
    keyrings: dict[str, FileKeyring],
) -> None:
    federation = read_federation(founded(keyrings, "acme", "corp"), NOW_MS)
    assert issuer_for(federation, keyrings["acme"], NOW_MS) in federation.issuers


def test_a_federation_file_is_fully_validated(keyrings: dict[str, FileKeyring]) -> None:
    text = founded(keyrings, "acme", "bell")
    with pytest.raises(MalformedFrame, match="not_yet_valid"):
        read_federation(text, NOW_MS - 86_400_000)
    with pytest.raises(MalformedFrame, match="is missing"):
        read_federation(founding(keyrings), NOW_MS)
