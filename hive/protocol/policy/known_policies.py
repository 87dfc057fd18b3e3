"""Decides whether this node may have missed a policy. The checks need no governance log."""

from __future__ import annotations

from hive.policy.epochs import FIRST_EPOCH, announces_log, epoch_in
from hive.protocol.core import Core
from hive.protocol.policy.vouching import private_epoch, vouched_epoch
from hive.protocol.roster.members import ListedNodes
from hive.trust.records import FreshnessRecord, NodeRecord
from hive.wire.clock import HLC_AHEAD_MS_MAX, MILLISECOND_US, Now


class KnownPolicies:
    def __init__(self, core: Core, listed: ListedNodes) -> None:
        self._core = core
        self._listed = listed

    def is_behind(self, now: Now) -> bool:
        """Whether a namespace may have an active first policy that this node does not know.

        That is impossible while the node is on the roster and not fenced, because activation waits
        for it. Otherwise it must know the epoch that its issuer put into its record (see
        `vouching`). If there is none and a governance log exists, it must know the epochs in
        freshness statements made after its record. `freshness_threshold` statements decide, so that
        one issuer cannot stop all writes.
        """
        member = self._listed.nodes.get(self._core.own.inception)
        if member is not None and now.wall_us // MILLISECOND_US <= member.fenced_after_ms:
            return False
        trust, newest = self._core.trust, self._core.policies.newest_epoch
        records = (each.record for each in trust.records_of(FreshnessRecord))
        statements = [
            record
            for record in records
            if isinstance(record, FreshnessRecord) and record.issuer in trust.freshness_issuers
            if not self._core.freshness.is_internal(record)
        ]
        if sum(epoch_in(s.epoch_root) > newest for s in statements) >= trust.freshness_threshold:
            return True
        signed = trust.signed(self._core.own.record)
        record = signed.record if signed else None
        if isinstance(record, NodeRecord) and (epoch := vouched_epoch(record)) is not None:
            return not FIRST_EPOCH <= epoch <= newest
        if member is not None:
            return True
        has_log = self._core.policies.has_log()
        if not has_log and not any(announces_log(s.epoch_root) for s in statements):
            return False
        own = trust.chain_of(self._core.own.record)
        return own is None or trust.freshness_threshold > sum(
            each.at_ms > own.not_before_ms + HLC_AHEAD_MS_MAX
            and FIRST_EPOCH <= epoch_in(each.epoch_root) <= newest
            for each in statements
        )

    def knows_own_policies(self, now: Now) -> bool:
        """Whether this node knows every policy that its issuer knew when it signed its record.

        That is enough for private namespaces, whose policies wait for the issuer (P19). A record
        from a key rotation carries an older epoch, so the issuer's statement must confirm it.
        """
        core = self._core
        signed, newest = core.trust.signed(core.own.record), core.policies.newest_epoch
        if signed is None or not isinstance(signed.record, NodeRecord):
            return False
        epoch, stated_at_ms = private_epoch(signed.record)
        if not FIRST_EPOCH <= epoch <= newest:
            return False
        begins_ms, statements = signed.record.not_before_ms, core.freshness.own_statements()
        if any(epoch_in(each.epoch_root) > newest for each in statements):
            return False
        return stated_at_ms == begins_ms or any(each.at_ms > begins_ms for each in statements)
