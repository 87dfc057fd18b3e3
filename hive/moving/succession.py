"""Keeps the right to forget what an organisation leaves behind, in case the home returns."""

from __future__ import annotations

from hive.errors import HiveError
from hive.federation.cards import ORG_KEY
from hive.memory.deltas.succession import Succession
from hive.node import clocks
from hive.node.node import Node
from hive.node.projects.former_copies import save_succession
from hive.node.trust import signing
from hive.protocol.ports import PutMeta
from hive.trust.crypto.keys import SEED_BYTES


async def grant_succession(old: Node) -> list[PutMeta]:
    """The write for the new home. There is none without partners, or without the old key."""
    if old.trust.org_count == 1 or ORG_KEY not in old.keyring.names():
        return []

    def grant() -> Succession:
        return Succession.granted(old.federation, old.own.org, old.keyring.signer(ORG_KEY), seed)

    seed = clocks.entropy(SEED_BYTES)
    try:
        return [save_succession(await signing.in_thread(grant))]
    except HiveError as error:  # a key device that is away must not prevent the move
        old.log.write("error", "succession_not_granted", reason=str(error), hint=error.hint)
        return []
