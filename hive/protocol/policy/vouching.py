"""Keeps nodes that are not on the roster yet from writing under an outdated policy (P6).

A namespace's first policy is activated only after each issuer node on the roster has confirmed it,
even one whose own record has expired. An issuer node confirms only once the roster has every node
record that it signed. Each record that it signs later names the policy's epoch, and the node with
that record writes nothing until it knows that epoch.

The epoch is a tag in `storage_backends`. There it is signed and stored with the record.

After 90 days without the voters, an issuer can no longer vouch for shared namespaces, because their
policies stop waiting for it. It then adds a second tag, which counts only for private ones (P19).

What this means for a node:

- A node has just joined or renewed, and the log does not list its new record yet: its issuer wrote
  the newest epoch that it knew into that record. The node writes nothing until it knows that epoch.
  A later first policy waits for the issuer, which confirms only once the record is listed.
- That record comes from a key rotation, or from an issuer node that the log does not know, such as
  a restored one: the node can write if its previous record is still listed and valid. Otherwise it
  must first reach a quorum of voters, or be renewed by an issuer that the log knows. In private
  namespaces, a rotation needs only the issuer. There, an unknown issuer node counts from its next
  renewal after the known ones are revoked.

A node whose record the log lacks pauses its writes for about 15 s after joining or renewing, until
the issuers have stated that it missed no policy.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from hive.policy.epochs import UNKNOWN_EPOCH
from hive.protocol.core import Core
from hive.protocol.policy.proposals import binding, live_orgs
from hive.protocol.roster.members import ListedNodes
from hive.protocol.roster.nodes import NodeRoster
from hive.trust.capability import REGION_COUNT_MAX
from hive.trust.identity.clones import sources_of
from hive.trust.identity.departures import departures
from hive.trust.offline_recall import with_recall_days
from hive.trust.records import NodeRecord
from hive.wire.clock import Now
from hive.wire.ids import RecordId

ENFORCES_POLICIES: Final = "policies"
READS_NEW_FORMATS: Final = "protocol:7"
"""An issuer of protocol 15 may refuse an enrolment request that lacks these two tags."""
UPGRADE_REQUIRED: Final = "a policy applies to this organisation, and hive 0.1 cannot enforce it"
"""With this refusal, such an issuer asks for a renewal to be repeated as `RenewalWithChain`."""
_EPOCH_TAG: Final = re.compile(r"epoch:([0-9]+)@([0-9]+)")
_ANY_EPOCH_TAG: Final = re.compile(f"(?:own-)?{_EPOCH_TAG.pattern}")


def vouched_epoch(record: NodeRecord) -> int | None:
    """The newest epoch that the record's issuer knew; None if it knew of no log."""
    for found in filter(None, map(_EPOCH_TAG.fullmatch, record.storage_backends)):
        # A key rotation copies the tag into a later record, for which it does not hold.
        return int(found[1]) if int(found[2]) == record.not_before_ms else UNKNOWN_EPOCH
    return None


def private_epoch(record: NodeRecord) -> tuple[int, int]:
    """The epoch that the issuer last vouched for in private namespaces, and when it did."""
    tags = filter(None, map(_ANY_EPOCH_TAG.fullmatch, record.storage_backends))
    at_ms, epoch = max(((int(tag[2]), int(tag[1])) for tag in tags), default=(0, UNKNOWN_EPOCH))
    return epoch, at_ms


class Vouching:
    """What an issuer node must do when it signs a node record."""

    def __init__(
        self,
        core: Core,
        listed: ListedNodes,
        recall_days: int,
        *,
        is_copy: bool,
    ) -> None:
        self._core = core
        self._listed = listed
        self._recall_days = recall_days
        self._is_copy = is_copy

    def tagged(self, backends: Sequence[str], not_before_ms: int) -> tuple[str, ...]:
        """The `storage_backends` of a new record. Pass the signed record to `signed`."""
        policies = self._core.policies
        own = self._core.trust.signed(self._core.own.record)
        backends = with_recall_days(backends, self._recall_days)
        tags = ENFORCES_POLICIES, READS_NEW_FORMATS
        kept = [b for b in backends if b not in tags and not _ANY_EPOCH_TAG.fullmatch(b)]
        told = vouched_epoch(own.record) if own and isinstance(own.record, NodeRecord) else None
        if not policies.has_log() and (told is None or self._is_log_lost()):
            return tuple(kept)
        is_awaited = self._listed.is_listed_issuer(not_before_ms) and not self._is_copy
        may_vouch = is_awaited and not policies.is_syncing()
        epoch = policies.newest_epoch if may_vouch else UNKNOWN_EPOCH
        added = [f"epoch:{epoch}@{not_before_ms}"]
        if not may_vouch and self._speaks_for_org():
            added.append(f"own-epoch:{policies.newest_epoch}@{not_before_ms}")
        return *kept[: REGION_COUNT_MAX - len(added)], *added

    def is_own_tag_outdated(self) -> bool:
        """Whether renewing its record would let this recovered issuer write without the voters."""
        own = self._core.trust.signed(self._core.own.record)
        if not (own and isinstance(own.record, NodeRecord)):
            return False
        if vouched_epoch(own.record) is not None and self._is_log_lost():
            return True
        if not sources_of(own.record):
            return False
        is_listed = self._core.own.inception in self._listed.nodes
        is_untagged = private_epoch(own.record)[0] == UNKNOWN_EPOCH
        return is_untagged and not is_listed and self._speaks_for_org()

    def _is_log_lost(self) -> bool:
        """Whether this node has no governance log, and no other node could send it one.

        A restore or a repair can add a later record of this node to a store from before the log.
        Waiting for the epoch in that record would stop all writes for ever.
        """
        core = self._core
        own = core.trust.signed(core.own.record)
        if core.policies.has_log() or not (own and isinstance(own.record, NodeRecord)):
            return False
        identities = {core.own.inception, *(source.inception for source in sources_of(own.record))}
        members = NodeRoster(core, self._listed).members()
        is_only_node = all(member.node in identities for member in members)
        return is_only_node and core.trust.org_count - len(departures(core.trust)) <= 1

    def _speaks_for_org(self) -> bool:
        """False if another issuer node may have confirmed a policy in this one's place."""
        core = self._core
        policies = core.policies
        roster = NodeRoster(core, self._listed)
        if not policies.has_log() or policies.is_syncing():
            return False
        issuers = [
            each.node
            for each in self._listed.nodes.values()
            if each.org == core.own.org and each.may_issue
            if not roster.entry_of(each).is_removed
        ]
        return not self._is_copy if core.own.inception in issuers else not issuers

    def signed(self, record: RecordId, now: Now) -> None:
        """Holds back this node's confirmations until the new record has been admitted."""
        self._listed.expect(record, now)

    def has_policy(self, at_ms: int) -> bool:
        """Whether a policy covers, or may cover, a namespace of this node's organisation."""
        core = self._core
        org = live_orgs(core.trust, at_ms).get(core.own.org)
        is_bound = any(org and binding(org, name).is_owner for name in core.policies.prefixes)
        return is_bound or core.policies.is_syncing()
