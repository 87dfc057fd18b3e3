"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.trust.records import SealEntry
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId
from tests.support.trust.trust_changes import revocation
from tests.support.trust.trust_federation import admitted, key

CHAIN_A, CHAIN_B = b"a" * 32, b"b" * 32


def chain_at(state: TrustState, leaf: RecordId) -> Chain:
    chain = state.chain_of(leaf)
    assert chain is not None
    return chain


def seal(state: TrustState, *entries: SealEntry, generation: int = 0) -> RecordId:
    sealed = revocation(key("issuer"), seal=entries, generation=generation)
    return admitted(state, sealed).id
