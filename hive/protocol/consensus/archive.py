"""Copies the certified log to a storage backend, and restores it from there.

An archive is a list of bodies: the newest charter at index 0, then each entry at its own index. It
has no Raft state, because a voter must never vote from a copy.
"""

from __future__ import annotations

from collections.abc import Sequence

from hive.errors import ProtocolViolation
from hive.protocol.certified_log.charter import SignedCharter, verify_charter
from hive.protocol.certified_log.entries import Certified
from hive.protocol.consensus.log import GovernanceLog


def next_page(log: GovernanceLog, charter: bytes, last: int) -> list[tuple[int, bytes]] | None:
    """The next (index, body) pairs for an archive that has this charter and ends at `last`.

    Returns None while this node's log is incomplete.

    A page that starts at 0 replaces the archive, because a reset may have abandoned its entries.
    """
    position = log.ledger.position
    if not log.is_enabled:
        return []
    if log.is_catching_up or position.first > 1:
        return None
    if (newest := position.charter[0].to_body()) != charter:
        return [(0, newest)]
    page = log.sync.page(range(last + 1, position.last + 1))
    return [(each.entry.index, each.to_body()) for each in page]


def restore_page(log: GovernanceLog, untrusted_charter: bytes, untrusted: Sequence[bytes]) -> None:
    """Verifies and applies archived entries as if a peer had sent them. An empty page is the end.

    Raises `ProtocolViolation`, `MalformedFrame` or `LocalError`.
    """
    ledger, signed = log.ledger, SignedCharter.from_body_untrusted(untrusted_charter)
    verify_charter(signed, log.core.trust)
    if ledger.charter and ledger.charter.generation > signed.charter.generation:
        return
    if ledger.charter != signed.charter:
        log.sync.adopt(signed)
        if ledger.index and not ledger.is_current:
            ledger.roll_back()  # an older backup may hold a branch that the reset abandoned
    for body in untrusted:
        certified = Certified.from_body_untrusted(body)
        if certified.entry.index > ledger.index:
            ledger.append(certified)
    if not untrusted:
        if not ledger.is_current:
            raise ProtocolViolation(f"the entries after {ledger.index} are missing")
        ledger.mark_synced()
