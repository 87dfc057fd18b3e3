"""Recognises the writes whose policy or approval was dropped by a reset of the governance log.

No replica can check such an *abandoned* write, so it is void on all of them (P9). But it was
acknowledged, so its holders keep it as a cut-off entry and pass it to its organisation's nodes. An
operator re-issues it under the current policy (P17). That is not automatic, because the dropped
policy may have restricted its readers or regions, and must be proposed again first.
"""

from __future__ import annotations

import json
from typing import Final

from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.policy.decisions import APPROVAL
from hive.policy.regions import admits
from hive.policy.table import PolicyTable
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.protocol.state.access_policy import AccessPolicy
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId

EXCLUSIONS_META: Final = "policy-cut-reviewed/exclusions"
"""By prefix, `last_earlier_epoch` of the reset that dropped a policy which excluded this node."""


def is_abandoned(access: AccessPolicy, trust: TrustState, delta: Delta) -> bool:
    """Raises `MalformedFrame` for a bad receipt. A read log cannot be re-issued, so it stays."""
    header = delta.header
    policies = access.policies
    if not header.lease or header.kind == Kind.READS or policies.last_reset() is None:
        return False
    if policies.were_dropped(header.namespace, header.epochs):
        return True
    receipt = parse_receipt_untrusted(delta.receipt).receipt
    at_ms = receipt.admitted_at_ms
    is_approved = policies.is_approved(header.chain, header.kind, header.commitment)
    if is_approved or not policies.precedes_reset(at_ms):
        return False
    ids = RecordId(header.leaf), RecordId(receipt.node_record)
    agent, writer = (trust.chain_of(id) if trust.load(id, 0) else None for id in ids)
    if agent is None or writer is None or not policies.of(header.namespace).had(header.epochs):
        return False
    write = agent, header.kind, header.namespace, writer.region, at_ms
    return access.decide_write(*write, header.epochs).effect == APPROVAL


def record_exclusions(reader: StoreReader, policies: PolicyTable, region: str) -> list[PutMeta]:
    """Keeps the prefixes of the dropped policies whose writes never reached this region."""
    reset = policies.last_reset()
    dropped = policies.dropped_policies
    prefixes = [policy.namespace for policy in dropped if not admits(policy.regions, region)]
    if reset is None or not prefixes:
        return []
    exclusions = _exclusions(reader) | dict.fromkeys(prefixes, reset.last_earlier_epoch)
    return [PutMeta(EXCLUSIONS_META, json.dumps(exclusions).encode())]


def excluded_prefixes(reader: StoreReader, policies: PolicyTable) -> list[str]:
    """The recorded prefixes for which no policy has set regions since."""
    return [
        prefix
        for prefix, epoch in _exclusions(reader).items()
        if not policies.is_retired(prefix)
        if not any(
            version.epoch > epoch and version.activated_at_ms and version.policy.regions
            for version in policies.of(prefix).versions
        )
    ]


def _exclusions(reader: StoreReader) -> dict[str, int]:
    return noted(reader, EXCLUSIONS_META, json.loads) or {}
