"""Charters signed with a simulated federation's root keys."""

from __future__ import annotations

from collections.abc import Iterable

from hive.protocol.certified_log.charter import (
    ENABLE,
    VOTERS,
    Charter,
    SignedCharter,
)
from hive.protocol.certified_log.entries import Entry, Voter
from hive.trust.envelope import Signed
from hive.trust.records import NodeRecord

from ..world.federation import FOUNDED_MS, Federation


def enable(federation: Federation, voters: Iterable[Signed[NodeRecord]], faults: int = 0) -> bytes:
    """The argument of `SubmitCharter` that starts the log."""
    return charter(federation, ENABLE, None, voters, faults).to_body()


def charter(
    federation: Federation,
    action: str,
    last: Entry | None,
    voters: Iterable[Signed[NodeRecord]],
    faults: int = 0,
    issuers: tuple[bytes, ...] = (),
) -> SignedCharter:
    """A charter that continues the entry `last`, signed by every holder."""
    signed = SignedCharter(
        Charter(
            action=action,
            root=federation.root.id,
            generation=(last.generation if last else 0) + (action != VOTERS),
            index=last.index if last else 0,
            head=last.hash if last else federation.id,
            at_ms=last.at_ms if last else FOUNDED_MS,
            voters=tuple(Voter.of(each.record) for each in voters),
            faults=faults,
            issuers=issuers,
        )
    )
    for org in federation.holders:
        signed = signed.signed(org.key_of(f"{org.label}/{org.name}-root"))
    return signed
