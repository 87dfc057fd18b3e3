from __future__ import annotations

import pytest

from hive.custody.file import FileKeyring
from hive.errors import ConfigError, MalformedFrame
from hive.federation.cards import make_card, read_card, write_card
from tests.cli.federation.helpers import card_of


def test_a_card_with_a_bad_namespace_is_refused(keyrings: dict[str, FileKeyring]) -> None:
    with pytest.raises(ConfigError, match="'Acme!' is not a valid namespace"):
        make_card(keyrings["acme"], name="acme", namespaces=("Acme!",))


def test_corruption_is_distinguished_from_truncation(keyrings: dict[str, FileKeyring]) -> None:
    text = write_card(card_of(keyrings, "acme"))
    assert read_card(text) == card_of(keyrings, "acme")
    with pytest.raises(MalformedFrame, match="truncated"):
        read_card(text[: len(text) // 2])
    lines = text.split(b"\n")
    lines[3] = lines[3][::-1]
    with pytest.raises(MalformedFrame, match="was altered"):
        read_card(b"\n".join(lines))
