"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.custody.file import FileKeyring
from hive.federation.cards import Card, make_card
from hive.federation.ceremony import combine_ceremony, propose_founding, sign_ceremony

NOW_MS = 1_800_000_000_000
NAMES = ("acme", "bell", "corp")


def card_of(keyrings: dict[str, FileKeyring], name: str) -> Card:
    return make_card(keyrings[name], name=name, namespaces=(name, "commons"))


def founding(keyrings: dict[str, FileKeyring]) -> bytes:
    cards = [card_of(keyrings, name) for name in NAMES]
    return propose_founding(cards, name="world", threshold=2, now_ms=NOW_MS)


def founded(keyrings: dict[str, FileKeyring], *signers: str) -> bytes:
    proposal = founding(keyrings)
    signatures = [sign_ceremony(proposal, keyrings[name]) for name in signers]
    return combine_ceremony(proposal, signatures, NOW_MS)
